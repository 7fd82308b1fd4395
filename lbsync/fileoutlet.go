package lbsync

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"rollcall/internal/route"
	"rollcall/lbsync/follow"
)

// A fileOutlet has the target render the routes into its own file, so that they are checked, loaded and verified with the pools.
type fileOutlet struct {
	target  *target
	offered *routePlan
	// loaded is what the balancer was last seen to run; nil while another file may be on its way.
	loaded atomic.Pointer[loadedRoutes]

	// Only the target's goroutine uses what follows.
	changed   map[route.Name]bool // since the latest confirmation
	unsettled []unsettledChange
	wasSeen   bool // whether there was a confirmation
}

// loadedRoutes are a plan that a balancer has loaded, with the outcome.
type loadedRoutes struct {
	plan *routePlan
	outcome
}

// An unsettledChange has old workers that may still take requests with the routes from before it.
type unsettledChange struct {
	names   map[route.Name]bool // nil for all: the workers are older than this lbsync
	workers []int
}

func (o *fileOutlet) checkOwner() error { return nil }

func (o *fileOutlet) start() (route.Table, func(), error) {
	return route.ReadComments(o.target.file.Text()), func() {}, nil
}

func (o *fileOutlet) backends(context.Context) map[string]bool { return nil }

func (o *fileOutlet) apply(_ context.Context, plan *routePlan) outcome {
	if plan != o.offered {
		o.offered = plan
		follow.Wake(o.target.poolChanged)
	}
	if loaded := o.loaded.Load(); loaded != nil && loaded.plan == plan {
		return loaded.outcome
	}
	if _, status := o.target.published.snapshotView(); status.Error != "" {
		return outcome{err: errors.New(status.Error)}
	}
	return outcome{}
}

// succeed takes over which old workers have which earlier routes.
func (o *fileOutlet) succeed(previous *fileOutlet) {
	o.changed, o.unsettled, o.wasSeen = previous.changed, previous.unsettled, previous.wasSeen
}

// settle takes the latest observation of the balancer, and returns for which names an old worker may still use another route.
func (o *fileOutlet) settle(seen SyncResult) (isBehind func(route.Name) bool) {
	if seen.OldTraffic == nil && !seen.Stopped || seen.IncompleteReason != "" && seen.OldWorkers == 0 { // Its processes are not visible.
		return func(route.Name) bool { return true }
	}
	var workers []int
	if !seen.Stopped {
		workers = seen.OldTraffic.TakeRequests
	}
	switch {
	case !o.wasSeen:
		o.unsettled = []unsettledChange{{nil, workers}}
	case len(o.changed) > 0:
		o.unsettled = append(o.unsettled, unsettledChange{o.changed, workers})
	}
	unsettled := slices.DeleteFunc(slices.Clone(o.unsettled), func(c unsettledChange) bool {
		return !slices.ContainsFunc(c.workers, func(pid int) bool { return slices.Contains(workers, pid) })
	})
	o.changed, o.unsettled, o.wasSeen = map[route.Name]bool{}, slices.Clip(unsettled), true
	return func(name route.Name) bool {
		return slices.ContainsFunc(unsettled, func(c unsettledChange) bool { return c.names == nil || c.names[name] })
	}
}

// takeRoutes gives the driver the routes for the next rendering. If they have changed, the previous rendering is void.
func (t *target) takeRoutes() {
	if t.inFile == nil {
		return
	}
	previous, next := t.wanted.routes, t.router.plan.Load()
	if t.wanted.routes = next; previous == next || previous != nil && slices.Equal(previous.table, next.table) {
		return
	}
	t.inFile.loaded.Store(nil)
	var before route.Table
	if previous != nil {
		before = previous.table
	} else {
		before = route.ReadComments(t.file.Text())
	}
	for name := range next.table.Changes(before) {
		t.inFile.changed[name] = true
	}
	t.conf.SetRoutes(next.table)
	t.desired = rendering{}
}

// confirmRoutes records that the balancer runs the desired file, or will when it starts.
func (t *target) confirmRoutes() {
	if t.inFile == nil {
		return
	}
	err := t.conf.CheckRouteRules()
	t.inFile.loaded.Store(&loadedRoutes{t.wanted.routes, outcome{err == nil, t.inFile.settle(t.running.latest), err}})
	t.wakeRouter()
}

// lacksFileForRoutes reports whether the balancer cannot start with its route rules, and has no service to bring the file, as with an
// empty /services/*.
func (t *target) lacksFileForRoutes() bool {
	return t.router != nil && len(t.wanted.services) == 0 && t.conf.NeededAtStart && t.file.LastGood() == nil
}

// wakeRouter has the router see what is new about the balancer.
func (t *target) wakeRouter() {
	if t.router != nil {
		follow.Wake(t.router.changed)
	}
}

// routesAreAwaited reports whether somebody waits for routes that need a reload.
func (t *target) routesAreAwaited() bool {
	plan := t.wanted.routes
	return plan != nil && plan.from != nil && len(plan.from.Questions) > 0
}
