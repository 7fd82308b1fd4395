package lbsync

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"rollcall/internal/fleet/route"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/live"
)

// A fileOutlet has the target render the routes into its own file, so that they are checked, loaded and verified with the pools.
type fileOutlet struct {
	target  *target
	offered *routePlan
	// loaded is what the balancer was last seen to run; nil while another file may be on its way.
	loaded atomic.Pointer[loadedRoutes]

	// Only the target's goroutine uses what follows.
	taken     *routePlan  // for the latest rendering
	table     route.Table // that plan's, without what the balancer refuses
	refused   refusedRoutes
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
	if status := o.target.published.latestStatus(); status.Error != "" {
		return outcome{err: errors.New(status.Error)}
	}
	return outcome{}
}

// succeed takes over which old workers have which earlier routes.
func (o *fileOutlet) succeed(previous *fileOutlet) {
	o.changed, o.unsettled, o.wasSeen = previous.changed, previous.unsettled, previous.wasSeen
}

// settle takes the latest observation of the balancer, and returns for which names an old worker may still use another route.
func (o *fileOutlet) settle(seen live.Observation) (isBehind func(route.Name) bool) {
	stopped := seen.State == live.Stopped
	if seen.OldTraffic == nil && !stopped || seen.IncompleteReason != "" && seen.OldWorkers == 0 { // Its processes are not visible.
		return func(route.Name) bool { return true }
	}
	var workers []int
	if !stopped {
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

// The methods that follow are for the target's goroutine. They do nothing for a nil outlet.

// take gives the driver the routes for the next rendering, and reports whether they have changed.
func (o *fileOutlet) take() bool {
	if o == nil {
		return false
	}
	isFirst, before := o.taken == nil, o.table
	o.taken = o.target.router.plan.Load()
	if o.table = o.refused.without(o.taken.table); isFirst {
		before = route.ReadComments(o.target.file.Text())
	} else if slices.Equal(before, o.table) {
		return false
	}
	o.loaded.Store(nil)
	for name := range o.table.Changes(before) {
		o.changed[name] = true
	}
	o.target.conf.SetRoutes(o.table)
	return true
}

// confirm records that the balancer runs the routes that were taken last, or will when it starts.
func (o *fileOutlet) confirm(seen live.Observation) {
	if o == nil {
		return
	}
	err := o.target.conf.CheckRouteRules()
	findings, isOfRoutes := errors.AsType[route.Findings](err)
	if isOfRoutes {
		err = nil
	}
	result := outcome{done: err == nil, isBehind: o.settle(seen), findings: o.refused.addTo(findings), direct: o.target.driver.DirectServices(), err: err}
	o.loaded.Store(&loadedRoutes{o.taken, result})
	o.target.router.wake()
}

// isAwaited reports whether somebody waits for routes that need a reload.
func (o *fileOutlet) isAwaited() bool {
	return o != nil && o.taken != nil && o.taken.from != nil && len(o.taken.from.Questions) > 0
}

// awaitsOldWorkers reports whether only the end of old workers can end that wait.
func (o *fileOutlet) awaitsOldWorkers() bool { return o.isAwaited() && len(o.unsettled) > 0 }
