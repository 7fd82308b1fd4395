package registry

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"
)

// past is what each commit of the journal holds of the history, so that after a crash the watches go
// on that had seen all of it.
type past struct {
	Index uint64            // the node's index at the moment that the journal holds
	Floor uint64            // see history.floor
	Lost  map[string]uint64 // the last event that is not there any more, by the name of its ring
	// Gaps are the indexes between these two each. A run that ended in a crash may have given them
	// out for changes that no journal holds.
	Gaps [][2]uint64
}

const (
	// maxPastBytes bounds what each commit takes for the past.
	maxPastBytes = 4 << 10
	// maxGaps is how many crashes a watch can outlast without any event.
	maxGaps = 32
)

// appendPast adds the past of a run that would end now. If that is too long, only the watches
// go on that have seen everything of all names.
func (s *state) appendPast(b []byte) []byte {
	head := binary.AppendUvarint(b, s.index.last)
	b = binary.AppendUvarint(binary.AppendUvarint(head, s.history.floor), uint64(len(s.gaps)))
	for _, g := range s.gaps {
		b = binary.AppendUvarint(binary.AppendUvarint(b, g[0]), g[1])
	}
	for name, r := range s.history.rings {
		if len(b)+len(name) > maxPastBytes {
			return binary.AppendUvarint(binary.AppendUvarint(head, s.index.last), 0)
		}
		b = append(binary.AppendUvarint(b, uint64(len(name))), name...)
		b = binary.AppendUvarint(b, r.latest())
	}
	return b
}

func (r *reader) past() past {
	p := past{Index: r.uvarint(), Floor: r.uvarint(), Lost: make(map[string]uint64)}
	for range min(r.uvarint(), maxGaps) {
		p.Gaps = append(p.Gaps, [2]uint64{r.uvarint(), r.uvarint()})
	}
	for len(r.b) > 0 {
		name := string(r.bytes(r.uvarint()))
		p.Lost[name] = r.uvarint()
	}
	return p
}

// resume takes over the past of the run before, with the events that are left of it.
func (s *state) resume(p past, events []*Event) {
	if len(p.Gaps) > maxGaps {
		end := p.Gaps[0][1] - 1
		p.Gaps, p.Floor = p.Gaps[1:], max(p.Floor, end)
		for name, index := range p.Lost {
			p.Lost[name] = max(index, end)
		}
	}
	s.gaps = p.Gaps
	s.history = newHistory(s.history.maxEvents, s.history.maxBytes, p.Floor)
	s.history.fill(p.Lost, events)
}

func isInGap(gaps [][2]uint64, index uint64) bool {
	return slices.ContainsFunc(gaps, func(g [2]uint64) bool { return g[0] < index && index < g[1] })
}

// savedHistory is the history of a run that has ended in good order. The next run goes on with it,
// and so do all watches.
type savedHistory struct {
	Author uint64 // of the run
	Past   past
	Events []savedEvent // oldest first
}

type savedEvent struct {
	Action Action
	At     int64
	Node   savedNode
	Prev   *savedNode
	// Version is empty in the history of an earlier release.
	Version string
}

type savedNode struct {
	Key               Key
	Value             string
	Created, Modified uint64
	Dir, Leased       bool
	TTL               time.Duration
	Expiration        int64 // Unix time in nanoseconds; 0: unknown
}

// maxSavedBytes bounds what a run leaves to the next, as HistoryBytes bounds the history.
const maxSavedBytes = 32 << 20

// SaveHistory returns the history as of the last commit of [Store.Persist], which must have
// returned without an error. It is for [Store.LoadHistory] of the next run.
func (s *Store) SaveHistory() ([]byte, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	h := newHistory(s.history.maxEvents, min(s.history.maxBytes, maxSavedBytes), s.history.floor)
	h.fill(s.history.losses(), s.history.upTo(s.dirty.index))
	saved := savedHistory{Author: s.self.id, Past: past{s.dirty.index, h.floor, h.losses(), s.gaps}}
	for _, e := range h.upTo(s.dirty.index) {
		saved.Events = append(saved.Events, savedEvent{e.Action, e.at, *e.Node.saved(), e.Prev.saved(), string(e.version().Append(nil))})
	}
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(saved); err != nil {
		return nil, fmt.Errorf("save the history: %w", err)
	}
	return binary.BigEndian.AppendUint32(b.Bytes(), crc32.ChecksumIEEE(b.Bytes())), nil
}

var (
	errDamagedHistory = errors.New("the saved history is damaged")
	errOtherHistory   = errors.New("the saved history does not match the state in the journal")
)

// LoadHistory takes over the history of the earlier run from which the journal is, so that all
// watches of that run can resume. Call it after [Store.Attach] and before [Store.Persist]. If it
// fails, only those resume that can after a crash.
func (s *Store) LoadHistory(encoded []byte) error {
	end := max(len(encoded)-4, 0)
	if !bytes.Equal(encoded[end:], binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(encoded[:end]))) {
		return errDamagedHistory
	}
	var saved savedHistory
	if err := gob.NewDecoder(bytes.NewReader(encoded[:end])).Decode(&saved); err != nil {
		return fmt.Errorf("load the history: %w", err)
	}
	s.mu.Lock()
	defer s.unlock()
	if saved.Author != s.dirty.meta.self || saved.Past.Index >= s.start {
		return errOtherHistory
	}
	events := make([]*Event, len(saved.Events))
	for i, e := range saved.Events {
		events[i] = &Event{Action: e.Action, Node: e.Node.node(), Prev: e.Prev.node(), at: e.At}
		if v, isKnown := ParseVersion(e.Version); isKnown {
			events[i].Node.rec = &record{time: v.time, node: v.node, author: &author{id: v.author}, seq: v.seq}
		}
	}
	s.resume(saved.Past, events)
	return nil
}

// upTo returns all events up to an index, oldest first.
func (h *history) upTo(index uint64) []*Event {
	var events []*Event
	for _, r := range h.order {
		for i := range r.n {
			if e := r.at(i); e.Index() <= index {
				events = append(events, e)
			}
		}
	}
	slices.SortFunc(events, func(a, b *Event) int { return cmp.Compare(a.Index(), b.Index()) })
	return events
}

// losses returns the index of the last event that each ring has lost.
func (h *history) losses() map[string]uint64 {
	lost := make(map[string]uint64, len(h.rings))
	for name, r := range h.rings {
		lost[name] = r.lost
	}
	return lost
}

// fill gives an empty history the rings and events of another.
func (h *history) fill(lost map[string]uint64, events []*Event) {
	for name, index := range lost {
		h.addRing(name, index)
	}
	for _, e := range events {
		h.add(e)
	}
}

func (n *Node) saved() *savedNode {
	if n == nil {
		return nil
	}
	s := &savedNode{
		Key: n.Key, Value: n.Value, Created: n.CreatedIndex, Modified: n.ModifiedIndex,
		Dir: n.IsDir(), Leased: n.HasLease(), TTL: n.TTL(),
	}
	if s.Leased && !n.grant.expiration.IsZero() {
		s.Expiration = n.grant.expiration.UnixNano()
	}
	return s
}

func (s *savedNode) node() *Node {
	if s == nil {
		return nil
	}
	n := &Node{Key: s.Key, Value: s.Value, CreatedIndex: s.Created, ModifiedIndex: s.Modified}
	if s.Dir {
		n.dir = noEntries
	}
	if s.Leased {
		n.grant = &grant{ttl: s.TTL}
		if s.Expiration != 0 {
			n.grant.expiration = time.Unix(0, s.Expiration)
		}
	}
	return n
}
