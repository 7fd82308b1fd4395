package registry

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Change is the new value of one key of the [Journal], nil if the key is removed.
type Change struct{ Key, Value []byte }

// Journal keeps a store's state on disk, as opaque keys and values.
type Journal interface {
	// Load calls visit for all that is kept, in the order of the keys. Key and value are valid
	// during the call only. An error of visit ends it and is returned.
	Load(visit func(key, value []byte) error) error
	// Commit makes all changes or none, and returns when they are written: they survive a crash
	// of the process, and with sync a power loss, too. One goroutine at a time calls it. It
	// blocks for as long as the disk does, which may be for ever. After an error the node must be
	// restarted before anything more can be kept.
	Commit(changes []Change, sync bool) error
	// Failed is closed when nothing more can be kept until the node is restarted, also while a
	// Commit blocks. From then on Err returns the reason.
	Failed() <-chan struct{}
	// Refusing returns a channel that is closed while the disk refuses writes, as a full one does.
	// Once it takes them again there is a new channel.
	Refusing() <-chan struct{}
	// Err returns what is wrong with the disk now, nil if nothing is. It is called for each write
	// that needs the disk.
	Err() error
}

const (
	// commitInterval is how long a change may wait for its commit when no request waits for it.
	commitInterval = 500 * time.Millisecond
	// diskTimeout is how long a write waits for a disk that does not answer.
	diskTimeout = 5 * time.Second
)

// Attach loads the state from a journal, as that of an earlier run of this node, and keeps it
// there from then on, while [Store.Persist] runs. Call it once and before anything else. Leases
// begin with their whole TTL and do not end before [Store.Synced].
func (s *Store) Attach(j Journal) error {
	s.mu.Lock()
	defer s.unlock()
	now := time.Now()
	l := loader{store: s, now: now, authors: make(map[uint64]persistedAuthor)}
	if err := j.Load(l.visit); err != nil {
		return err
	}
	if err := l.check(); err != nil {
		return err
	}
	l.resumeTombstones()
	s.journal = j
	s.dirty.track(&l)
	s.leases.hold(now)
	return nil
}

// Synced tells the store that it has what its peers have, or that there are none. Leases begin to
// run. Those that came from the journal have the time that they had when it was attached.
//
// A node that remembers no earlier run may have had one all the same, which took as many entries
// from its peers, and used the indexes that this run has used for them. Watches begin after these.
func (s *Store) Synced() {
	s.mu.Lock()
	defer s.unlock()
	now := time.Now()
	s.synced = now
	s.leases.free(now)
	s.takeOverBeyondGaps(now, 0) // peers have sent all that they have
	if s.isFirst && s.index.isAhead(now) {
		s.start = s.index.last
		s.history = newHistory(s.history.maxEvents, s.history.maxBytes, s.start-1)
	}
}

// Persist writes changes to the journal of [Store.Attach] until the context ends, and then the
// last of them. It returns an error when the journal fails. Reads and leases go on then.
func (s *Store) Persist(ctx context.Context) error {
	ended := make(chan error, 1)
	go func() { ended <- s.persist(ctx) }() // a commit that never returns keeps this goroutine
	var err error
	select {
	case err = <-ended:
	case <-s.journal.Failed():
		err = s.journal.Err()
	}
	if err == nil {
		return nil
	}
	s.stopPersisting(err)
	return fmt.Errorf("persistence has stopped: %w", err)
}

// persist is Persist for a journal whose commits return.
func (s *Store) persist(ctx context.Context) error {
	ticker := time.NewTicker(commitInterval)
	defer ticker.Stop()
	for ended := false; !ended; {
		select {
		case <-s.dirty.wake:
		case <-ticker.C:
		case <-ctx.Done():
			ended = true
		}
		if err := s.commitDirty(); err != nil {
			return err
		}
	}
	return nil
}

// Flush waits until everything so far is on disk, or cannot be written any more. Without a
// journal it returns at once.
func (s *Store) Flush(ctx context.Context) error {
	c := s.flushing()
	if c == nil {
		return nil
	}
	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// flushing returns the commit that will hold everything so far, nil without a journal.
func (s *Store) flushing() *commit {
	s.mu.Lock()
	defer s.unlock()
	if s.journal == nil {
		return nil
	}
	s.dirty.sync = true
	s.dirty.wakeUp()
	return s.dirty.next
}

// commitDirty makes one commit of all that is dirty. After an error of the journal stopPersisting
// ends the commit.
func (s *Store) commitDirty() error {
	changes, sync, c := s.collect()
	if len(changes) > 0 || sync {
		if err := s.journal.Commit(changes, sync); err != nil {
			return err
		}
	}
	c.end(nil)
	return nil
}

// stopPersisting stops collecting changes, and gives the error to all who wait for a commit.
func (s *Store) stopPersisting(err error) {
	s.mu.Lock()
	defer s.unlock()
	s.dirty.on, s.dirty.keys = false, nil
	s.dirty.running.end(err)
	s.dirty.next.end(err)
}

// commit is one commit of the journal.
type commit struct {
	once sync.Once
	done chan struct{} // closed when the commit is on disk, or has failed
	err  error         // valid then
}

func newCommit() *commit { return &commit{done: make(chan struct{})} }

// end gives the result to those who wait. Only the first call counts.
func (c *commit) end(err error) {
	c.once.Do(func() {
		c.err = err
		close(c.done)
	})
}

// pendingSync is what a write waits for before it is answered.
type pendingSync struct {
	*commit          // nil for nothing
	required bool    // whether the write fails if the commit does
	journal  Journal // knows the reason when it takes too long
}

// await waits until the write is on disk. It returns an error as soon as the disk refuses writes, and
// after diskTimeout if the disk does not answer.
func (c pendingSync) await() error {
	if c.commit == nil {
		return nil
	}
	timeout := time.NewTimer(diskTimeout)
	defer timeout.Stop()
	for {
		select {
		case <-c.done:
			return c.err
		case <-c.journal.Refusing():
			if why := c.journal.Err(); why != nil { // nil if the disk takes writes again
				return fmt.Errorf("failed to write to disk: %w", why)
			}
		case <-timeout.C:
			err := fmt.Errorf("disk write timed out after %v", diskTimeout)
			if why := c.journal.Err(); why != nil {
				err = fmt.Errorf("%w: %w", err, why)
			}
			return err
		}
	}
}

// durability is what a write needs from the disk.
type durability uint8

const (
	none       durability = iota // the write reaches the disk within a second; its host repeats it anyway
	bestEffort                   // wait for the disk, but do not fail the request: the removal of a lease
	required                     // on disk before the answer, or refused
)

// putDurability returns what a write needs from the disk. A lease that replaces nothing but a
// lease needs nothing.
func putDurability(prev *Node, o PutOptions) durability {
	switch {
	case o.TTL == 0, prev != nil && !prev.HasLease():
		return required
	case !o.Dir, prev != nil && (o.Refresh || o.TTL == prev.TTL()): // a directory's heartbeat
		return none
	default:
		return required
	}
}

// removalDurability is putDurability for a removal.
func removalDurability(n *Node) durability {
	if n.HasLease() && !n.IsDir() {
		return bestEffort
	}
	return required
}

// check returns an error if the disk cannot keep what must be kept. Nil is no journal.
func (d durability) check(j Journal) *Error {
	if j == nil || d != required {
		return nil
	}
	if err := j.Err(); err != nil {
		return &Error{Code: CodeNotPersisted, Cause: err.Error() + "; nothing was changed"}
	}
	return nil
}

// await returns what a write that was just done has to wait for.
func (d *dirty) await(j Journal, needs durability) pendingSync {
	if j == nil || needs == none || needs == bestEffort && j.Err() != nil {
		return pendingSync{}
	}
	d.sync = true
	d.wakeUp()
	return pendingSync{d.next, needs == required, j}
}

// dirty is the part of the state that the journal does not hold yet. The store's mutex guards it.
//
// There is no queue: a key that changes twice before a commit is written once. Everything that is
// dirty at one moment becomes one commit, together with what the authors' records add up to at
// that moment. So the journal always holds the state of one moment.
type dirty struct {
	on      bool
	keys    map[Key]struct{}           // whose records in the journal differ from the state
	sync    bool                       // at least one of these changes must survive a power loss
	authors map[uint64]persistedAuthor // as the journal holds them
	meta    persistedMeta              // as the journal holds it
	index   uint64                     // the node's index at the moment of the latest commit
	running *commit                    // the latest that was handed to the journal
	next    *commit                    // the one that will hold these changes
	wake    chan struct{}              // one slot: somebody waits for the next commit
}

func newDirty() *dirty {
	return &dirty{running: newCommit(), next: newCommit(), wake: make(chan struct{}, 1)}
}

// track begins to note changes. The journal holds everything that was loaded.
func (d *dirty) track(l *loader) {
	d.on, d.keys = true, make(map[Key]struct{})
	d.authors, d.meta = l.authors, l.meta
}

// wakeUp makes Persist commit at once.
func (d *dirty) wakeUp() { fill(d.wake) }

// add notes that the records of a key have changed.
func (d *dirty) add(key Key, sync bool) {
	if d.on {
		d.keys[key] = struct{}{}
		d.sync = d.sync || sync
	}
}

// put notes that a node replaces another, nil for none. A heartbeat changes no record.
func (d *dirty) put(prev, node *Node) {
	switch {
	case prev == nil:
		d.add(node.Key, !node.HasLease())
	case prev.rec != node.rec:
		d.add(node.Key, !node.HasLease() || !prev.HasLease())
	}
}

// remove notes that a node is removed.
func (d *dirty) remove(n *Node) { d.add(n.Key, !n.HasLease()) }

// tombstone notes that the tombstone of a key has changed.
func (d *dirty) tombstone(key Key, to tombstone) {
	d.add(key, to.subtree != nil || to.entry != nil && to.entry.kind != kindExpire)
}

// collectBatch is how many keys are encoded while the mutex is held for the first time. Each further time takes twice as many: more may become
// dirty meanwhile than the last time took, and a commit has to have all.
const collectBatch = 512

// collect returns all dirty records, whether they must survive a power loss, and the commit that
// they make.
func (s *Store) collect() (changes []Change, sync bool, c *commit) {
	for batch := collectBatch; c == nil; batch *= 2 {
		s.mu.Lock()
		changes, sync, c = s.collectMore(changes, sync, batch)
		s.mu.Unlock()
	}
	return changes, sync, c
}

// collectMore adds some of the dirty records. The commit is nil unless these were the last.
func (s *state) collectMore(changes []Change, sync bool, batch int) ([]Change, bool, *commit) {
	d := s.dirty
	if !d.on {
		return nil, false, d.next // which has ended
	}
	left := batch
	for key := range d.keys {
		if left--; left < 0 {
			return changes, sync, nil
		}
		delete(d.keys, key)
		changes = append(changes, s.persistedKey(key))
	}
	changes = s.persistedAuthors(changes)
	sync = d.sync
	d.sync, d.running, d.next = false, d.next, newCommit()
	d.index = s.index.last
	return changes, sync, d.running
}

// persistedAuthors adds what has changed of the authors and of the store itself.
func (s *state) persistedAuthors(changes []Change) []Change {
	d := s.dirty
	for id, a := range s.authors {
		if m := a.persisted(); m != d.authors[id] {
			d.authors[id] = m
			changes = append(changes, m.change(id))
		}
	}
	for id := range d.authors {
		if s.authors[id] == nil {
			delete(d.authors, id)
			changes = append(changes, Change{Key: authorKey(id)})
		}
	}
	if m := s.persistedMeta(); m != d.meta || len(changes) > 0 {
		d.meta = m
		c := m.change()
		c.Value = s.appendPast(c.Value)
		changes = append(changes, c)
	}
	return changes
}
