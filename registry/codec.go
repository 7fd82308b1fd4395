package registry

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
)

// The wire format. Fields in [] depend on flags, those in {} are repeated as often as count says:
//
//	digest         version flags [token part] count {author have flags [resentTo] [sum sum]}
//	delta          version flags [token part] count {span} [digest]
//	span           author from to flags forgotten count {length record}
//	record         kind action flags seq time [node] [ttl] [residual] [moves] keyLength key value
//	lease messages version {kind time node [left] keyLength key}
//
// Versions, flags, kinds, actions and moves are one byte. Tokens, authors, nodes, sums and times are
// eight bytes, little endian. Other numbers are unsigned varints. A time is in microseconds since 1970,
// a duration in nanoseconds. Lease messages go on to the end, and so does the value of a record.

const (
	wireVersion = 1

	// maxRecord is how large one record may be, with its key and value.
	maxRecord = 9 << 20
	// maxSeq is the highest sequence number of an author.
	maxSeq = 1 << 62
	// maxKey is how long a key may be. net/http bounds a request line to a megabyte, too.
	maxKey = 1 << 20

	// Flags in the second byte of a digest or a delta.
	digestEmpty   = 1 << 0 // the node holds nothing yet
	digestUnclean = 1 << 2 // a replacement of the node's copy has begun and not ended
	digestReset   = 1 << 1 // the node's copy is being replaced: a token and the number of the next part follow
	deltaReset    = 1 << 0 // a part of a replacement: a token and the part's number follow
	deltaLast     = 1 << 1 // the last part: the version vector up to which it replaces follows the spans

	spanWithheld = 1 << 0 // without the entries that expired at the sender because their owner is gone

	progressUncertain = 1 << 0 // the checksums are left out
	progressAlive     = 1 << 1 // the node sees the author alive
	progressResend    = 1 << 2 // everything is to be sent again, from the number on that follows

	recordQuiet    = 1 << 0 // no event where it was written
	recordLeased   = 1 << 1 // a TTL follows
	recordResidual = 1 << 2 // the time that the lease or the tombstone has left follows
	recordForeign  = 1 << 3 // written by another author than the one that replicates it
	recordMoved    = 1 << 4 // taken over by another author: how often follows
)

var errMalformed = errors.New("malformed")

// reader takes fields from bytes. After the first missing field all are zero.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) byte() byte {
	if len(r.b) == 0 {
		r.bad = true
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

func (r *reader) fixed() uint64 {
	if len(r.b) < 8 {
		r.b, r.bad = nil, true
		return 0
	}
	v := binary.LittleEndian.Uint64(r.b)
	r.b = r.b[8:]
	return v
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.b, r.bad = nil, true
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) bytes(n uint64) []byte {
	if n > uint64(len(r.b)) {
		r.b, r.bad = nil, true
		return nil
	}
	v := r.b[:n]
	r.b = r.b[n:]
	return v
}

func (r *reader) duration() time.Duration {
	v := r.uvarint()
	if v > math.MaxInt64 {
		r.bad = true
	}
	return time.Duration(v & math.MaxInt64)
}

func appendFixed(b []byte, v uint64) []byte { return binary.LittleEndian.AppendUint64(b, v) }

// digest says what a node has received. Peers compare it with what they have.
type digest struct {
	flags  byte
	token  uint64 // of the replacement of the copy
	part   uint64
	vector map[uint64]progress // by author
}

// progress is how far a node has received an author's records: one element of a version vector.
type progress struct {
	have     uint64
	resentTo uint64 // with progressResend
	flags    byte
	sums     [2]uint64
}

func (d *digest) append(b []byte) []byte {
	b = append(b, wireVersion, d.flags)
	if d.flags&digestReset != 0 {
		b = binary.AppendUvarint(appendFixed(b, d.token), d.part)
	}
	b = binary.AppendUvarint(b, uint64(len(d.vector)))
	ids := make([]uint64, 0, len(d.vector))
	for id := range d.vector {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, id := range ids {
		m := d.vector[id]
		b = append(binary.AppendUvarint(appendFixed(b, id), m.have), m.flags)
		if m.flags&progressResend != 0 {
			b = binary.AppendUvarint(b, m.resentTo)
		}
		if m.flags&progressUncertain == 0 {
			b = appendFixed(appendFixed(b, m.sums[0]), m.sums[1])
		}
	}
	return b
}

// progressBytes is the least that a progress takes.
const progressBytes = 10

func parseDigest(b []byte) (*digest, error) {
	r := reader{b: b}
	if v := r.byte(); v != wireVersion {
		return nil, fmt.Errorf("unsupported digest version %d: %w", v, errMalformed)
	}
	d := &digest{flags: r.byte()}
	if d.flags&digestReset != 0 {
		d.token, d.part = r.fixed(), r.uvarint()
	}
	n := r.uvarint()
	if n > uint64(len(r.b)/progressBytes) {
		return nil, fmt.Errorf("digest: %w", errMalformed)
	}
	d.vector = make(map[uint64]progress, n)
	for range n {
		id := r.fixed()
		m := progress{have: r.uvarint(), flags: r.byte()}
		if m.flags&progressResend != 0 {
			m.resentTo = r.uvarint()
		}
		if m.flags&progressUncertain == 0 {
			m.sums = [2]uint64{r.fixed(), r.fixed()}
		}
		d.vector[id] = m
	}
	if r.bad || len(r.b) > 0 {
		return nil, fmt.Errorf("digest: %w", errMalformed)
	}
	return d, nil
}

// deltaHead is the beginning of a delta.
type deltaHead struct {
	flags byte
	token uint64
	part  uint64
	spans uint64
}

func (h deltaHead) encode() []byte {
	b := []byte{wireVersion, h.flags}
	if h.flags&deltaReset != 0 {
		b = binary.AppendUvarint(appendFixed(b, h.token), h.part)
	}
	return binary.AppendUvarint(b, h.spans)
}

func (r *reader) deltaHead() (deltaHead, error) {
	if v := r.byte(); v != wireVersion {
		return deltaHead{}, fmt.Errorf("unsupported delta version %d: %w", v, errMalformed)
	}
	h := deltaHead{flags: r.byte()}
	if h.flags&deltaReset != 0 {
		h.token, h.part = r.fixed(), r.uvarint()
	}
	h.spans = r.uvarint()
	if r.bad {
		return h, fmt.Errorf("delta: %w", errMalformed)
	}
	return h, nil
}

// spanHead precedes the records of one author: all those in the span that still count.
type spanHead struct {
	author uint64
	span
	flags     byte
	forgotten uint64 // the highest number of a tombstone that the sender no longer holds
	records   uint64
}

func (h spanHead) append(b []byte) []byte {
	b = binary.AppendUvarint(appendFixed(b, h.author), h.from)
	b = append(binary.AppendUvarint(b, h.to), h.flags)
	return binary.AppendUvarint(binary.AppendUvarint(b, h.forgotten), h.records)
}

func (r *reader) spanHead() (spanHead, error) {
	h := spanHead{author: r.fixed()}
	h.from, h.to, h.flags = r.uvarint(), r.uvarint(), r.byte()
	h.forgotten, h.records = r.uvarint(), r.uvarint()
	if r.bad || h.to < h.from || h.to > maxSeq || h.forgotten > maxSeq || h.author == 0 {
		return h, fmt.Errorf("delta: span: %w", errMalformed)
	}
	return h, nil
}

// appendRecord encodes a record after its length.
func appendRecord(b []byte, in incoming) []byte {
	var f byte
	for _, set := range []struct {
		bit byte
		on  bool
	}{
		{recordQuiet, in.is(quiet)},
		{recordLeased, in.is(leased) && in.kind.isEntry()},
		{recordResidual, in.residual > 0},
		{recordForeign, in.node != in.author.id},
		{recordMoved, in.moves > 0},
	} {
		if set.on {
			f |= set.bit
		}
	}
	var head [64]byte
	h := append(head[:0], byte(in.kind), byte(in.action), f)
	h = appendFixed(binary.AppendUvarint(h, in.seq), in.time)
	if f&recordForeign != 0 {
		h = appendFixed(h, in.node)
	}
	if f&recordLeased != 0 {
		h = binary.AppendUvarint(h, uint64(in.ttl))
	}
	if f&recordResidual != 0 {
		h = binary.AppendUvarint(h, uint64(in.residual))
	}
	if f&recordMoved != 0 {
		h = append(h, in.moves)
	}
	h = binary.AppendUvarint(h, uint64(len(in.key)))
	b = binary.AppendUvarint(b, uint64(len(h)+len(in.key)+len(in.value)))
	return append(append(append(b, h...), in.key...), in.value...)
}

// parseRecord decodes a record of an author. It refuses what no node sends.
func parseRecord(b []byte, by *author) (incoming, error) {
	if len(b) > maxRecord {
		return incoming{}, fmt.Errorf("record of %d bytes: too large", len(b))
	}
	r := reader{b: b}
	in := incoming{record: &record{author: by, node: by.id}}
	in.kind, in.action = kind(r.byte()), Action(r.byte())
	f := r.byte()
	in.seq, in.time = r.uvarint(), r.fixed()
	if f&recordForeign != 0 {
		in.node = r.fixed()
	}
	if f&recordQuiet != 0 {
		in.flags |= quiet
	}
	if f&recordLeased != 0 {
		in.flags |= leased
		in.ttl = r.duration()
	}
	if f&recordResidual != 0 {
		in.residual = r.duration()
	}
	if f&recordMoved != 0 {
		in.moves = r.byte()
	}
	in.key = Key(r.bytes(r.uvarint()))
	in.value = string(r.b)
	switch {
	case r.bad, f >= recordMoved<<1, in.kind == 0, in.kind >= nKinds, in.action == Get, in.action >= nActions, in.seq == 0, in.time >= maxStamp:
		return in, fmt.Errorf("record: %w", errMalformed)
	case in.kind != kindFile && in.value != "", !in.kind.isEntry() && in.is(leased):
		return in, fmt.Errorf("record %.100q has fields that are invalid for its kind: %w", in.key, errMalformed)
	}
	if err := checkWireKey(in.key); err != nil {
		return in, err
	}
	return in, nil
}

func checkWireKey(key Key) error {
	if len(key) > maxKey {
		return fmt.Errorf("key of %d bytes: too long", len(key))
	}
	clean, err := ParseKey(string(key))
	if err != nil || clean != key || key == Root {
		return fmt.Errorf("key %.100q: %w", key, errMalformed)
	}
	return nil
}

// appendLeaseMessage encodes a lease message.
func appendLeaseMessage(b []byte, v leaseMessage) []byte {
	b = append(b, byte(v.kind))
	b = appendFixed(appendFixed(b, v.time), v.node)
	if v.kind == heartbeat {
		b = binary.AppendUvarint(b, uint64(v.left))
	}
	b = binary.AppendUvarint(b, uint64(len(v.key)))
	return append(b, v.key...)
}

// parseLeaseMessages decodes messages up to the first that is malformed.
func parseLeaseMessages(b []byte) ([]leaseMessage, error) {
	r := reader{b: b}
	if v := r.byte(); v != wireVersion {
		return nil, fmt.Errorf("unsupported lease message version %d: %w", v, errMalformed)
	}
	var messages []leaseMessage
	for len(r.b) > 0 {
		v := leaseMessage{kind: messageKind(r.byte()), time: r.fixed(), node: r.fixed()}
		if v.kind == heartbeat {
			v.left = r.duration()
		}
		v.key = Key(r.bytes(r.uvarint()))
		if r.bad || v.kind > expiryDisputed {
			return messages, fmt.Errorf("lease message: %w", errMalformed)
		}
		if err := checkWireKey(v.key); err != nil {
			return messages, fmt.Errorf("lease message: %w", err)
		}
		messages = append(messages, v)
	}
	return messages, nil
}
