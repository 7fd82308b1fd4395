package lbsync

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"rollcall/internal/fleet/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/reports"
)

// feeds is what the feeds need besides the pools: the routes for Traefik, and a memory of the pools that no target saves. The zero value
// does nothing.
type feeds struct {
	router *router // nil without routes
	outlet *feedOutlet
	// reports is true if no target takes routes. Otherwise the targets speak for this lbsync.
	reports bool
	// isRead has one slot: Traefik's feed has a reader. Beside a target the router waits for that, so that it costs nothing and confirms
	// no wait where nobody uses it.
	isRead chan struct{}
	saver  *poolSaver // nil if there is nothing to save
}

// newFeeds is called when the targets have their routers.
func (s *Syncer) newFeeds(cfg *config.Config, o Options) (f feeds) {
	if cfg.Listen == "" || len(s.targets) > 0 && s.follower.Routes == nil {
		return f
	}
	log, dir := o.Logger.With("balancer", route.KindFeed), filepath.Join(o.StateDir, "feeds")
	if services := s.servicesWithoutTarget(); o.StateDir != "" && len(services)+len(o.Discovery.Prefixes) > 0 {
		f.saver = newPoolSaver(configfile.PoolsFile(filepath.Join(dir, "pools.json")), services, log)
	}
	if s.follower.Routes == nil {
		return f
	}
	f.outlet, f.reports = &feedOutlet{log: log}, len(s.routers) == 0
	f.outlet.setServices(cfg.Services)
	if f.isRead = make(chan struct{}, 1); len(s.targets) == 0 {
		follow.Wake(f.isRead)
	}
	if o.StateDir != "" {
		f.outlet.path = filepath.Join(dir, "routes")
	}
	if !f.reports {
		log = slog.New(slog.DiscardHandler) // Each line about a route would come twice.
	}
	f.router = s.newRouter(route.Report{Name: s.name, Kind: route.KindFeed, Limits: cfg.Routes}, o.Timing, log)
	f.router.setServices(s.follower.All(), nil)
	f.router.outlet = f.outlet
	return f
}

func (s *Syncer) servicesWithoutTarget() []*follow.Service {
	taken := map[string]bool{}
	for _, t := range s.targets {
		status := t.published.latestStatus()
		for _, name := range status.Services {
			taken[name] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(s.follower.All()), func(svc *follow.Service) bool { return taken[svc.Name] })
}

// setServices may be called while the feeds run.
func (f feeds) setServices(cfg *config.Config, all, withoutTarget []*follow.Service) {
	f.outlet.setServices(cfg.Services)
	f.router.setServices(all, nil)
	if f.saver != nil {
		f.saver.setServices(withoutTarget)
	}
}

// start takes over what an earlier run has saved. Call it before the follower runs.
func (f feeds) start() {
	if f.saver != nil {
		f.saver.load()
	}
	if f.router != nil {
		_, _ = f.router.start() // Its outlet locks nothing, and never fails.
	}
}

// run keeps the routes and the saved pools up to date until ctx ends. The reporter may be nil.
func (f feeds) run(ctx context.Context, reporter *reports.Reporter) {
	var group sync.WaitGroup
	defer group.Wait()
	if f.saver != nil {
		group.Go(func() { f.saver.run(ctx) })
	}
	if f.router == nil {
		return
	}
	if !f.outlet.known.Load() { // Else it had a reader before.
		select {
		case <-f.isRead:
		case <-ctx.Done():
			return
		}
	}
	group.Go(func() { f.router.run(ctx) })
	if f.reports && reporter != nil {
		group.Go(func() { reportRoutes(ctx, f.router, reporter) })
	}
}

func (f feeds) succeed(previous feeds) {
	if f.router != nil && previous.router != nil {
		f.router.succeed(previous.router)
		f.outlet.known.Store(previous.outlet.known.Load())
		f.outlet.readers.first.Store(previous.outlet.readers.first.Load())
		f.outlet.readers.traefik.Store(previous.outlet.readers.traefik.Load())
	}
}

// Routes returns those for the feeds; none without routes or listen in the configuration. known is false until they have come from the
// registry or from an earlier run.
func (s *Syncer) Routes() (routes route.Table, known bool) {
	if s.feeds.outlet != nil {
		s.feeds.outlet.readers.traefik.Store(true)
	}
	return s.feedRoutes()
}

// noteReader records a request for some feed.
func (f feeds) noteReader() {
	if f.outlet != nil {
		f.outlet.readers.first.CompareAndSwap(nil, new(time.Now()))
	}
}

func (s *Syncer) feedRoutes() (routes route.Table, known bool) {
	if s.feeds.router == nil {
		return nil, true
	}
	if known = s.feeds.outlet.known.Load(); !known {
		follow.Wake(s.feeds.isRead)
		return nil, false
	}
	if plan := s.feeds.router.plan.Load(); plan != nil {
		return plan.table, true
	}
	return nil, false
}

// feedsAreLoading reports whether lbsync has only its feeds to offer, and these do not answer yet.
func (s *Syncer) feedsAreLoading() bool {
	if len(s.targets) > 0 {
		return false
	}
	_, hasPools := s.pools()
	_, hasRoutes := s.feedRoutes()
	return !hasPools || !hasRoutes
}
