// Package follow follows services in the registry: it knows what the registry says of their hosts, and decides which pools follow from that.
//
// Every prefix is read by a mirror (mirror.go). Its readers are a Service, a wildcard, the drains, the Routes, the Settings and the
// Certificates.
package follow

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/config"
	"rollcall/lbsync/timing"
)

// Options are what a Follower needs besides its configuration.
type Options struct {
	// Source is the registry; nil means the configuration's endpoints.
	Source Source
	// Resolver looks up host names; nil means the system's.
	Resolver pool.Resolver
	// Dial connects to hosts for probes; nil means the network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Timing holds the delays; a zero field means its default.
	Timing timing.Delays
	// IndexTime returns when the registry made the change with an index. nil uses the time when the change arrives.
	IndexTime func(index uint64) time.Time
	// Balancers return the addresses on which each balancer listens. No entry can name one of them.
	Balancers []func() []string
	// Closed are further addresses that no entry can name. Empty ones are none.
	Closed []string
	// Discovery finds the directories of wildcards while the Follower runs.
	Discovery Discovery
	// Logger is nil to discard.
	Logger *slog.Logger

	prober    *prober
	listeners *listeners
	drains    *drains
	settings  *Settings // of the own registry, also for a second site
	isRemote  bool
	claims    *claims
	back      chan struct{}
	wildcards map[string]*wildcard // by prefix
	sites     map[string]*Options  // of the second sites, by name
}

func (o Options) withDefaults(cfg *config.Config) (Options, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Resolver == nil {
		o.Resolver = net.DefaultResolver
	}
	if o.IndexTime == nil {
		o.IndexTime = func(uint64) time.Time { return time.Now() }
	}
	if o.Source == nil {
		source, err := ConfiguredSource(cfg, o.Logger)
		if err != nil {
			return o, err
		}
		o.Source = source
	}
	o.Timing = o.Timing.WithDefaults()
	o.prober = newProber(o.Dial)
	o.listeners = newListeners(cfg, o)
	o.drains = newDrains(o, ledgerPath(cfg.SharedStateDir(), "registry-drains.json"))
	o.settings = newSettings(o, ledgerPath(cfg.SharedStateDir(), "registry-settings.json"))
	o.claims, o.back = newClaims(), make(chan struct{}, 1)
	o.wildcards, o.sites = map[string]*wildcard{}, map[string]*Options{}
	return o, nil
}

// ready returns nil when all is known that must come before the first host. A second site does not wait for the own registry.
func (o Options) ready(ctx context.Context) error {
	if err := o.drains.ready(ctx); err != nil || o.isRemote {
		return err
	}
	return o.settings.ready(ctx)
}

// A Follower follows the services of a configuration.
type Follower struct {
	// Services are sorted by name. Where [Follower.SetServices] may run at the same time, use [Follower.All].
	Services []*Service
	// Routes is nil if the configuration has none.
	Routes *Routes
	// Settings are the registry's settings of services.
	Settings *Settings
	// Certificates is nil unless this is a joined load balancer, or one with "https: true".
	Certificates *Certificates
	// Source is the registry.
	Source Source
	// Back has a signal when the registry answers after it did not. It may have been started again with an earlier state.
	Back <-chan struct{}

	options    Options
	discovered []*wildcard   // those of the Discovery, which run without services, too
	changed    chan struct{} // one slot: Services or starting have changed

	mu       sync.Mutex // guards starting and Services, which are replaced as a whole
	starting []*Service // new ones that run, and are not in Services yet
}

// New makes a Follower. It asks nothing yet.
func New(cfg *config.Config, o Options) (*Follower, error) {
	o, err := o.withDefaults(cfg)
	if err != nil {
		return nil, err
	}
	f := &Follower{Source: o.Source, Settings: o.settings, Back: o.back, options: o, changed: make(chan struct{}, 1)}
	f.Settings.wakeServices = f.wakeServices
	for _, prefix := range o.Discovery.Prefixes {
		w := o.wildcardOf(prefix)
		w.discover(&o.Discovery, f.wakeRoutes)
		f.discovered = append(f.discovered, w)
	}
	if f.Services, _, err = f.servicesOf(cfg, nil); err != nil {
		return nil, err
	}
	if len(cfg.Routes) > 0 {
		f.Routes = newRoutes(cfg.Routes, o, ledgerPath(cfg.SharedStateDir(), "registry-routes.json"))
	}
	f.Certificates = newCertificates(cfg, o, f.Routes)
	return f, nil
}

// All returns the present services, sorted by name. The caller must not change the slice.
func (f *Follower) All() []*Service {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.Services
}

// Service returns the service with a name; nil if there is none.
func (f *Follower) Service(name string) *Service {
	all := f.All()
	if i, found := slices.BinarySearchFunc(all, name, func(s *Service, name string) int { return strings.Compare(s.Name, name) }); found {
		return all[i]
	}
	return nil
}

// Directories returns the names below the prefixes of the Discovery, whether or not they are services yet. Until the registry has listed
// all prefixes, isComplete is false. Each listing is signalled to those who watch the Routes.
func (f *Follower) Directories() (names []string, isComplete bool) {
	isComplete = true
	for _, w := range f.discovered {
		below, isListed := w.directories()
		names = append(names, below...)
		isComplete = isComplete && isListed
	}
	return names, isComplete
}

// ledgers returns those of the own registry.
func (f *Follower) ledgers() []*ledger {
	all := []*ledger{f.options.drains.mirror.ledger, f.Settings.mirror.ledger}
	if f.Routes != nil {
		all = append(all, f.Routes.mirror.ledger)
	}
	if f.Certificates != nil {
		all = append(all, f.Certificates.mirror.ledger)
	}
	return slices.DeleteFunc(all, func(l *ledger) bool { return l == nil })
}

// Newer returns the changes that lbsync keeps although the registry lacks them.
func (f *Follower) Newer() (all []reports.Change) {
	for _, l := range f.ledgers() {
		all = append(all, l.newerChanges()...)
	}
	return all
}

// WatchNewer adds a signal with one slot for each change of [Follower.Newer]. Call it before the Follower runs.
func (f *Follower) WatchNewer(changed chan<- struct{}) {
	for _, l := range f.ledgers() {
		l.watchers = append(l.watchers, changed)
	}
}

func (f *Follower) wakeRoutes() {
	if f.Routes != nil {
		wake(f.Routes.watchers)
	}
}

// wakeServices has the services decide again whose settings have changed.
func (f *Follower) wakeServices(names []string) {
	for _, s := range f.running() {
		if slices.Contains(names, s.Name) {
			notify.Wake(s.dirty)
		}
	}
}

// running returns all services, with the new ones and the second sites.
func (f *Follower) running() []*Service {
	f.mu.Lock()
	defer f.mu.Unlock()
	services := slices.Concat(f.Services, f.starting)
	return append(services, remotes(services)...)
}

// Run keeps the pools up to date until ctx ends.
func (f *Follower) Run(ctx context.Context) {
	var running workers[task]
	defer running.stop()
	for ctx.Err() == nil {
		running.set(ctx, f.tasks(), task.run)
		select {
		case <-f.changed:
		case <-ctx.Done():
		}
	}
}

// A task is a part of a Follower with its own goroutine.
type task interface{ run(ctx context.Context) }

// tasks returns all that has to run now. What services share is there more than once.
func (f *Follower) tasks() (all []task) {
	all = append(all, f.Settings.mirror)
	if f.Routes != nil {
		all = append(all, f.Routes.mirror)
	}
	if f.Certificates != nil {
		all = append(all, f.Certificates.mirror, f.Certificates.routes.mirror)
	}
	for _, w := range f.discovered {
		all = append(all, w.mirror, f.options.drains.mirror)
	}
	for _, s := range f.running() {
		all = append(all, s, s.drains.mirror)
		if s.wildcard != nil {
			all = append(all, s.wildcard.mirror)
		} else {
			all = append(all, s.mirror)
		}
	}
	return all
}

// List lists every prefix once and decides the pools.
func (f *Follower) List(ctx context.Context) []error {
	f.listRemotes(ctx)
	var errs []error
	for _, svc := range f.All() {
		if err := svc.once(ctx); err != nil {
			errs = append(errs, err)
		}
	}
	if f.Routes != nil {
		errs = append(errs, f.Routes.mirror.once(ctx))
	}
	if f.Certificates != nil {
		f.Certificates.once(ctx)
	}
	return errs
}

// once lists the prefix and decides the pool.
func (s *Service) once(ctx context.Context) error {
	if err := s.mirror.once(ctx); err != nil {
		return err
	}
	s.drains.mirror.finishSearches(ctx)
	s.settings.mirror.finishSearches(ctx)
	s.decide(ctx, nil)
	return nil
}

// remotes returns the second sites of services.
func remotes(services []*Service) []*Service {
	var out []*Service
	for _, svc := range services {
		if svc.remote != nil {
			out = append(out, svc.remote)
		}
	}
	return out
}

// listRemotes lists the second sites once. What does not answer in time is left as it is.
func (f *Follower) listRemotes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
	defer cancel()
	var group sync.WaitGroup
	for _, remote := range remotes(f.All()) {
		group.Go(func() { _ = remote.once(ctx) }) // Its status shows a failure.
	}
	group.Wait()
}

// Succeed takes over what a previous Follower has learnt, as far as both have the same services.
func (f *Follower) Succeed(previous *Follower) {
	f.options.claims.succeed(previous.options.claims)
	f.options.drains.inherit(previous.options.drains)
	f.Settings.inherit(previous.Settings)
	if f.Routes != nil && previous.Routes != nil {
		f.Routes.inherit(previous.Routes)
	}
	if f.Certificates != nil && previous.Certificates != nil {
		f.Certificates.inherit(previous.Certificates)
	}
	for _, s := range f.All() {
		if before := previous.Service(s.Name); before != nil && before.conf.Prefix == s.conf.Prefix {
			s.succeed(before)
		}
	}
}

// succeed takes over what a previous service has learnt. The entries are read again, for the configuration may say something else of
// them now.
func (s *Service) succeed(previous *Service) {
	s.serviceState = previous.serviceState
	s.mirror.inherit(previous.mirror)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inPolicy = s.wantedSettings()
	s.guard.SetPolicy(s.withSettings(s.inPolicy).Policy())
	s.view.dirty = true
	if s.remote != nil && previous.remote != nil && s.remote.conf.Prefix == previous.remote.conf.Prefix {
		s.remote.drains.inherit(previous.remote.drains)
		s.remote.succeed(previous.remote)
	}
}
