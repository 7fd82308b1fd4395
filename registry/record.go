package registry

import (
	"cmp"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tidwall/btree"
)

// kind says what a record does to its key.
type kind uint8

const (
	kindFile          kind = iota + 1 // an entry with a value
	kindDir                           // a directory
	kindDelete                        // a tombstone: the entry was removed
	kindExpire                        // a tombstone: the entry's lease ran out
	kindDeleteSubtree                 // a subtree tombstone: the key was removed with all that is below it
	kindExpireSubtree                 // a subtree tombstone: a directory's lease ran out
	nKinds
)

// isEntry tells whether the record is an entry that readers see.
func (k kind) isEntry() bool { return k == kindFile || k == kindDir }

// isSubtree tells whether the record removes everything older at and below its key.
func (k kind) isSubtree() bool { return k == kindDeleteSubtree || k == kindExpireSubtree }

// isFile tells whether the record shows that its key was a file. Then nothing older can exist
// below it.
func (k kind) isFile() bool { return k == kindFile || k == kindDelete || k == kindExpire }

// ends tells whether the record has the version of what it removes, and ranks just above it.
func (k kind) ends() bool { return k == kindExpire || k == kindExpireSubtree }

// asSubtree returns the kind that a file's record gets when its key has become a directory:
// nothing older may exist below it.
func (k kind) asSubtree() kind {
	if k == kindExpire {
		return kindExpireSubtree
	}
	return kindDeleteSubtree
}

// version decides which of two records of a key stands: the higher one, on every node.
type version struct {
	time uint64 // of the hybrid logical clock, in microseconds
	node uint64 // the author that wrote it; decides between equal times
	ends bool   // an expiry: it ranks just above the version that it ends
}

func (v version) compare(w version) int {
	if c := cmp.Compare(v.time, w.time); c != 0 {
		return c
	}
	if c := cmp.Compare(v.node, w.node); c != 0 {
		return c
	}
	switch {
	case v.ends == w.ends:
		return 0
	case v.ends:
		return 1
	default:
		return -1
	}
}

func (v version) isBelow(w version) bool { return v.compare(w) < 0 }

// record is what replicates: an entry, or the tombstone of one. The value of an entry is in its
// node. The store's mutex guards it.
type record struct {
	key    Key
	time   uint64  // with node the version
	node   uint64  // the author that wrote it
	author *author // the author that replicates it, and the owner of the lease
	seq    uint64  // its sequence number there
	until  instant // when a tombstone is dropped
	kind   kind
	action Action // what watches are told
	flags  flags
	moves  uint8 // how often another author has taken it over
}

type flags uint8

const (
	// quiet marks a write that was no event where it was made: a heartbeat or a refresh, or a
	// directory that was made on the way to a key.
	quiet flags = 1 << iota
	// leased marks an entry that expires.
	leased
	// derived marks the expiry of an entry whose owner is gone. Every node finds it by itself, so
	// it is not sent. It is dropped when the owner returns.
	derived
	// retired marks a record that something newer has replaced, for code that still refers to it.
	retired
)

func (r *record) is(f flags) bool  { return r.flags&f != 0 }
func (r *record) version() version { return version{r.time, r.node, r.kind.ends()} }

// beats tells whether r stands against the record that the store has for the same key. Of two
// records with the same version, the one taken over most often stands, then that of the higher
// author, so that all nodes agree.
func (r *record) beats(held *record) bool {
	if c := r.version().compare(held.version()); c != 0 {
		return c > 0
	}
	if c := cmp.Compare(r.moves, held.moves); c != 0 {
		return c > 0
	}
	if c := cmp.Compare(r.author.id, held.author.id); c != 0 {
		return c > 0
	}
	return r.seq > held.seq
}

// hash is the record's part of the checksum by which two nodes compare what they hold.
func (r *record) hash() uint64 {
	h := fnv.New64a()
	h.Write([]byte(r.key))
	var b [17]byte
	put64(b[0:], r.time)
	put64(b[8:], r.node)
	b[16] = byte(r.kind)
	h.Write(b[:])
	return h.Sum64()
}

func put64(b []byte, v uint64) {
	for i := range 8 {
		b[i] = byte(v >> (8 * i))
	}
}

// author is one run of one node, with the records that it replicates and that still count. The
// store's mutex guards it.
type author struct {
	id    uint64
	alive bool

	have     uint64 // every record up to this number has been received
	resentTo uint64 // during a resend: every record up to this number has come again
	resend   bool   // peers are to send everything again, because some of it was dropped here
	received []span // received ranges beyond have, in order, with gaps between them
	records  btree.Map[uint64, *record]
	derived  int // expiries in records that this node found by itself and does not send

	// forgotten is the highest number of a tombstone that this node no longer holds. A node that
	// has not received that number may still hold what the tombstone removed.
	forgotten uint64
	// hiddenBy is a derived expiry that has beaten a tombstone of the author. Peers never get it, so they keep that tombstone.
	hiddenBy *record
	// sums are checksums of the entries in records: without a lease, and with one.
	sums [2]uint64
	// incomplete: this node may lack entries that expired while the author was away.
	incomplete    bool
	outgoing      outgoingLeases
	invalidLogged time.Time // when the log was last told about an invalid record
	lastUsed      time.Time // when the author was last looked up
	mismatches    int       // comparisons in a row in which it had received the same and held other entries
}

// span is a range of sequence numbers: above from, up to and including to.
type span struct{ from, to uint64 }

// The low bits of an author's id are random. They are all zero only in that of a [Restoration].
const (
	authorTimeShift  = 22
	authorRandomBits = 1<<authorTimeShift - 1
)

// NewAuthor returns an id for a run that begins at the given time. Ids of later runs are larger,
// to the millisecond; within one millisecond their order is random.
func NewAuthor(boot time.Time) uint64 {
	ms := uint64(max(boot.Sub(indexEpoch).Milliseconds(), 1))
	return ms<<authorTimeShift | (1 + rand.Uint64N(authorRandomBits))
}

// sum returns the checksum that a record is part of.
func (r *record) sum() *uint64 {
	if r.is(leased) {
		return &r.author.sums[1]
	}
	return &r.author.sums[0]
}

// addToAuthor adds a record to those of its author.
func (r *record) addToAuthor() {
	r.author.records.Set(r.seq, r)
	if r.kind.isEntry() {
		*r.sum() += r.hash()
	}
}

// setKind turns an entry's record into a tombstone, or a tombstone into a weaker one.
func (r *record) setKind(k kind) {
	if r.kind.isEntry() {
		*r.sum() -= r.hash()
	}
	r.kind = k
}

// retire removes a record from those of its author: something newer replaces it. A nil record is
// allowed.
func (r *record) retire() {
	if r == nil || r.is(retired) {
		return
	}
	if r.kind.isEntry() {
		*r.sum() -= r.hash()
	}
	if r.is(derived) {
		r.author.derived--
	}
	r.flags |= retired
	r.author.records.Delete(r.seq)
}

// isObsolete tells whether an author is gone and has nothing left that a peer may lack, or would send here again.
func (a *author) isObsolete() bool {
	return !a.alive && a.records.Len() == a.derived && a.forgotten == 0 && (a.hiddenBy == nil || a.hiddenBy.is(retired))
}

// receive notes that all records in a span have been received.
func (a *author) receive(s span) {
	if a.resend && s.from <= a.resentTo {
		a.resentTo = max(a.resentTo, s.to)
		a.resend = a.resentTo < a.have
	}
	if s.to <= a.have {
		return
	}
	if s.from > a.have {
		a.received = addSpan(a.received, s)
		return
	}
	a.have = s.to
	for len(a.received) > 0 && a.received[0].from <= a.have {
		a.have = max(a.have, a.received[0].to)
		a.received = a.received[1:]
	}
}

// maxReceived bounds the ranges that are kept beyond a gap. What is beyond them is sent once
// more.
const maxReceived = 64

// addSpan adds a span to others that are sorted and do not touch, and merges those that do.
func addSpan(spans []span, s span) []span {
	at, _ := slices.BinarySearchFunc(spans, s.from, func(have span, from uint64) int {
		if have.to < from {
			return -1
		}
		return 1
	})
	end := at
	for end < len(spans) && spans[end].from <= s.to {
		s.from, s.to = min(s.from, spans[end].from), max(s.to, spans[end].to)
		end++
	}
	spans = slices.Replace(spans, at, end, s)
	return spans[:min(len(spans), maxReceived)]
}

// has tells whether the record with the number has been received.
func (a *author) has(seq uint64) bool {
	if seq <= a.have {
		return true
	}
	return slices.ContainsFunc(a.received, func(s span) bool { return s.from < seq && seq <= s.to })
}

// sendableTo returns the number up to which this node can send all records that count.
func (a *author) sendableTo() uint64 {
	if a.resend {
		return a.resentTo
	}
	return a.have
}

// requestResend has peers send everything of the author again.
func (a *author) requestResend() { a.resentTo, a.resend, a.incomplete = 0, a.have > 0, false }
