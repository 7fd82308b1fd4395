package registry

import "time"

// This file decides which record stands when two meet. The rules do not depend on the order in
// which records arrive:
//
//  - Of the records of one key the one with the highest version stands.
//  - A subtree tombstone removes everything at and below its key that is older.
//  - A file, or its tombstone, removes everything below its key that is older.
//  - Anything below a file that is newer removes the file, also if it is a tombstone: it shows that the key was a directory then.
//  - A directory exists if a record of its own stands, or if anything below it does.
//
// A record that was removed is dropped and never needed again: by each of these rules, what
// removed it has a higher version. If a key becomes a directory, the record of its file remains
// as a subtree tombstone, because it still removes what is below it and older.

// incoming is a record of a client's write or of another node, with what the record itself does not keep.
type incoming struct {
	*record
	value    string
	ttl      time.Duration
	residual time.Duration // how long the lease or the tombstone has left; 0: not known
	client   ClientID      // who wrote it here

	waitedForObjection bool // an expiry whose time for objections is over
}

// apply brings a record into the state. It returns what happened to the record's key, nil if watches see
// nothing of it, and whether the record changed anything.
func (s *state) apply(now time.Time, in *incoming) (e *Event, changed bool) {
	r := in.record
	if _, known := r.author.records.Get(r.seq); known {
		return nil, false
	}
	if s.isRemoved(r) {
		s.replicateDerived(r)
		return nil, false
	}
	s.takeOverPending(now, r)
	held := s.currentRecord(r.key)
	switch {
	case s.isDisputed(held, in):
		s.disputeExpiry(now, held, in)
		return nil, true
	case r.kind.isSubtree():
		return s.applySubtreeTombstone(now, in), true
	case held == nil || r.beats(held): // it replaces what is held, below
	case r.kind.isFile() && held.kind == kindDir:
		return s.applySubtreeTombstone(now, in), true
	default:
		s.replicateDerived(r)
		return nil, false
	}
	if r.kind == kindFile && r.version().isBelow(s.newestBelow(r.key)) {
		return s.applySubtreeTombstone(now, in), true
	}
	r.addToAuthor()
	s.displaceFileAbove(now, r.key)
	switch r.kind {
	case kindFile:
		return s.applyFile(now, in), true
	case kindDir:
		return s.applyDir(now, in), true
	default:
		return s.applyTombstone(now, in), true
	}
}

// applyTombstone removes an entry.
func (s *state) applyTombstone(now time.Time, in *incoming) *Event {
	r := in.record
	e := s.removeOlder(now, r, r.action)
	if at, err := s.tree.find(r.key); err == nil && !at.node.IsDir() {
		e = s.removeFromTree(now, at, r.action, r) // of the same version
	}
	s.addTombstone(now, r, in.residual)
	return e
}

// isRemoved tells whether something at or above a record's key removes it.
func (s *state) isRemoved(r *record) bool {
	v := r.version()
	at := s.tree.root
	for key := range r.key.path() {
		removed := s.tombstones.at(key)
		if removed.subtree != nil && v.isBelow(removed.subtree.version()) {
			return true
		}
		if key == r.key {
			return r.kind.isSubtree() && removed.subtree != nil && !r.beats(removed.subtree)
		}
		if removed.entry != nil && v.isBelow(removed.entry.version()) {
			return true
		}
		if at != nil && key != Root {
			at = at.entry(key.Name())
		}
		if at != nil && !at.IsDir() && v.isBelow(at.rec.version()) {
			return true
		}
	}
	return false
}

// path yields the root and every ancestor of a key on the way to it, and the key.
func (k Key) path() func(yield func(Key) bool) {
	return func(yield func(Key) bool) {
		if !yield(Root) || k == Root {
			return
		}
		for i := 1; i < len(k); i++ {
			if k[i] == '/' && !yield(k[:i]) {
				return
			}
		}
		yield(k)
	}
}

// entry returns the entry of a directory, nil if there is none.
func (n *Node) entry(name string) *Node {
	if !n.IsDir() {
		return nil
	}
	found, _ := n.dir.entries.Get(name)
	return found
}

// currentRecord returns the record that stands for a key, nil if there is none.
func (s *state) currentRecord(key Key) *record {
	if at, err := s.tree.find(key); err == nil && at.node.rec != nil {
		return at.node.rec
	}
	return s.tombstones.at(key).entry
}

// newestBelow returns the highest version below a key.
func (s *state) newestBelow(key Key) version {
	var newest version
	note := func(r *record) {
		if r != nil && newest.isBelow(r.version()) {
			newest = r.version()
		}
	}
	if at, err := s.tree.find(key); err == nil && at.node.IsDir() {
		walk(at.node, func(n *Node) {
			if n != at.node {
				note(n.rec)
			}
		})
	}
	for _, r := range s.tombstones.below(key) {
		note(r)
	}
	return newest
}

// applySubtreeTombstone removes everything older at and below a key. The record may be that of a file
// whose key has become a directory.
func (s *state) applySubtreeTombstone(now time.Time, in *incoming) *Event {
	r := in.record
	if !r.kind.isSubtree() {
		r.kind = r.kind.asSubtree()
		r.flags &^= leased
		in.residual = 0
	}
	r.addToAuthor()
	s.displaceFileAbove(now, r.key)
	e := s.removeOlder(now, r, r.action)
	s.addTombstone(now, r, in.residual)
	return e
}

func (s *state) applyFile(now time.Time, in *incoming) *Event {
	r := in.record
	if at, err := s.tree.find(r.key); err == nil && at.node.IsDir() {
		s.removeOlder(now, r, Delete)
	} else {
		s.removeOlderTombstones(r.key, r.version())
	}
	s.replaceTombstone(now, r)
	at, err := s.tree.makeParents(r.key, s.index.next(now), nil)
	if err != nil || at.node != nil && at.node.IsDir() {
		s.keepSubtreeTombstone(now, r) // of the same version as something above or below, which no node writes
		return nil
	}
	index := s.index.take(now)
	node := &Node{Key: r.key, Value: in.value, CreatedIndex: index, ModifiedIndex: index, since: int64(r.time), rec: r}
	e := &Event{Action: r.action, Node: node, at: now.UnixNano()}
	hidden := false // watches see no difference
	if prev := at.node; prev != nil {
		prev.rec.retire()
		e.Prev = prev
		node.Key = prev.Key
		if prev.Value == in.value {
			node.since = prev.since
		}
		same := prev.rec.version() == r.version() // replicated by another author now
		if same || r.action == Update || r.action == CompareAndSwap {
			node.CreatedIndex = prev.CreatedIndex
		}
		repeats := !s.renewalEvents && prev.isRepeatedBy(PutOptions{Value: in.value, TTL: in.ttl}) // a heartbeat, which came with a new owner
		hidden = same || prev.Value == in.value && (r.is(quiet) || repeats)
	}
	s.leaseApplied(now, node, at.node, in)
	s.tree.put(at, node)
	s.tellNewOwner(now, node, at.node)
	if !hidden {
		s.publish(e)
	}
	return e
}

func (s *state) applyDir(now time.Time, in *incoming) *Event {
	r := in.record
	s.replaceTombstone(now, r)
	at, err := s.tree.makeParents(r.key, s.index.next(now), nil)
	if err != nil {
		r.retire()
		return nil
	}
	e := &Event{Action: r.action, Prev: at.node, at: now.UnixNano()}
	hidden := r.is(quiet)
	var node Node
	switch prev := at.node; {
	case prev == nil || !prev.IsDir():
		index := s.index.take(now)
		node = Node{Key: r.key, CreatedIndex: index, ModifiedIndex: index, rec: r, dir: &dir{parent: at.dir}}
		if prev != nil {
			s.keepSubtreeTombstone(now, prev.rec)
		}
		s.leaseApplied(now, &node, prev, in)
		e.Node = node.withoutEntries()
	default:
		prev.rec.retire()
		node = *prev
		node.rec = r
		s.leaseApplied(now, &node, prev, in)
		s.tellNewOwner(now, &node, prev)
		hidden = hidden || r.author != s.self && prev.TTL() == node.TTL() && prev.HasLease() == node.HasLease()
		shown := *node.withoutEntries() // a directory does not keep the index that the event shows
		if r.author == s.self || !hidden {
			shown.ModifiedIndex = s.index.take(now)
		}
		e.Action, e.Node, e.Prev = Update, &shown, prev.withoutEntries()
	}
	s.tree.put(at, &node)
	if !hidden {
		s.publish(e)
	}
	return e
}

// leaseApplied gives an entry its lease. While its owner is alive the lease runs there; otherwise it
// runs here, for the time that it has left.
func (s *state) leaseApplied(now time.Time, node, prev *Node, in *incoming) {
	ttl := in.ttl
	if in.is(leased) && ttl == 0 {
		ttl = EndAtOnce
	}
	left := ttl
	if in.residual > 0 {
		left = min(left, in.residual)
	}
	s.leaseUntil(node, prev, ttl, now.Add(max(left, 0)))
	s.leases.setClient(node.lease(), in.client)
}

// removeOlder removes everything at and below a record's key that is older. It returns the event of the
// key, nil if that stays.
func (s *state) removeOlder(now time.Time, by *record, action Action) *Event {
	s.removeOlderTombstones(by.key, by.version())
	if at, err := s.tree.find(by.key); err == nil && by.key != Root {
		return s.removeOlderNodes(now, at, by, action)
	}
	return nil
}

// removeOlderTombstones drops the tombstones at and below a key that something newer
// includes.
func (s *state) removeOlderTombstones(key Key, v version) {
	if s.tombstones.byKey.Len() == 0 {
		return
	}
	at := s.tombstones.at(key)
	for _, r := range append(s.tombstones.below(key), at.entry, at.subtree) {
		if r != nil && r.version().isBelow(v) {
			s.tombstones.drop(r)
		}
	}
}

// removeOlderNodes removes the nodes at and below a place that are older than a record. If
// something newer is below, watches get an event for each node that is removed instead of one for
// all.
func (s *state) removeOlderNodes(now time.Time, at place, by *record, action Action) *Event {
	v := by.version()
	if !at.node.outlives(v) {
		return s.removeFromTree(now, at, action, by)
	}
	if !at.node.IsDir() {
		return nil
	}
	for _, entry := range at.node.dir.entries.Values() {
		s.removeOlderNodes(now, place{key: entry.Key, name: entry.Key.Name(), dir: at.node.dir, node: entry}, by, action)
	}
	if r := at.node.rec; r != nil && r.version().isBelow(v) {
		r.retire()
		node := *at.node
		s.leases.release(node.lease())
		node.rec, node.grant = nil, nil
		s.tree.put(at, &node)
	}
	return nil
}

// outlives tells whether the node or anything below it is as new as v or newer.
func (n *Node) outlives(v version) bool {
	if n.rec != nil && !n.rec.version().isBelow(v) {
		return true
	}
	found := false
	if n.IsDir() {
		n.dir.entries.Scan(func(_ string, entry *Node) bool {
			found = entry.outlives(v)
			return !found
		})
	}
	return found
}

// displaceFileAbove removes a file above a key, because something newer is below it.
func (s *state) displaceFileAbove(now time.Time, key Key) {
	if at, err := s.tree.find(key); err != nil && err.Code == CodeNotDir {
		s.displaceFile(now, at)
	}
}

// displaceFile removes a file whose key has become a directory.
func (s *state) displaceFile(now time.Time, at place) {
	r := at.node.rec
	s.removeFromTree(now, at, Delete, r)
	s.keepSubtreeTombstone(now, r)
}

// replaceTombstone drops the tombstone of a key that has an entry again.
func (s *state) replaceTombstone(now time.Time, by *record) {
	if s.tombstones.byKey.Len() == 0 {
		return
	}
	at := s.tombstones.at(by.key)
	old := at.entry
	if old == nil {
		return
	}
	at.entry = nil
	s.tombstones.set(by.key, at)
	if by.kind == kindDir {
		s.keepSubtreeTombstone(now, old)
	} else {
		old.retire()
	}
}

// keepSubtreeTombstone turns a file's record into a subtree tombstone: nothing older may
// exist below its key.
func (s *state) keepSubtreeTombstone(now time.Time, r *record) {
	if subtree := s.tombstones.at(r.key).subtree; subtree != nil && !subtree.version().isBelow(r.version()) {
		r.retire()
		return
	}
	r.setKind(r.kind.asSubtree())
	s.addTombstone(now, r, 0)
}

// addTombstone keeps a removal for the retention time, or for the time that it has left at
// the sender. A node that never had or expected a peer keeps none.
func (s *state) addTombstone(now time.Time, r *record, residual time.Duration) {
	if !s.hadPeers {
		r.retire()
		return
	}
	keep := s.retention
	if residual > 0 {
		keep = min(keep, residual)
	}
	s.tombstones.add(r, s.leases.instant(now.Add(keep)))
}

// removeFromTree removes an entry with all that is below it from the tree and publishes
// that. It retires all their records, except for the one that causes the removal, which may be nil.
func (s *state) removeFromTree(now time.Time, at place, action Action, by *record) *Event {
	walk(at.node, func(n *Node) {
		s.leases.release(n.lease())
		if n.rec != by {
			n.rec.retire()
		}
	})
	s.tree.remove(at)
	prev := at.node.withoutEntries()
	gone := &Node{Key: prev.Key, CreatedIndex: prev.CreatedIndex, ModifiedIndex: s.index.take(now), rec: by, dir: prev.dir}
	e := &Event{Action: action, Node: gone, Prev: prev, at: now.UnixNano()}
	s.publish(e)
	s.removeEmptyDir(now, prev.Key.Parent())
	return e
}

// removeEmptyDir removes a directory that existed only because of what was below it.
func (s *state) removeEmptyDir(now time.Time, key Key) {
	if key == Root {
		return
	}
	at, err := s.tree.find(key)
	if err == nil && at.node.IsDir() && at.node.rec == nil && at.node.dir.entries.Len() == 0 {
		s.removeFromTree(now, at, Delete, nil)
	}
}

// floor returns a time that a new record of a key must exceed to stand. It matters only
// while the clock of some node is ahead of the others.
func (s *state) floor(now time.Time, key Key, k kind) uint64 {
	if !s.clock.isBehind(now) {
		return 0
	}
	floor := uint64(0)
	note := func(r *record) {
		if r != nil {
			floor = max(floor, r.time)
		}
	}
	at := s.tree.root
	for above := range key.path() {
		if at != nil && above != Root {
			at = at.entry(above.Name())
		}
		removed := s.tombstones.at(above)
		note(removed.subtree)
		note(removed.entry)
		if at != nil && (above == key || !at.IsDir()) {
			note(at.rec)
		}
	}
	if k.isFile() || k.isSubtree() {
		floor = max(floor, s.newestBelow(key).time)
	}
	return floor
}
