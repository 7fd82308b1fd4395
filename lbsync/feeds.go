package lbsync

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"sync"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/feedsettings"
	"rollcall/lbsync/internal/publish"
	"rollcall/lbsync/internal/routes"
)

// feeds is what the feeds need besides the pools: the routes and settings for Traefik, and a memory of the pools that no target saves.
type feeds struct {
	router *routes.Router // nil without routes
	outlet *routes.FeedOutlet
	// reports is true if no target takes routes. Otherwise the targets speak for this lbsync.
	reports bool
	// isLazy is true beside a target. Then the router waits for Traefik, so that it costs nothing and confirms no wait where nobody uses it.
	isLazy bool
	saver  *poolSaver // nil if there is nothing to save
	// isShared is true if other machines may read the feeds.
	isShared bool

	settings *feedsettings.Settings
}

// newFeeds is called when the targets have their routers.
func (s *Syncer) newFeeds(cfg *config.Config, o Options) (f feeds) {
	f.settings = feedsettings.New(s.name, s.follower.Settings, cfg, len(s.targets) == 0)
	host, _, _ := net.SplitHostPort(cfg.Listen) // Without a port there are no feeds.
	f.isShared = host != "localhost" && !net.ParseIP(host).IsLoopback()
	if cfg.Listen == "" || len(s.targets) > 0 && s.follower.Routes == nil {
		return f
	}
	log, dir := o.Logger.With("balancer", reports.KindFeed), filepath.Join(s.stateDir, "feeds")
	if services := s.servicesWithoutTarget(); s.stateDir != "" && len(services)+len(o.Discovery.Prefixes) > 0 {
		f.saver = newPoolSaver(configfile.PoolsFile(filepath.Join(dir, "pools.json")), services, log)
	}
	if s.follower.Routes == nil {
		return f
	}
	options := routes.Options{
		Routes: s.follower.Routes, Expected: s.expectedServices, Delays: o.Timing, Log: log,
		Report: route.Report{Header: reports.Header{Name: s.name, Kind: reports.KindFeed}, Limits: cfg.Routes},
	}
	if f.reports, f.isLazy = len(s.routers) == 0, len(s.targets) > 0; !f.reports {
		options.Log = slog.New(slog.DiscardHandler) // Each line about a route would come twice.
	}
	path := ""
	if s.stateDir != "" {
		path = filepath.Join(dir, "routes")
	}
	f.outlet = routes.ForFeeds(options, path, log)
	f.outlet.SetServices(cfg.Services, s.follower.All())
	f.router = f.outlet.Router
	return f
}

func (s *Syncer) servicesWithoutTarget() []*follow.Service {
	taken := map[string]bool{}
	for _, t := range s.targets {
		for _, name := range t.published.latestStatus().Services {
			taken[name] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(s.follower.All()), func(svc *follow.Service) bool { return taken[svc.Name] })
}

// reachable returns the pools without this machine's hosts on loopback, if a reader might look for them on the loopback of another one.
func (f feeds) reachable(pools []pool.Pool) []pool.Pool {
	isOnLoopback := func(s pool.Server) bool { return s.Loopback.IsValid() }
	for i, p := range pools {
		if f.isShared && slices.ContainsFunc(p.Servers, isOnLoopback) {
			pools[i].Servers = slices.DeleteFunc(slices.Clone(p.Servers), isOnLoopback)
		}
	}
	return pools
}

// setServices may be called while the feeds run.
func (f feeds) setServices(cfg *config.Config, all, withoutTarget []*follow.Service) {
	f.outlet.SetServices(cfg.Services, all)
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
		_, _ = f.router.Start() // Its outlet locks nothing, and never fails.
	}
}

// run keeps the routes and the saved pools up to date until ctx ends. The reporter may be nil.
func (f feeds) run(ctx context.Context, reporter *publish.Reporter) {
	var group sync.WaitGroup
	defer group.Wait()
	if f.saver != nil {
		group.Go(func() { f.saver.run(ctx) })
	}
	group.Go(func() { f.settings.Run(ctx, reporter) })
	if f.router == nil || f.isLazy && !f.outlet.AwaitReader(ctx) {
		return
	}
	if !f.reports {
		f.router.Run(ctx, nil)
		return
	}
	f.settings.BeginReport() // A feed that reports only routes counts as that of an older lbsync.
	f.router.Run(ctx, reporter)
}

// TraefikSettings records a poll of Traefik, and returns the settings for its feed by service. They are known before the pools are.
func (s *Syncer) TraefikSettings() map[string]setting.Values { return s.feeds.settings.ForTraefik() }

// NoteEnvoy records a poll of Envoy, so that waits name the settings that its feed lacks.
func (s *Syncer) NoteEnvoy() { s.feeds.settings.NoteEnvoy() }

// Routes returns those for the feeds; none without routes or listen in the configuration. known is false until they have come from the
// registry or from an earlier run.
func (s *Syncer) Routes() (routes route.Table, known bool) { return s.feeds.outlet.Routes(true) }

// feedsAreLoading reports whether lbsync has only its feeds to offer, and these do not answer yet.
func (s *Syncer) feedsAreLoading() bool {
	if len(s.targets) > 0 {
		return false
	}
	_, hasPools := s.pools()
	_, hasRoutes := s.feeds.outlet.Routes(false)
	return !hasPools || !hasRoutes
}
