package registry

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"
)

// What the journal holds. The first byte of a key says what it is. Numbers are encoded as in the
// wire format, see codec.go.
//
//	a, author's id (big endian)   how far the author's records have been received
//	k, key                        the records of a key: its entry or tombstone, and its subtree tombstone
//	m                             what is known of the store itself, and its past
const (
	authorKeyKind = 'a'
	entryKeyKind  = 'k'
	metaKeyKind   = 'm'

	persistedIncomplete = 1 << 0 // in an author, see author.incomplete

	persistedHadPeers = 1 << 0 // in the store's own
	persistedUnclean  = 1 << 1

	persistedDerived = 1 << 0 // before a record
)

var errJournal = errors.New("the journal contains invalid data; it is damaged or from another version")

// persistedAuthor is what the journal holds of an author. The number of records and the checksums
// show whether a record is missing in the journal.
type persistedAuthor struct {
	have, forgotten uint64
	incomplete      bool
	records         int
	sums            [2]uint64
}

// persisted returns what the journal is to hold of an author. A resend that has not ended begins
// again after a restart.
func (a *author) persisted() persistedAuthor {
	return persistedAuthor{a.have, a.forgotten, a.incomplete || a.resend, a.records.Len(), a.sums}
}

func authorKey(id uint64) []byte { return binary.BigEndian.AppendUint64([]byte{authorKeyKind}, id) }

func (m persistedAuthor) change(id uint64) Change {
	var f byte
	if m.incomplete {
		f = persistedIncomplete
	}
	b := binary.AppendUvarint(binary.AppendUvarint([]byte{f}, m.have), m.forgotten)
	b = binary.AppendUvarint(b, uint64(m.records))
	return Change{authorKey(id), appendFixed(appendFixed(b, m.sums[0]), m.sums[1])}
}

// persistedMeta is what the journal holds of the store itself.
type persistedMeta struct {
	self            uint64 // author id of the run that wrote it
	peered, unclean bool
}

func (s *state) persistedMeta() persistedMeta { return persistedMeta{s.self.id, s.hadPeers, s.unclean} }

func (m persistedMeta) change() Change {
	var f byte
	if m.peered {
		f |= persistedHadPeers
	}
	if m.unclean {
		f |= persistedUnclean
	}
	value := make([]byte, 1, 128) // there is room for a past of some names
	value[0] = f
	return Change{[]byte{metaKeyKind}, appendFixed(value, m.self)}
}

// persistedKey returns the change that brings a key's records to the journal.
func (s *state) persistedKey(key Key) Change {
	c := Change{Key: append([]byte{entryKeyKind}, key...)}
	if at, err := s.tree.find(key); err == nil && at.node.rec != nil {
		c.Value = at.node.appendPersisted(c.Value)
	}
	removed := s.tombstones.at(key)
	for _, r := range []*record{removed.entry, removed.subtree} {
		if r != nil {
			written, end := s.age.persisted(r)
			c.Value = appendPersisted(c.Value, incoming{record: r}, written, end)
		}
	}
	return c
}

// appendPersisted adds a node's record. A leased entry is kept without its indexes, because each
// heartbeat changes them.
func (n *Node) appendPersisted(b []byte) []byte {
	in := incoming{record: n.rec, value: n.Value, ttl: n.TTL()}
	if n.HasLease() {
		return appendPersisted(b, in, 0, 0)
	}
	return appendPersisted(b, in, n.CreatedIndex, n.ModifiedIndex)
}

func appendPersisted(b []byte, in incoming, created, modified uint64) []byte {
	var f byte
	if in.is(derived) {
		f = persistedDerived
	}
	b = appendFixed(append(b, f), in.author.id)
	b = binary.AppendUvarint(binary.AppendUvarint(b, created), modified)
	return appendRecord(b, in)
}

// loader puts what a journal holds into an empty store.
type loader struct {
	store   *Store
	now     time.Time
	authors map[uint64]persistedAuthor
	meta    persistedMeta
}

// check tells whether the records are those that the authors' counts and checksums stand for.
func (l *loader) check() error {
	for id, a := range l.store.authors {
		if got, want := a.persisted(), l.authors[id]; got != want {
			return fmt.Errorf("%w: author %d has %d records, expected %d", errJournal, id, got.records, want.records)
		}
	}
	return nil
}

func (l *loader) visit(key, value []byte) error {
	if len(key) == 0 {
		return errJournal
	}
	r := &reader{b: value}
	switch key[0] {
	case authorKeyKind:
		return l.author(key[1:], r)
	case entryKeyKind:
		for len(r.b) > 0 {
			if err := l.record(key[1:], r); err != nil {
				return err
			}
		}
		return nil
	case metaKeyKind:
		return l.storeMeta(r)
	default:
		return errJournal
	}
}

func (l *loader) author(id []byte, r *reader) error {
	f := r.byte()
	m := persistedAuthor{have: r.uvarint(), forgotten: r.uvarint(), incomplete: f&persistedIncomplete != 0}
	m.records, m.sums = int(r.uvarint()&math.MaxInt), [2]uint64{r.fixed(), r.fixed()}
	if r.bad || len(r.b) > 0 || len(id) != 8 || m.have > maxSeq || m.forgotten > maxSeq {
		return errJournal
	}
	number := binary.BigEndian.Uint64(id)
	l.authors[number] = m
	a := l.store.author(number)
	a.have, a.forgotten, a.incomplete = m.have, m.forgotten, m.incomplete
	return nil
}

// storeMeta takes what the earlier run knew of itself. The author id of this run must be higher.
func (l *loader) storeMeta(r *reader) error {
	f := r.byte()
	l.meta = persistedMeta{self: r.fixed(), peered: f&persistedHadPeers != 0, unclean: f&persistedUnclean != 0}
	if r.bad {
		return errJournal
	}
	s := l.store
	s.hadPeers = s.hadPeers || l.meta.peered
	s.unclean = l.meta.unclean
	if s.self.id <= l.meta.self {
		delete(s.authors, s.self.id)
		s.self.id = l.meta.self + 1
		s.authors[s.self.id] = s.self
	}
	if len(r.b) == 0 { // of a restoration, or an earlier version
		return nil
	}
	p := r.past()
	if r.bad {
		return errJournal
	}
	if p.Index < s.start {
		p.Gaps = append(p.Gaps, [2]uint64{p.Index + 1, s.start})
		s.resume(p, nil)
	}
	return nil
}

func (l *loader) record(key []byte, r *reader) error {
	s := l.store
	f, id := r.byte(), r.fixed()
	created, modified := r.uvarint(), r.uvarint()
	body := r.bytes(r.uvarint())
	if r.bad || id == 0 || id == s.self.id {
		return errJournal
	}
	in, err := parseRecord(body, s.author(id))
	if err != nil {
		return fmt.Errorf("%w: %w", errJournal, err)
	}
	if !bytes.Equal(key, []byte(in.key)) {
		return errJournal
	}
	s.clock.observe(l.now, in.time)
	if f&persistedDerived != 0 {
		in.flags |= derived
		in.author.derived++
	}
	in.addToAuthor()
	if !in.kind.isEntry() {
		l.tombstone(in.record, created, modified)
		return nil
	}
	return l.entry(in, created, modified)
}

// entry puts an entry into the tree. The directories above it come before it if they have
// records.
func (l *loader) entry(in incoming, created, modified uint64) error {
	s := l.store
	at, err := s.tree.makeParents(in.key, s.start, nil)
	if err != nil || at.node != nil {
		return errJournal
	}
	node := &Node{Key: in.key, Value: in.value, CreatedIndex: l.index(created), ModifiedIndex: l.index(modified), since: int64(in.time), rec: in.record}
	if in.kind == kindDir {
		node.dir = &dir{parent: at.dir}
	}
	ttl := in.ttl
	if in.is(leased) && ttl == 0 {
		ttl = EndAtOnce
	}
	s.lease(l.now, node, nil, ttl)
	s.tree.put(at, node)
	return nil
}

// index returns an index of an earlier run. If it is unknown or too high, it is the first index
// of this run.
func (l *loader) index(persisted uint64) uint64 {
	persisted = fromLargeIndex(persisted)
	if persisted == 0 || persisted > l.store.start {
		return l.store.start
	}
	return persisted
}
