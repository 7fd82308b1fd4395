package routes

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/internal/live"
)

// A Target renders routes into its own file.
type Target struct {
	File *configfile.File
	// Changed gets a signal when there are other routes to take. Failure returns why its latest round has failed; empty if it has not.
	Changed chan<- struct{}
	Failure func() string
	// SetRoutes, CheckRules and DirectServices are those of its driver.
	SetRoutes      func(route.Table)
	CheckRules     func() error
	DirectServices func() map[string]bool
	// NewTrial returns a function that renders pools with the routes that were set last, and has the balancer check the result.
	NewTrial func(ctx context.Context, pools []pool.Pool, at Stage) func() error
}

// A FileOutlet has the target render the routes into its own file, so that they are checked, loaded and verified with the pools.
type FileOutlet struct {
	Router  *Router
	target  Target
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

// ForFile returns the outlet of a balancer that needs a reload for its routes, with its router.
func ForFile(o Options, t Target) *FileOutlet {
	f := &FileOutlet{target: t, changed: map[route.Name]bool{}}
	f.Router = newRouter(o, f)
	return f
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

func (o *FileOutlet) start() (route.Table, func(), error) {
	return route.ReadComments(o.target.File.Text()), func() {}, nil
}

func (o *FileOutlet) backends(context.Context) map[string]bool { return nil }

func (o *FileOutlet) apply(_ context.Context, plan *routePlan) outcome {
	if plan != o.offered {
		o.offered = plan
		notify.Wake(o.target.Changed)
	}
	if loaded := o.loaded.Load(); loaded != nil && loaded.plan == plan {
		return loaded.outcome
	}
	if failure := o.target.Failure(); failure != "" {
		return outcome{err: errors.New(failure)}
	}
	return outcome{}
}

// succeed takes over which old workers have which earlier routes.
func (o *FileOutlet) succeed(previous outlet) {
	if from, isFile := previous.(*FileOutlet); isFile {
		o.changed, o.unsettled, o.wasSeen = from.changed, from.unsettled, from.wasSeen
	}
}

// settle takes the latest observation of the balancer, and returns for which names an old worker may still use another route.
func (o *FileOutlet) settle(seen live.Observation) (isBehind func(route.Name) bool) {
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

// Replan decides the routes immediately, so that they match the services and hosts of the next file. Otherwise the round could confirm
// a host whose routes still answer 503.
func (o *FileOutlet) Replan() {
	if o != nil {
		o.Router.decide(nil, o.Router.look())
		o.Router.Wake()
	}
}

// Without reports what a search finds while the driver renders no routes.
func (o *FileOutlet) Without(search func() bool) bool {
	if o != nil {
		o.target.SetRoutes(nil)
		defer o.target.SetRoutes(o.table)
	}
	return search()
}

// Take gives the driver the routes for the next rendering, and reports whether they have changed.
func (o *FileOutlet) Take() bool {
	if o == nil {
		return false
	}
	isFirst, before := o.taken == nil, o.table
	o.taken = o.Router.plan.Load()
	if o.table = o.refused.without(o.taken.table); isFirst {
		before = route.ReadComments(o.target.File.Text())
	} else if slices.Equal(before, o.table) {
		return false
	}
	o.loaded.Store(nil)
	for name := range o.table.Changes(before) {
		o.changed[name] = true
	}
	o.target.SetRoutes(o.table)
	return true
}

// Confirm records that the balancer runs the routes that were taken last, or will when it starts.
func (o *FileOutlet) Confirm(seen live.Observation) {
	if o == nil {
		return
	}
	err := o.checkRules()
	findings, isOfRoutes := errors.AsType[route.Findings](err)
	if isOfRoutes {
		err = nil
	}
	if err == nil && seen.LacksFile {
		err = errors.New(seen.IncompleteReason)
	}
	result := outcome{done: err == nil, findings: o.refused.addTo(findings), direct: o.target.DirectServices(), err: err}
	if !seen.LacksFile { // Otherwise the workers with the previous routes are not old yet.
		result.isBehind = o.settle(seen)
	}
	o.loaded.Store(&loadedRoutes{o.taken, result})
	if seen.State != live.Stopped { // While routes keep changing, no round finds its own plan loaded.
		o.Router.first.confirm(o.taken)
	}
	o.Router.Wake()
}

// checkRules has the driver review the routes, and the names that somebody asks for.
func (o *FileOutlet) checkRules() error {
	table := o.taken.withAsked(o.table)
	if len(table) > len(o.table) {
		o.target.SetRoutes(table)
		defer o.target.SetRoutes(o.table)
	}
	return o.target.CheckRules()
}

// IsAwaited reports whether somebody waits for routes that need a reload.
func (o *FileOutlet) IsAwaited() bool {
	return o != nil && o.taken != nil && o.taken.from != nil && len(o.taken.from.Questions) > 0
}

// AwaitsOldWorkers reports whether only the end of old workers can end that wait.
func (o *FileOutlet) AwaitsOldWorkers() bool { return o.IsAwaited() && len(o.unsettled) > 0 }

// FindRefused reports whether a file that has failed its check can go on without some routes. Only a candidate is tried without the
// routes of the last good file: the operator can load the file in place at any moment.
func (o *FileOutlet) FindRefused(ctx context.Context, pools []pool.Pool, at Stage) bool {
	if o == nil {
		return false
	}
	starts := []route.Table{o.goodRoutes()}
	if at == AsCandidate && len(starts[0]) > 0 {
		starts = append(starts, nil)
	}
	for _, start := range starts {
		s := o.newRouteSearch(ctx, start, pools, at)
		if changes := changesOf(o.table, start); len(changes) > 0 && s.accepts(start) == nil {
			s.add(changes)
			o.refused.trials = 0
			o.refused.record(s, changes, o.Router.o.Delays)
			return ctx.Err() == nil && len(s.held) > 0
		}
	}
	return false
}

// HoldUnloaded leaves the changed routes out of the next file after a reload has failed at a line of it. The outlet must not be nil.
func (o *FileOutlet) HoldUnloaded(ctx context.Context, cause error) {
	s := o.newRouteSearch(ctx, o.goodRoutes(), nil, atReload)
	changes := changesOf(o.table, s.table)
	s.hold(changes, route.NotApplied, cause)
	o.refused.record(s, changes, o.Router.o.Delays)
	for _, rule := range changes {
		o.refused.failedReloads[rule.Name]++
	}
}

// RetryRefused tries the refused routes again when that is due, and reports whether it has.
func (o *FileOutlet) RetryRefused(ctx context.Context, pools []pool.Pool) bool {
	if o == nil || len(o.refused.held) == 0 || time.Now().Before(o.refused.tryAt) {
		return false
	}
	s, changes := o.newRouteSearch(ctx, o.table, pools, o.refused.stage), o.refused.due()
	s.add(changes)
	o.refused.record(s, changes, o.Router.o.Delays)
	return true
}

// goodRoutes returns those of the last good file that are not removed.
func (o *FileOutlet) goodRoutes() route.Table {
	return slices.DeleteFunc(route.ReadComments(o.target.File.LastGood()), func(r route.Rule) bool {
		_, stays := o.table.Find(r.Name)
		return !stays
	})
}

func (o *FileOutlet) newRouteSearch(ctx context.Context, start route.Table, pools []pool.Pool, at Stage) *routeSearch {
	try := o.target.NewTrial(ctx, pools, at)
	accepts := func(table route.Table) error {
		o.target.SetRoutes(table)
		defer o.target.SetRoutes(o.table)
		return try()
	}
	return &routeSearch{accepts: accepts, stage: at, table: start, began: time.Now(), held: map[route.Name]heldRoute{}}
}
