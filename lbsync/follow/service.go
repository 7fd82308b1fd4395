package follow

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/timing"
)

// A Service follows one prefix and decides its pool. Two goroutines work on it: follow, its own or its wildcard's, keeps the view
// of the registry up to date, reconcile makes the pool from the whole view. A lost, repeated or late event therefore
// does no harm. Events only add why a key has gone.
type Service struct {
	Name         string
	conf         config.Service
	source       Source
	timing       timing.Delays
	changeTime   func(index uint64) time.Time // when a change was made
	log          *slog.Logger
	prober       *prober
	listeners    *listeners
	avoided      *listenerSet // where the entries that were read last could not be
	drains       *drains
	drained      *drainSet // when the entries were read last
	marksEnd     time.Time // when the next of its marks among these ends; zero: none does
	machines     []string  // those whose marks were looked up then; guarded by mu
	wildcard     *wildcard // follows the prefix in its place; nil: none
	claims       *claims
	balancers    map[string]balancer // by the path of each target; guarded by mu
	startedAt    time.Time
	dirty        chan struct{}     // one slot: the view has changed
	asked        chan struct{}     // one slot: there is a new question, see [drain.Question]
	poolWatchers []chan<- struct{} // one-slot signals of the targets; guarded by mu
	back         chan<- struct{}   // see [Follower.Back]; nil for a second site
	remote       *Service          // the second site; nil: none
	*serviceState

	isPlaceholder bool
}

// A serviceState is what a service has learnt. The service of the next configuration takes it over.
type serviceState struct {
	names pool.Names // owned by the goroutine in reconcile

	mu               sync.Mutex // guards what follows; held for short work only
	view             *view
	index            uint64 // of the view
	historyFrom      uint64 // the index from which the next listing reads the history; 0: it reads none
	historyTries     int    // how often it was tried
	poolIndex        uint64 // of the view that the pool was made from
	listed           bool   // whether the registry has ever answered
	observed         bool   // whether the guard has seen a listing
	poolFromRegistry bool   // whether the pool is made from a listing
	usesSavedPool    bool   // whether there are servers of an earlier run
	savedPrefix      string // where that run has seen their entries; empty for unknown
	hadServers       bool   // whether the pool has ever had any
	guard            *guard.Guard
	decided          guard.Decision
	warned           string // the latest warning about held hosts
	pool             pool.Pool
	refs             Refs // of the pool's addresses

	// The ids of the questions from before the latest listing, of those and of the marks that the guard has seen, and of what the pool confirms.
	listedAfter, seenQuestions, seenMarks, confirms []string

	stamps       stamps
	rejected     []rejection
	rejectCounts map[pool.Reason]uint64
	duplicates   map[string]netip.AddrPort // see [reports.Report]; replaced as a whole
	contact      contact
	share        remoteShare
}

// contact says how the registry has answered requests about one prefix.
type contact struct {
	reachable bool
	last      time.Time
	failures  uint64
	shared    uint64 // those of the failures that another service of the wildcard counts
	warned    bool   // whether the log says that the registry is unreachable
}

// A rejection is a [pool.Rejection] and the time when it began.
type rejection struct {
	pool.Rejection
	since time.Time
}

func newService(name string, conf config.Service, o Options) *Service {
	s := &Service{
		Name: name, conf: conf, source: o.Source, timing: o.Timing, changeTime: o.IndexTime,
		log:    o.Logger.With("service", name),
		prober: o.prober, listeners: o.listeners, drains: o.drains, startedAt: time.Now(), back: o.back,
		dirty: make(chan struct{}, 1), asked: make(chan struct{}, 1), claims: o.claims, balancers: map[string]balancer{},
		serviceState: &serviceState{
			names: pool.NewNames(o.Resolver),
			view:  newView(), guard: guard.New(conf.Policy()),
			pool: pool.Pool{Name: name}, rejectCounts: map[pool.Reason]uint64{},
		},
	}
	parent, isDirectory := strings.CutSuffix(conf.Prefix, "/"+name)
	if isDirectory && conf.Pattern != "" {
		s.wildcard = o.wildcardOf(parent)
	}
	return s
}

func byName(a, b *Service) int { return strings.Compare(a.Name, b.Name) }

// run keeps the pool up to date until ctx ends.
func (s *Service) run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	if s.wildcard == nil {
		group.Go(func() { s.follow(ctx) })
	}
	s.reconcile(ctx)
}

// ask has the prefix listed again.
func (s *Service) ask() {
	Wake(s.asked)
	if s.wildcard != nil {
		s.wildcard.ask(s)
	}
}

// HasLiveHost reports whether a host is registered and in service, here or at the second site. Without one, the pool has only held hosts.
func (s *Service) HasLiveHost() bool {
	if s.remote != nil && s.remote.HasLiveHost() {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.decided.Alive > 0
}

// IsHTTP reports whether the service can be the target of a route.
func (s *Service) IsHTTP() bool { return s.conf.Mode != config.ModeTCP }

// follow keeps the view up to date until ctx ends.
func (s *Service) follow(ctx context.Context) { listAndWatch(ctx, s.timing, s) }

// list replaces the view by a listing, once it is known who is drained.
func (s *Service) list(ctx context.Context) error {
	select {
	case <-s.asked: // This listing answers it.
	default:
	}
	questions := s.drains.open(s.conf.Prefix)
	listing, err := s.source.List(ctx, s.conf.Prefix)
	if err == nil {
		err = s.drains.ready(ctx)
	}
	if err != nil {
		return err
	}
	s.useListing(ctx, listing, questions, 0)
	return nil
}

// useListing replaces the view by a listing that began after the questions. The registry's history tells why keys are missing. If it
// cannot be read, later listings retry. watched is how far the watch of a wildcard has come, or 0.
func (s *Service) useListing(ctx context.Context, listing Listing, questions []string, watched uint64) {
	s.mu.Lock()
	missing, after := s.view.missing(listing.Entries), cmp.Or(s.historyFrom, max(s.index, watched))
	s.mu.Unlock()
	var changes []Change
	read := true
	if len(missing) > 0 && after != 0 {
		changes, read = history(ctx, s.source, s.conf.Prefix, missing, after, listing.Index)
	}
	s.mu.Lock()
	s.view.replace(listing.Entries, changes)
	s.index, s.listedAfter = listing.Index, questions
	s.noteHistoryLocked(after, read)
	first := !s.listed
	s.listed = true
	s.noteContactLocked()
	s.mu.Unlock()
	if first {
		s.log.Debug("listed", "entries", len(listing.Entries), "index", listing.Index)
	}
	Wake(s.dirty)
}

// explainTries is how many listings read the same part of the history. They all happen within ten minutes.
const explainTries = 10

// noteHistoryLocked notes from which index the next listing reads the history. It notes none if everything is
// explained, or after too many tries.
func (s *Service) noteHistoryLocked(after uint64, read bool) {
	if s.historyTries++; read || len(s.view.unexplained) == 0 || s.historyTries >= explainTries {
		s.historyFrom, s.historyTries = 0, 0
		clear(s.view.unexplained)
		return
	}
	s.historyFrom = after
}

// changes applies changes until it is time to list again, or somebody asks. It sets relists to 0 if the watch has worked.
func (s *Service) changes(ctx context.Context, relists *int) error {
	period, cancel := context.WithTimeout(ctx, s.timing.NextListing())
	defer cancel()
	_, err := watchUntil(period, s.asked, func(wait context.Context) (bool, error) {
		c, err := s.source.Next(wait, s.conf.Prefix, s.currentIndex())
		return err == nil && s.apply(c), err
	}, relists)
	return err
}

// apply applies one change to the view. It returns whether the view is still valid; if not, a listing is needed.
func (s *Service) apply(c Change) (valid bool) {
	s.mu.Lock()
	s.noteContactLocked()
	if c.Index <= s.index { // Repeated or late: it may undo a later change.
		s.mu.Unlock()
		return false
	}
	changed, valid := s.view.apply(c)
	s.index = c.Index
	if changed && c.Kind == ChangeSet {
		s.stamps.add(s.changeTime(c.Index))
	}
	s.mu.Unlock()
	if changed {
		Wake(s.dirty)
	}
	return valid
}

func (s *Service) currentIndex() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.index
}

func (s *Service) noteContactLocked() {
	now := time.Now()
	if s.contact.warned {
		s.log.Info("registry reachable again")
	}
	if !s.contact.reachable && s.contact.failures > 0 && s.back != nil {
		Wake(s.back)
	}
	s.contact.reachable, s.contact.last, s.contact.warned = true, now, false
	s.guard.Contact(now, true)
}

// noteFailure records that the registry did not answer. The pool stays.
func (s *Service) noteFailure(err error) { s.recordFailure(err, false) }

// recordFailure is noteFailure. A shared failure is logged and counted by another service.
func (s *Service) recordFailure(err error, shared bool) {
	s.mu.Lock()
	was := s.contact.reachable || s.contact.failures == 0
	s.contact.reachable = false
	s.contact.failures++
	if shared {
		s.contact.shared++
	}
	s.guard.Contact(time.Now(), false)
	warn := !shared && !s.contact.warned && !s.mayBeStartingLocked()
	s.contact.warned = s.contact.warned || warn
	watchers := s.poolWatchers
	s.mu.Unlock()
	switch {
	case warn:
		s.log.Warn("registry unreachable; keeping the current pool", "error", err)
	case was && !shared:
		s.log.Info("waiting for the registry", "error", err)
	}
	if was {
		wake(watchers) // From now on a saved pool is used.
	}
}

// mayBeStartingLocked tells whether the registry may have been started together with lbsync. Then its silence is nothing to warn of.
func (s *Service) mayBeStartingLocked() bool {
	return s.contact.last.IsZero() && time.Since(s.startedAt) < s.timing.StartWait
}

// UseSaved takes over the pools of an earlier run, by the names of their services.
func (s *Service) UseSaved(saved map[string]configfile.SavedPool) {
	if s.remote != nil {
		s.remote.useSavedPool(saved[s.Name+savedRemote])
	}
	s.useSavedPool(saved[s.Name])
}

// useSavedPool sets the pool of an earlier run if the registry has not answered yet. The pool's entries become the
// view, so that the first listing and the history tell which keys have gone since then, and why.
func (s *Service) useSavedPool(saved configfile.SavedPool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listed || s.usesSavedPool || len(saved.Hosts) == 0 {
		return
	}
	s.usesSavedPool, s.index = true, saved.Index
	s.savedPrefix = saved.Prefix
	for _, c := range saved.Hosts {
		s.view.entries.Set(c.Key, "")
	}
	now := time.Now()
	s.guard.Remember(now, saved.Hosts)
	s.decideLocked(now)
}

// Watch has changes of the pool signalled to a channel with one slot. It may be called at any time, also again with the same channel.
func (s *Service) Watch(signal chan<- struct{}) {
	if s.remote != nil {
		s.remote.Watch(signal)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.poolWatchers, signal) {
		s.poolWatchers = append(s.poolWatchers, signal)
	}
}

// Prefix is the directory of the registry that the service follows.
func (s *Service) Prefix() string { return s.conf.Prefix }

// wake signals to all channels.
func wake(signals []chan<- struct{}) {
	for _, c := range signals {
		Wake(c)
	}
}

// Wake sends a signal to a channel with one slot, if that has none already.
func Wake(signal chan<- struct{}) {
	select {
	case signal <- struct{}{}:
	default:
	}
}
