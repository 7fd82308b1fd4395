package registry

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"
)

// Snapshot is what a store held at one moment, for a backup. It does not change. It keeps its
// entries in memory for as long as it is in use.
type Snapshot struct {
	Index uint64    // the node's index
	Time  time.Time // by the node's clock
	// Stamp is higher than the versions of all that the store had received, see [NewRestoration].
	Stamp uint64

	nodes []*Node // in the order of Key.compare
}

// Entry is a key of a [Snapshot], with all that a backup keeps of it.
type Entry struct {
	Key           Key
	Value         string // "" for a directory
	Dir           bool
	CreatedIndex  uint64
	ModifiedIndex uint64
	// Leased entries expire: TTL is the lease as it was granted, Left the time that it had left.
	Leased    bool
	TTL, Left time.Duration
}

// Len returns how many entries there are, directories and hidden keys included.
func (s *Snapshot) Len() int { return len(s.nodes) }

// Entries yields all entries. A directory comes before its entries. Within a directory the names
// are sorted, and everything below a name comes before the next name.
func (s *Snapshot) Entries() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for _, n := range s.nodes {
			if !yield(n.asEntry(s.Time)) {
				return
			}
		}
	}
}

func (n *Node) asEntry(now time.Time) Entry {
	e := Entry{
		Key: n.Key, Value: n.Value, Dir: n.IsDir(), CreatedIndex: n.CreatedIndex, ModifiedIndex: n.ModifiedIndex,
		Leased: n.HasLease(), TTL: n.TTL(),
	}
	if e.Leased {
		e.Left = max(n.Expiration(now).Sub(now), 0)
	}
	return e
}

// snapshotBatch bounds how many nodes are copied while the mutex is held once.
const snapshotBatch = 1024

// Snapshot returns the state of one moment. Writers go on meanwhile: the tree is copied in
// batches, and a write keeps the earlier version of what it changes.
func (s *Store) Snapshot() *Snapshot {
	s.snapshotMu.Lock()
	defer s.snapshotMu.Unlock()
	snap, p := beginSnapshot(s)
	for p.extend(snapshotBatch) {
	}
	p.end()
	snap.nodes = p.merged()
	return snap
}

// beginSnapshot fixes the moment.
func beginSnapshot(s *Store) (*Snapshot, *snapshotBuilder) {
	now := s.lock()
	defer s.unlock()
	p := &snapshotBuilder{store: s, nodes: make([]*Node, 0, s.tree.files+s.tree.dirs), before: make(map[Key]*Node)}
	s.tree.snapshot = p
	return &Snapshot{Index: s.index.last, Time: now, Stamp: s.clock.next(now, s.clock.highest)}, p
}

// extend copies some more nodes and tells whether there may be others.
func (p *snapshotBuilder) extend(most int) bool {
	s := p.store
	s.mu.RLock()
	defer s.mu.RUnlock()
	return !s.tree.root.dir.walkAfter(strings.TrimPrefix(string(p.last), "/"), func(n *Node) bool {
		p.nodes = append(p.nodes, n)
		p.last = n.Key
		most--
		return most > 0
	})
}

func (p *snapshotBuilder) end() {
	p.store.update(func(time.Time) { p.store.tree.snapshot = nil })
}

// snapshotBuilder collects a snapshot. The store's mutex guards before while the tree refers to
// the builder; the goroutine that makes the snapshot owns the rest.
type snapshotBuilder struct {
	store  *Store
	nodes  []*Node
	last   Key           // the latest key that was copied
	before map[Key]*Node // what changed keys held at the moment of the snapshot; nil for keys that did not exist
}

// keep notes what a key held before a change. A nil builder is allowed.
func (p *snapshotBuilder) keep(key Key, n *Node) {
	if p == nil {
		return
	}
	if _, has := p.before[key]; !has {
		p.before[key] = n
	}
}

// merged returns the nodes of the moment in order.
func (p *snapshotBuilder) merged() []*Node {
	if len(p.before) == 0 {
		return p.nodes
	}
	changed := make([]Key, 0, len(p.before))
	for key := range p.before {
		changed = append(changed, key)
	}
	slices.SortFunc(changed, Key.compare)
	out := make([]*Node, 0, len(p.nodes)+len(changed))
	add := func(key Key) {
		if n := p.before[key]; n != nil {
			out = append(out, n)
		}
	}
	for _, n := range p.nodes {
		for len(changed) > 0 && changed[0].compare(n.Key) < 0 {
			add(changed[0])
			changed = changed[1:]
		}
		if len(changed) > 0 && changed[0] == n.Key {
			continue // before has the version of the moment
		}
		out = append(out, n)
	}
	for _, key := range changed {
		add(key)
	}
	return out
}

// compare orders keys as a walk through the tree does: a directory, then its entries, then the
// next name.
func (k Key) compare(other Key) int {
	for i := range min(len(k), len(other)) {
		a, b := k[i], other[i]
		switch {
		case a == b:
		case a == '/':
			return -1
		case b == '/':
			return 1
		default:
			return cmp.Compare(a, b)
		}
	}
	return cmp.Compare(len(k), len(other))
}

// IsAfter tells whether k comes after another key in a [Snapshot].
func (k Key) IsAfter(other Key) bool { return k.compare(other) > 0 }

// Restoration turns the entries of a backup into what a [Journal] holds: records of an earlier
// run of the node. A store that is attached to that journal continues from there as after a
// restart, as the first node of a new cluster.
//
// The entries count as written when the backup was made. If another node still has later writes
// or removals, those win. [Version.RestoredAt] tells them from other entries.
type Restoration struct {
	by    *author
	stamp uint64
}

// NewRestoration begins a restoration with the stamp of the [Snapshot].
func NewRestoration(stamp uint64) *Restoration {
	now := time.Now()
	return &Restoration{&author{id: NewAuthor(now) &^ authorRandomBits}, min(stamp, uint64(max(now.UnixMicro(), 0)))}
}

// errEntry is the error for an entry that no store can hold.
var errEntry = errors.New("invalid entry")

// maxEntry is how long an entry's key and value may be together. The rest of its record takes
// less than the difference.
const maxEntry = maxRecord - 64

// Check returns why no store can hold an entry, nil if one can.
func (e Entry) Check() error {
	err := checkWireKey(e.Key)
	switch {
	case err != nil:
	case len(e.Key)+len(e.Value) > maxEntry:
		err = fmt.Errorf("%d bytes: too large", len(e.Key)+len(e.Value))
	case e.Dir && e.Value != "", e.TTL < 0, !e.Leased && e.TTL != 0:
		err = errMalformed
	}
	if err != nil {
		return fmt.Errorf("%w: %.100q: %w", errEntry, e.Key, err)
	}
	return nil
}

// Entry returns the change that puts an entry into the journal. The directories that lead to it
// must come before it, and no key may come twice.
func (r *Restoration) Entry(e Entry) (Change, error) {
	if err := e.Check(); err != nil {
		return Change{}, err
	}
	rec := &record{key: e.Key, time: r.stamp, node: r.by.id, author: r.by, seq: r.by.have + 1, kind: kindFile, action: Create}
	if e.Dir {
		rec.kind = kindDir
	}
	in := incoming{record: rec, value: e.Value}
	if e.Leased {
		rec.flags, in.ttl = leased, e.TTL
		e.CreatedIndex, e.ModifiedIndex = 0, 0 // as in Node.appendPersisted
	}
	r.by.have++
	*rec.sum() += rec.hash()
	return Change{
		Key:   append([]byte{entryKeyKind}, e.Key...),
		Value: appendPersisted(nil, in, e.CreatedIndex, e.ModifiedIndex),
	}, nil
}

// Rest returns what the journal holds beside the entries. Call it after all of them.
func (r *Restoration) Rest() []Change {
	m := persistedAuthor{have: r.by.have, records: int(r.by.have), sums: r.by.sums}
	return []Change{m.change(r.by.id), persistedMeta{self: r.by.id}.change()}
}
