// Package follow follows services in the registry: it knows what the registry says of their hosts, and decides which pools follow from that.
package follow

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/lbsync/config"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/timing"
)

// Options are what a Follower needs besides its configuration.
type Options struct {
	// Source is the registry; nil means the configuration's endpoints.
	Source Source
	// Resolver looks up host names; nil means the system's.
	Resolver pool.Resolver
	// Timing holds the delays; a zero field means its default.
	Timing timing.Delays
	// IndexTime returns when the registry made the change with an index. nil uses the time when the change arrives.
	IndexTime func(index uint64) time.Time
	// Balancers return the addresses on which each balancer listens. No entry can name one of them.
	Balancers []func() []string
	// Closed are further addresses that no entry can name. Empty ones are none.
	Closed []string
	// Logger is nil to discard.
	Logger *slog.Logger

	prober    *prober
	listeners *listeners
	drains    *drains
	claims    *claims
	back      chan struct{}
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
	o.prober, o.listeners, o.drains = newProber(nil), newListeners(cfg, o), newDrains(o)
	o.claims, o.back = newClaims(), make(chan struct{}, 1)
	return o, nil
}

// A Follower follows the services of a configuration.
type Follower struct {
	// Services are sorted by name.
	Services []*Service
	// Routes is nil if the configuration has none.
	Routes *Routes
	// Source is the registry.
	Source Source
	// Back has a signal when the registry answers after it did not. It may have been started again with an earlier state.
	Back <-chan struct{}

	claims *claims
}

// New makes a Follower. It asks nothing yet.
func New(cfg *config.Config, o Options) (*Follower, error) {
	o, err := o.withDefaults(cfg)
	if err != nil {
		return nil, err
	}
	f := &Follower{Source: o.Source, Back: o.back, claims: o.claims}
	for _, name := range slices.Sorted(maps.Keys(cfg.Services)) {
		s, err := newServiceWithRemote(name, cfg, o)
		if err != nil {
			return nil, err
		}
		f.Services = append(f.Services, s)
	}
	if len(cfg.Routes) > 0 {
		f.Routes = newRoutes(cfg.Routes, o)
	}
	return f, nil
}

// Service returns the service with a name; nil if there is none.
func (f *Follower) Service(name string) *Service {
	if i, found := slices.BinarySearchFunc(f.Services, name, func(s *Service, name string) int { return strings.Compare(s.Name, name) }); found {
		return f.Services[i]
	}
	return nil
}

// Run keeps the pools up to date until ctx ends.
func (f *Follower) Run(ctx context.Context) {
	var group sync.WaitGroup
	if f.Routes != nil {
		group.Go(func() { f.Routes.follow(ctx) })
	}
	followed := map[*drains]bool{}
	for _, s := range slices.Concat(f.Services, f.remotes()) {
		if !followed[s.drains] {
			followed[s.drains] = true
			group.Go(func() { s.drains.follow(ctx) })
		}
		group.Go(func() { s.follow(ctx) })
		group.Go(func() { s.reconcile(ctx) })
	}
	group.Wait()
}

// List lists every prefix once and decides the pools.
func (f *Follower) List(ctx context.Context) []error {
	f.listRemotes(ctx)
	var errs []error
	for _, svc := range f.Services {
		if err := svc.list(ctx); err != nil {
			svc.noteFailure(err)
			errs = append(errs, err)
			continue
		}
		svc.decide(ctx, nil)
	}
	if f.Routes != nil {
		errs = append(errs, f.Routes.list(ctx))
	}
	return errs
}

// remotes returns the second sites of all services.
func (f *Follower) remotes() []*Service {
	var out []*Service
	for _, svc := range f.Services {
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
	for _, remote := range f.remotes() {
		group.Go(func() {
			if err := remote.list(ctx); err != nil {
				remote.noteFailure(err)
				return
			}
			remote.decide(ctx, nil)
		})
	}
	group.Wait()
}

// Succeed takes over what a previous Follower has learnt, as far as both have the same services.
func (f *Follower) Succeed(previous *Follower) {
	f.claims.succeed(previous.claims)
	if f.Routes != nil && previous.Routes != nil {
		f.Routes.succeed(previous.Routes)
	}
	for _, s := range f.Services {
		if before := previous.Service(s.Name); before != nil && before.conf.Prefix == s.conf.Prefix {
			s.succeed(before)
		}
	}
}

// succeed takes over what a previous service has learnt. The entries are read again, for the configuration may say something else of
// them now.
func (s *Service) succeed(previous *Service) {
	s.serviceState = previous.serviceState
	s.drains.succeed(previous.drains)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.guard.SetPolicy(s.conf.Policy())
	s.view.dirty = true
	if s.remote != nil && previous.remote != nil && s.remote.conf.Prefix == previous.remote.conf.Prefix {
		s.remote.succeed(previous.remote)
	}
}
