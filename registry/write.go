package registry

import (
	"fmt"
	"strings"
	"time"
)

// Presence is a condition on whether a key exists (v2's prevExist).
type Presence uint8

// The conditions.
const (
	AnyPresence Presence = iota
	MustExist
	MustNotExist
)

// EndAtOnce is the TTL of an entry that ends as soon as it is written (v2's ttl=0).
const EndAtOnce time.Duration = -1

// PutOptions describe a write. The zero value writes an empty file without a lease.
type PutOptions struct {
	Value string
	// TTL is the lease, 0 for none. See [EndAtOnce].
	TTL time.Duration
	// Dir makes a directory; Value is then ignored.
	Dir bool
	// Refresh keeps the value and wakes no watch.
	Refresh bool
	// Client is who asks, for [Limits].Pool.
	Client ClientID
	// Exist, PrevValue and PrevIndex are conditions. An empty PrevValue and a zero
	// PrevIndex are none. MustNotExist overrides the other two, as in etcd.
	Exist     Presence
	PrevValue string
	PrevIndex uint64
}

func (o PutOptions) compares() bool { return o.PrevValue != "" || o.PrevIndex != 0 }

// kept returns the value that the entry has after the write.
func (o PutOptions) kept() string {
	if o.Dir {
		return ""
	}
	return o.Value
}

// action names the operation that the conditions ask for.
func (o PutOptions) action() Action {
	switch {
	case o.Exist == MustNotExist:
		return Create
	case o.compares():
		return CompareAndSwap
	case o.Exist == MustExist:
		return Update
	default:
		return Set
	}
}

// Put writes a key, makes the directories above it, and returns the event. Watches do not get that of a
// heartbeat, unless [Options].RenewalEvents is set. An error is an [*Error].
func (s *Store) Put(key Key, o PutOptions) (*Event, error) {
	return s.write(o.action(), func(time.Time) (write, *Error) { return s.checkPut(key, o.action(), o) })
}

// CreateInOrder makes an entry in directory dir, and dir itself if need be. Its name is the
// node's index in 20 digits, so it sorts after the names of all such entries before. Where these have
// names of an earlier version, it is what that version would have made of the index.
func (s *Store) CreateInOrder(dir Key, o PutOptions) (*Event, error) {
	return s.write(Create, func(now time.Time) (write, *Error) {
		if dir.depth() >= MaxSegments {
			return write{}, &Error{Code: CodeInvalidField, Cause: ErrKeyTooDeep.Error()}
		}
		index := s.index.next(now)
		if s.tree.hasLargeIndexes(dir) {
			index = toLargeIndex(index)
		}
		return s.checkPut(dir.Child(nameInOrder(index)), Create, o)
	})
}

func nameInOrder(index uint64) string { return fmt.Sprintf("%020d", index) }

// hasLargeIndexes tells whether a directory has in-order entries of an earlier version, see [fromLargeIndex].
func (t *tree) hasLargeIndexes(key Key) (found bool) {
	at, err := t.find(key)
	if err != nil || !at.node.IsDir() {
		return false
	}
	at.node.dir.entries.Ascend(nameInOrder(toLargeIndex(indexesPerTag)), func(name string, _ *Node) bool {
		found = name < nameInOrder(toLargeIndex((MaxTag+1)*indexesPerTag))
		return false
	})
	return found
}

// DeleteOptions describe a removal.
type DeleteOptions struct {
	// Dir allows the removal of an empty directory, Recursive of any.
	Dir, Recursive bool
	// PrevValue and PrevIndex are conditions, as in [PutOptions].
	PrevValue string
	PrevIndex uint64
}

// Delete removes a key. An error is an [*Error].
func (s *Store) Delete(key Key, o DeleteOptions) (*Event, error) {
	action := Delete
	if o.PrevValue != "" || o.PrevIndex != 0 {
		action = CompareAndDelete
	}
	return s.write(action, func(time.Time) (write, *Error) { return s.checkDelete(key, action, o) })
}

// write checks a write, does it, and waits for the disk if it needs that.
func (s *Store) write(action Action, check func(now time.Time) (write, *Error)) (*Event, error) {
	e, c, refused := s.writeNow(action, check)
	if refused != nil {
		return nil, refused
	}
	if err := c.await(); err != nil && c.required {
		return nil, &Error{
			Code: CodeNotPersisted, Index: e.Index(),
			Cause: err.Error() + "; the write was applied, but is lost if the node stops before it reaches the disk",
		}
	}
	return e, nil
}

// writeNow checks and does a write under the mutex, counts it, and puts the node's index into its
// error. It also returns what the write has to wait for.
func (s *Store) writeNow(action Action, check func(now time.Time) (write, *Error)) (*Event, pendingSync, *Error) {
	now := s.lock()
	defer s.unlock()
	w, err := check(now)
	if err == nil {
		err = w.needs.check(s.journal)
	}
	s.stats.count(action, err == nil)
	if err != nil {
		err.Index = s.index.last
		return nil, pendingSync{}, err
	}
	return s.do(now, w), s.dirty.await(s.journal, w.needs), nil
}

// write is a client's write that may be done: its conditions hold, and it exceeds no limit.
type write struct {
	PutOptions
	key    Key
	action Action
	at     place // where the entry is; without a node it is new
	needs  durability
}

// checkPut returns a write of an entry, or why it may not be done.
func (s *state) checkPut(key Key, action Action, o PutOptions) (write, *Error) {
	if key == Root {
		return write{}, &Error{Code: CodeRootReadOnly, Cause: string(Root)}
	}
	w := write{PutOptions: o, key: key, action: action}
	var err *Error
	w.at, err = s.tree.find(key)
	switch {
	case err != nil:
		err = w.checkNew(err)
		w.at.node = nil
	case action == Create:
		err = &Error{Code: CodeNodeExist, Cause: string(w.at.key)}
	default:
		err = w.checkExisting(w.at.node)
	}
	if err == nil {
		err = s.admit(key, w.at, w.PutOptions)
	}
	w.needs = putDurability(w.at.node, w.PutOptions)
	return w, err
}

// checkNew returns why an entry that was not found may not be made, nil if it may.
func (w *write) checkNew(notFound *Error) *Error {
	if w.action == Create {
		w.Refresh = false // there is nothing to keep
	}
	if notFound.Code != CodeKeyNotFound || w.Refresh || w.action != Create && w.action != Set {
		return notFound
	}
	return nil
}

// checkExisting returns why an entry may not be replaced, nil if it may. Update and compareAndSwap leave
// it the file or directory that it is.
func (w *write) checkExisting(prev *Node) *Error {
	switch {
	case !prev.IsDir():
	case w.action != Update || w.Value != "":
		return &Error{Code: CodeNotFile, Cause: string(w.key)}
	default:
		w.Dir = true
		return nil
	}
	if w.action != Set {
		w.Dir = false
		if err := compare(prev, w.PrevValue, w.PrevIndex); err != nil {
			return err
		}
	}
	if w.Refresh {
		w.Value = prev.Value
	}
	return nil
}

// checkDelete returns a removal, or why it may not be done.
func (s *state) checkDelete(key Key, action Action, o DeleteOptions) (write, *Error) {
	if key == Root && action == Delete {
		return write{}, &Error{Code: CodeRootReadOnly, Cause: string(Root)}
	}
	at, err := s.tree.find(key)
	if err != nil {
		return write{}, err
	}
	switch isDir := at.node.IsDir(); {
	case key == Root:
		err = &Error{Code: CodeNotFile} // as etcd answers
	case isDir && (action == CompareAndDelete || !o.Recursive && !o.Dir):
		err = &Error{Code: CodeNotFile, Cause: string(key)}
	case isDir && !o.Recursive && at.node.dir.entries.Len() > 0:
		err = &Error{Code: CodeDirNotEmpty, Cause: string(key)}
	case action == CompareAndDelete:
		err = compare(at.node, o.PrevValue, o.PrevIndex)
	}
	return write{key: key, action: action, at: at, needs: removalDurability(at.node)}, err
}

// do does a write and returns its event.
func (s *state) do(now time.Time, w write) *Event {
	prev := w.at.node
	switch {
	case w.action == Delete || w.action == CompareAndDelete:
		k := kindDelete
		if prev.IsDir() {
			k = kindDeleteSubtree
		}
		e, _ := s.apply(now, &incoming{record: s.newRecord(now, prev.Key, k, w.action, 0)})
		return e
	case prev != nil && prev.rec != nil && prev.isRepeatedBy(w.PutOptions):
		return s.renew(now, w)
	default:
		return s.put(now, w)
	}
}

// put writes an entry, and makes the directories above a new one.
func (s *state) put(now time.Time, w write) *Event {
	key, value := w.key, w.kept()
	if prev := w.at.node; prev != nil && prev.Value == value {
		key, value = prev.Key, prev.Value
	} else { // neither may be part of the request's memory
		key, value = Key(strings.Clone(string(key))), strings.Clone(value)
	}
	if w.at.node == nil {
		_, _ = s.tree.makeParents(key, s.index.next(now), s.newDirRecord(now)) // there is no file on the way
	}
	k, f := kindFile, flags(0)
	if w.Dir {
		k = kindDir
	}
	if w.TTL != 0 {
		f |= leased
	}
	if w.Refresh {
		f |= quiet
		s.stats.renewals.Add(1)
	}
	e, _ := s.apply(now, &incoming{
		record: s.newRecord(now, key, k, w.action, f), value: value, ttl: w.TTL, client: w.Client,
	})
	return e
}

// renew handles a heartbeat: a write that repeats value and TTL of a leased entry. It moves the deadline.
// The record stays, and so nothing is replicated, unless this node takes the lease over from an owner that
// is gone. Watches get an event only with renewalEvents.
func (s *state) renew(now time.Time, w write) *Event {
	prev := w.at.node
	isEvent := s.renewalEvents && !w.Refresh
	index := uint64(0)
	if isEvent {
		index = s.index.take(now)
	} else {
		index = s.index.takeForHeartbeat(now, prev.ModifiedIndex)
		s.stats.renewals.Add(1)
	}
	node := *prev
	node.rec = s.keepRecord(now, prev)
	if !prev.IsDir() {
		node.ModifiedIndex = index
	}
	if w.action == Set {
		node.CreatedIndex = index
	}
	s.lease(now, &node, prev, w.TTL)
	s.leases.setClient(node.lease(), w.Client)
	s.tree.put(w.at, &node)
	e := &Event{Action: w.action, Node: &node, Prev: prev.withoutEntries(), at: now.UnixNano()}
	if prev.IsDir() { // it does not keep the index that the event shows
		shown := *node.withoutEntries()
		shown.ModifiedIndex = index
		e.Node = &shown
	}
	if isEvent {
		s.publish(e)
	}
	return e
}

// isRepeatedBy tells whether a write repeats value and TTL of a leased entry.
func (n *Node) isRepeatedBy(o PutOptions) bool {
	return n.HasLease() && n.TTL() == o.TTL && n.Value == o.Value && n.IsDir() == o.Dir
}

// newDirRecord returns the function that makes records for the directories that a write makes.
func (s *state) newDirRecord(now time.Time) func(Key) *record {
	return func(key Key) *record {
		r := s.newRecord(now, key, kindDir, Create, quiet)
		r.addToAuthor()
		s.replaceTombstone(now, r)
		return r
	}
}

// newRecord makes a record of this node. It counts once it is applied or added to its author.
func (s *state) newRecord(now time.Time, key Key, k kind, action Action, f flags) *record {
	stamp := s.clock.next(now, s.floor(now, key, k))
	return s.number(&record{key: key, time: stamp, node: s.self.id, kind: k, action: action, flags: f})
}

// number makes this node the author of a record, which peers then get.
func (s *state) number(r *record) *record {
	s.self.have++
	r.author, r.seq = s.self, s.self.have
	s.notifyPeers()
	return r
}

// replicate makes this node the author of a record that changes nothing here.
func (s *state) replicate(r *record) *record {
	s.number(r).addToAuthor()
	return r
}

// lease gives a new version its lease from now on.
func (s *state) lease(now time.Time, node, prev *Node, ttl time.Duration) {
	s.leaseUntil(node, prev, ttl, now.Add(max(ttl, 0)))
}

// leaseUntil gives a new version its lease, in the queue place of the version before. A
// lease that another node owns has no place in the queue.
func (s *state) leaseUntil(node, prev *Node, ttl time.Duration, deadline time.Time) {
	held := prev.lease()
	if ttl == 0 || s.isElsewhere(node.rec) {
		s.leases.release(held)
		node.grant = nil
		if ttl != 0 {
			node.grant = &grant{ttl: max(ttl, 0)}
		}
		return
	}
	ttl = max(ttl, 0)
	if held == nil {
		held = s.leases.add(node.Key, deadline)
	} else {
		s.leases.move(held, deadline)
	}
	s.leases.setOrphan(held, node.rec.author != s.self)
	node.grant = &grant{ttl, deadline, held}
}

// end removes an entry whose lease has run out, with all that is below it.
func (s *state) end(now time.Time, at place) {
	r := s.expiry(at.node)
	s.removeFromTree(now, at, Expire, r)
	s.removeOlderTombstones(at.node.Key, r.version())
	s.addTombstone(now, r, 0)
}

// expiry returns the tombstone of an entry whose lease has run out. It has the version of the entry,
// so that it never beats a write that this node has not received. That of a directory has the newest
// version below it. If the owner is gone, every node finds the expiry by itself: the tombstone keeps
// the owner's sequence number and is not sent.
func (s *state) expiry(n *Node) *record {
	k, ended := kindExpire, n.rec.version()
	if n.IsDir() {
		k = kindExpireSubtree
		if newest := s.newestBelow(n.Key); ended.isBelow(newest) {
			ended = newest
		}
	}
	if n.rec.author == s.self {
		return s.replicate(&record{key: n.Key, time: ended.time, node: ended.node, kind: k, action: Expire})
	}
	r := n.rec
	r.setKind(k)
	r.time, r.node, r.action = ended.time, ended.node, Expire
	r.flags |= derived
	r.author.derived++
	r.author.incomplete = true
	return r
}

// compare tests the conditions of compareAndSwap and compareAndDelete. The cause names what
// failed as [given != current].
func compare(n *Node, prevValue string, prevIndex uint64) *Error {
	var failed []string
	if prevValue != "" && prevValue != n.Value {
		failed = append(failed, fmt.Sprintf("[%v != %v]", prevValue, n.Value))
	}
	if prevIndex != 0 && prevIndex != n.ModifiedIndex {
		failed = append(failed, fmt.Sprintf("[%v != %v]", prevIndex, n.ModifiedIndex))
	}
	if failed == nil {
		return nil
	}
	return &Error{Code: CodeTestFailed, Cause: strings.Join(failed, " ")}
}
