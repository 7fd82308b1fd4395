package lbsync

import (
	"context"
	"errors"
	"maps"
	"slices"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/internal/routes"
)

// A RouteMap is a file of routes whose entries a running balancer takes without a reload.
type RouteMap = routes.Map

// RouteStatus is what a balancer does with the routes.
type RouteStatus = routes.Status

// addRouter gives a target that takes routes its router.
func (s *Syncer) addRouter(t *target, cfg *config.Config, o Options) {
	if s.follower.Routes == nil || t.conf.RouteMap == nil && t.conf.SetRoutes == nil {
		return
	}
	options := routes.Options{
		Routes: s.follower.Routes, Expected: s.expectedServices, Delays: o.Timing, Log: t.log,
		Observe: t.published.seen, Failing: t.conf.Failing,
		Report:     route.Report{Header: reports.Header{Name: s.name, Kind: t.conf.Driver.Kind(), Config: t.conf.Config}, Limits: cfg.Routes},
		TookEffect: o.servedChanged,
	}
	options.IsLoaded = t.isLoaded
	if t.conf.RouteMap != nil {
		t.router = routes.ForMap(options, t.conf.RouteMap, configfile.Options{StateDir: o.StateDir, Adopt: o.Adopt, Log: t.log})
	} else {
		t.inFile = routes.ForFile(options, routes.Target{
			File: t.file.File, Changed: t.poolChanged, Failure: func() string { return t.published.latestStatus().Error },
			SetRoutes: t.conf.SetRoutes, CheckRules: t.conf.CheckRouteRules, DirectServices: t.driver.DirectServices, NewTrial: t.newRouteTrial,
		})
		t.router = t.inFile.Router
	}
	t.router.SetServices(t.wanted.services, t.conf.Clashes)
	s.routers = append(s.routers, t.router)
}

// expectedServices implements [routes.Options].Expected.
func (s *Syncer) expectedServices() (names []string, unlisted bool) {
	configured := *s.configured.Load()
	directories, isComplete := s.follower.Directories()
	for _, name := range directories {
		if _, isService := configured[name]; !isService {
			names = append(names, name)
		}
	}
	return names, !isComplete
}

// noteSaved tells the router whether its balancer is new: no earlier run has saved a host, and requests without a route may go to one of
// lbsync's services. That is possible if lbsync.yaml names one, or if lbsync's file is the whole configuration.
func (t *target) noteSaved(saved map[string]configfile.SavedPool) {
	hasServed := slices.ContainsFunc(slices.Collect(maps.Values(saved)), func(p configfile.SavedPool) bool { return len(p.Hosts) > 0 })
	t.router.SetNew(!hasServed && (len(t.wanted.services) > 0 || !t.conf.NeededAtStart))
}

// avoid reports whether the driver renders the next file in a way that the balancer may accept. Then the goal is void.
func (t *target) avoid(refusal error) bool {
	if !t.driver.Avoid(refusal) {
		return false
	}
	t.goal.Text = nil
	return true
}

// newRouteTrial implements [routes.Target].NewTrial. After a check in place, it puts the last good file back.
func (t *target) newRouteTrial(ctx context.Context, pools []pool.Pool, at routes.Stage) func() error {
	t.wanted.refused.DropTrial()
	return func() error {
		text, err := t.conf.Driver.Render(pools)
		switch {
		case err != nil:
			return err
		case at == routes.AsCandidate:
			return t.file.Try(ctx, text)
		}
		t.file.Remember(text, pools)
		if _, err := t.file.install(ctx, text); err != nil {
			return err
		}
		t.balancer.FileReplaced()
		return errors.Join(t.conf.Driver.CheckInstalled(ctx), t.file.takeBack(t.file.Undo))
	}
}
