package registry

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Defaults of [Options].
const (
	DefaultHistory      = 64 << 10
	DefaultHistoryBytes = 64 << 20
	DefaultWatchQueue   = 4 << 10
	DefaultRetention    = 24 * time.Hour
)

// Options configure a [Store]. The zero value is ready to use.
type Options struct {
	// Tag marks this node's indexes, 1 to [MaxTag]; 0 means 1. The tag of AfterIndex wins.
	Tag uint64
	// AfterIndex is the last index that a former run of this node may have given
	// out, 0 if none. All indexes of this run are larger.
	AfterIndex uint64
	// History is how many events are kept for watches that resume, in all;
	// 0 means [DefaultHistory].
	History int
	// HistoryBytes bounds the memory of these events, keys and values included;
	// 0 means [DefaultHistoryBytes]. An event counts some 256 bytes beside them.
	HistoryBytes int
	// WatchQueue is how many unread events a watch may have before it loses its
	// place; 0 means [DefaultWatchQueue]. An unread event takes 8 bytes a watch.
	WatchQueue int
	// Author identifies this run of the node among those that replicate, see [NewAuthor];
	// 0 means a new one.
	Author uint64
	// Retention is how long tombstones are kept, so that a node that was away does not
	// bring back what was removed; 0 means [DefaultRetention].
	Retention time.Duration
	// ExpectsPeers keeps tombstones before the first peer has appeared. That peer may have the entries that they remove.
	ExpectsPeers bool
	// ClockSkew returns by how much this machine's clock is wrong, for tests; nil means 0.
	ClockSkew func() time.Duration
	// IsOverloaded reports whether heartbeats may be waiting for this node. Leases run slower meanwhile. It must be quick; nil means never.
	IsOverloaded func() bool
	// Limits bound what clients may make the node hold; the zero value sets no limit.
	Limits Limits
	// Essential are the directories that a full store still takes writes in: they may exceed
	// Entries, Bytes and Removals by a quarter, and by at least 1,000 keys or 1 MiB.
	Essential []Key
	// Log is told about invalid records from other nodes; nil discards that.
	Log *slog.Logger
	// RenewalEvents makes each heartbeat an event with a place in the history, as in
	// etcd. Every heartbeat then wakes all watches of its key.
	RenewalEvents bool
}

// Store holds the state of one node. All methods may be called concurrently.
type Store struct {
	watchQueue int           // unread events a watch may have
	wake       chan struct{} // one slot: a lease ends before nextWake
	snapshotMu sync.Mutex    // held while a snapshot is made; taken before mu
	changes    chan struct{} // one slot: peers may lack something
	journal    Journal       // nil until Attach

	// mu guards the fields below. It is held for one operation on memory. Nothing waits under it
	// except for Watch.mu, which is held just as briefly. Who may have changed something ends with
	// unlock.
	mu sync.RWMutex
	state
	hub       hub
	nextWake  time.Time     // when Run wakes up next; zero before it has started, or when no lease is left
	reset     *resetSession // nil unless this node's copy is being replaced
	lastReset uint64        // token of the latest replacement that ended
	lastPrune time.Time     // when old authors were last removed
}

// New returns an empty store. Leases end by themselves only while [Store.Run] runs; without it
// they end at the next operation.
func New(o Options) *Store {
	if o.Tag == 0 || o.Tag > MaxTag {
		o.Tag = 1
	}
	if o.History <= 0 {
		o.History = DefaultHistory
	}
	if o.HistoryBytes <= 0 {
		o.HistoryBytes = DefaultHistoryBytes
	}
	if o.WatchQueue <= 0 {
		o.WatchQueue = DefaultWatchQueue
	}
	if o.Author == 0 {
		o.Author = NewAuthor(time.Now())
	}
	if o.Retention <= 0 {
		o.Retention = DefaultRetention
	}
	if o.ClockSkew == nil {
		o.ClockSkew = func() time.Duration { return 0 }
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	s := &Store{
		watchQueue: o.WatchQueue,
		wake:       make(chan struct{}, 1),
		changes:    make(chan struct{}, 1),
		state:      newState(o),
	}
	return s
}

// lock begins an operation that may change the state, at a time when all leases that have run out have
// ended. It releases the mutex between batches of them.
func (s *Store) lock() (now time.Time) {
	for {
		s.mu.Lock()
		now = time.Now()
		if !s.leases.isDue(now) {
			return now
		}
		s.expire(now)
		s.unlock()
	}
}

// update does an operation that may change the state.
func (s *Store) update(do func(now time.Time)) {
	now := s.lock()
	defer s.unlock()
	do(now)
}

// unlock ends an operation that may have changed the state. It tells watches and peers, and wakes Run if
// a lease ends before Run would wake up.
func (s *Store) unlock() {
	defer s.mu.Unlock()
	for i, e := range s.events {
		s.hub.notify(e)
		s.events[i] = nil
	}
	s.events = s.events[:0]
	if s.history.evicted > s.history.maxBytes/unreadShare {
		s.history.evicted = 0
		s.hub.dropLate(&s.history)
	}
	if s.news && s.hadPeers {
		fill(s.changes)
	}
	s.news = false
	if next, ok := s.leases.next(); ok && (s.nextWake.IsZero() || next.Before(s.nextWake)) {
		s.nextWake = next
		fill(s.wake)
	}
}

// fill fills a channel with one slot.
func fill(slot chan struct{}) {
	select {
	case slot <- struct{}{}:
	default:
	}
}

// Index returns the node's current index: that of its latest write.
func (s *Store) Index() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.index.last
}

// GetOptions say what a read of a directory shows.
type GetOptions struct {
	// Recursive shows all levels below, not only the first.
	Recursive bool
	// Uncounted leaves the read out of the statistics: no client has asked for it.
	Uncounted bool
	// Prefix shows only the entries whose names begin with it, at a cost that does not depend on the others.
	Prefix string
}

// Result is the answer to a read.
type Result struct {
	Listing
	Index uint64 // the node's index at the time of the read

	// Rendering keeps the encoded listing of a directory until it changes. It is
	// nil for files, which are cheaper to encode than to keep, and with a prefix.
	Rendering *Rendering
}

// Get reads a key. Entries are sorted by name. It fails with an [*Error] of
// [CodeKeyNotFound] or [CodeNotDir].
func (s *Store) Get(key Key, o GetOptions) (Result, error) {
	s.expireDue(time.Now())
	r, err := s.read(key, o)
	if !o.Uncounted {
		s.stats.count(Get, err == nil)
	}
	if err != nil {
		return Result{}, err
	}
	return r, nil
}

// read is Get without ending leases that are due and without counting.
func (s *Store) read(key Key, o GetOptions) (Result, *Error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	at, err := s.tree.find(key)
	if err != nil {
		err.Index = s.index.last
		return Result{}, err
	}
	r := Result{Node: at.node, Index: s.index.last}
	if !at.node.IsDir() {
		return r, nil
	}
	what := oneLevel
	if o.Recursive {
		what = allLevels
	}
	if o.Prefix != "" {
		r.Entries = at.node.listWithPrefix(o.Prefix, what)
		return r, nil
	}
	snap := s.tree.list(at.node, what)
	r.Listing = snap.listing
	r.Rendering = &snap.rendering
	return r, nil
}

// expiryBatch bounds how many leases end while the mutex is held once.
const expiryBatch = 256

// Run ends leases when they run out and does the periodic upkeep, until the context ends.
func (s *Store) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	upkeep := time.NewTicker(upkeepInterval)
	defer upkeep.Stop()
	s.update(func(now time.Time) { s.lastTick = now })
	defer s.update(func(time.Time) { s.lastTick = time.Time{} })
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-s.wake:
		case <-upkeep.C:
			s.upkeep()
			continue
		}
		s.update(func(now time.Time) {
			s.leases.skipRenewed()
			next, ok := s.leases.next()
			if s.nextWake = next; ok {
				timer.Reset(next.Sub(now))
			} else {
				timer.Stop()
			}
		})
	}
}
