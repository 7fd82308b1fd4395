package registry

import (
	"log/slog"
	"time"
)

// state is what a node holds of the cluster: entries, tombstones and versions, with the leases that run
// here. It has no lock, goroutine, disk or network. [Store] guards it, and tells watches, peers and the
// journal what has changed.
//
// Clients and peers change entries in three ways: apply brings in a record, of a write here or of a peer;
// renew handles a heartbeat, which changes no record while the owner of the lease lives; expire ends leases.
type state struct {
	renewalEvents bool
	limits        Limits
	essential     []Key
	retention     time.Duration
	age           journalAge
	isOverloaded  func() bool // may be nil
	log           *slog.Logger
	stats         *counters

	tree       tree
	tombstones tombstones
	leases     leases
	index      indexes
	clock      clock
	self       *author // this run of this node
	authors    map[uint64]*author
	hadPeers   bool      // whether there ever was another node, or one was expected
	unclean    bool      // a replacement of the copy has begun and not ended
	lastTick   time.Time // when Run last showed that it is awake; zero while it does not run
	lastUpkeep time.Time
	pending    map[Key]*pendingHeartbeat
	disputed   []disputedExpiry // expiries that an owner may object to, the earliest first

	// What the current operation has changed, beside what dirty notes for the journal.
	events []*Event // for watches, in the order of their indexes
	news   bool     // peers may lack something
	dirty  *dirty

	history history     // of events, for watches that resume
	gaps    [][2]uint64 // see past.Gaps
	start   uint64      // the index the run began with
	isFirst bool        // the node remembers no run before
	synced  time.Time   // when this run first had what its peers have
}

func newState(o Options) state {
	d := newDirty()
	s := state{
		renewalEvents: o.RenewalEvents,
		limits:        o.Limits,
		essential:     o.Essential,
		retention:     o.Retention,
		isOverloaded:  o.IsOverloaded,
		log:           o.Log,
		stats:         new(counters),
		tree:          newTree(d),
		tombstones:    tombstones{dirty: d},
		dirty:         d,
		leases:        leases{epoch: time.Now(), clients: map[ClientID]*client{}},
		index:         newIndexes(o.Tag, o.AfterIndex, time.Now()),
		clock:         clock{skew: o.ClockSkew},
		self:          &author{id: o.Author, alive: true},
		hadPeers:      o.ExpectsPeers,
		pending:       make(map[Key]*pendingHeartbeat),
	}
	s.authors = map[uint64]*author{o.Author: s.self}
	s.start, s.isFirst = s.index.last, o.AfterIndex == 0
	s.history = newHistory(o.History, o.HistoryBytes, s.start-1)
	return s
}

// publish notes an event for watches.
func (s *state) publish(e *Event) {
	s.history.add(e)
	s.events = append(s.events, e)
}

// notifyPeers notes that peers may lack something.
func (s *state) notifyPeers() { s.news = true }
