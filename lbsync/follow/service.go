package follow

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/settings"
	"rollcall/lbsync/timing"
)

// A Service follows one prefix and decides its pool. Its mirror keeps the view of the registry up to date, and run makes the pool
// from the whole view. A lost, repeated or late event therefore does no harm. Events only add why a key has gone.
type Service struct {
	Name         string
	conf         config.Service
	mirror       *mirror
	timing       timing.Delays
	changeTime   func(index uint64) time.Time // when a change was made
	log          *slog.Logger
	prober       *prober
	listeners    *listeners
	avoided      *listenerSet // where the entries that were read last could not be
	settings     *Settings
	inPolicy     setting.Values // the settings that the guard has; guarded by mu
	drains       *drains
	drained      *drainSet // when the entries were read last
	marksEnd     time.Time // when the next of its marks among these ends; zero: none does
	machines     []string  // those whose marks were looked up then; guarded by mu
	wildcard     *wildcard // has the mirror as a part of its own; nil: none
	claims       *claims
	balancers    map[string]balancer // by the path of each target; guarded by mu
	startedAt    time.Time
	dirty        chan struct{}     // one slot: the view has changed
	poolWatchers []chan<- struct{} // one-slot signals of the targets; guarded by mu
	back         chan<- struct{}   // see [Follower.Back]; nil for a second site
	remote       *Service          // the second site; nil: none
	*serviceState

	isPlaceholder bool
	agentDir      string // has the files of this machine's agent; empty for a second site
}

// A serviceState is what a service has learnt. The service of the next configuration takes it over.
type serviceState struct {
	names pool.Names // owned by the goroutine in reconcile

	mu               sync.Mutex // guards what follows; held for short work only
	view             *view
	index            uint64 // of the view, see [update]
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
		Name: name, conf: conf, timing: o.Timing, changeTime: o.IndexTime, settings: o.settings,
		log:    o.Logger.With("service", name),
		prober: o.prober, listeners: o.listeners, drains: o.drains, startedAt: time.Now(), back: o.back,
		dirty: make(chan struct{}, 1), claims: o.claims, balancers: map[string]balancer{},
		serviceState: &serviceState{
			names: pool.NewNames(o.Resolver),
			view:  newView(), guard: guard.New(conf.Policy()),
			pool: pool.Pool{Name: name}, rejectCounts: map[pool.Reason]uint64{},
		},
	}
	s.mirror = o.newMirror(conf.Prefix, s)
	s.mirror.needsCause = func(string) bool { return true }
	s.mirror.questions = func() []string { return s.drains.open(conf.Prefix) }
	s.mirror.ready = o.ready
	parent, isDirectory := strings.CutSuffix(conf.Prefix, "/"+name)
	if isDirectory && conf.Pattern != "" {
		s.wildcard = o.wildcardOf(parent)
		s.mirror.partOf = s.wildcard.mirror.parts
	}
	return s
}

// withSettings returns the service's configuration with the registry's settings.
func (s *Service) withSettings(wanted setting.Values) config.Service {
	return settings.Apply(s.Name, s.conf, settings.Resolve(s.Name, s.conf, wanted).Followed())
}

func (s *Service) wantedSettings() setting.Values { return s.settings.Snapshot().Values[s.Name] }

// balancing says how to talk to the hosts.
func (s *Service) balancing() config.Balancing { return s.withSettings(s.wantedSettings()).Balancing }

func (s *Service) updatePolicyLocked() {
	wanted := s.wantedSettings()
	if !maps.Equal(wanted, s.inPolicy) {
		s.inPolicy = wanted
		s.guard.SetPolicy(s.withSettings(wanted).Policy())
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

func (s *Service) update(_ context.Context, u update) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view.apply(u)
	s.index = u.index
	hasNewAnswers := !slices.Equal(s.listedAfter, u.answered)
	s.listedAfter = u.answered
	switch {
	case u.isListing:
		if !s.listed {
			s.log.Debug("listed", "entries", u.entries.len(), "index", u.index)
		}
		s.listed = true
		s.noteContactLocked()
	case u.change != nil:
		if len(u.set) > 0 {
			s.stamps.add(s.changeTime(u.change.Index))
		}
		s.noteContactLocked()
	}
	if u.isListing || hasNewAnswers || s.view.dirty {
		notify.Wake(s.dirty)
	}
}

func (s *Service) noteContactLocked() {
	now := time.Now()
	if s.contact.warned {
		s.log.Info("registry reachable again")
	}
	if !s.contact.reachable && s.contact.failures > 0 && s.back != nil {
		notify.Wake(s.back)
	}
	s.contact.reachable, s.contact.last, s.contact.warned = true, now, false
	s.guard.Contact(now, true)
}

// fail records that the registry did not answer. The pool stays.
func (s *Service) fail(err error) {
	_, shared := errors.AsType[sharedError](err)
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

// useSavedPool sets the pool of an earlier run if the registry has not answered yet.
func (s *Service) useSavedPool(saved configfile.SavedPool) {
	s.mu.Lock()
	if s.listed || s.usesSavedPool || len(saved.Hosts) == 0 {
		s.mu.Unlock()
		return
	}
	s.usesSavedPool = true
	s.index = saved.Index
	s.savedPrefix = saved.Prefix
	now := time.Now()
	s.guard.Remember(now, saved.Hosts)
	s.decideLocked(now)
	s.mu.Unlock()

	entries := make([]pool.Entry, len(saved.Hosts))
	for i, host := range saved.Hosts {
		entries[i].Key = host.Key
	}
	s.mirror.remember(entries, saved.Index)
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
