package lbsync

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/route"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/timing"
)

// A router keeps the routes of one balancer. It has its own goroutine, so that a route waits for no reload and no check of a new host.
//
//	registry + services + health -> plan -> outlet -> outcome -> report
type router struct {
	routes   *follow.Routes
	services []*follow.Service // sorted by name
	outlet   outlet
	delays   timing.Delays
	log      *slog.Logger
	// observe returns how many hosts of each service work at the balancer, nil if that is not known, and whether the balancer is stopped.
	observe func() (working map[string]int, stopped bool)
	// probes is true if the balancer has no health checks. Then the router probes the sides of splits itself.
	probes bool
	// inherited are the services of an earlier run's map that lbsync does not know, perhaps not yet. They serve while the balancer has them,
	// until isInSync reports that it runs lbsync's file: a backend that is left then is the operator's. Without isInSync there are none.
	inherited []string
	isInSync  func() bool

	changed  chan struct{} // one slot: it is time for a round
	reported chan struct{} // one slot: the report has changed
	plan     atomic.Pointer[routePlan]
	dead     atomic.Pointer[[]string] // the services whose probes fail

	failingSince time.Time  // zero: the latest round has worked
	logged       *routePlan // the latest one that the balancer has run
	reportKey    string     // where the registry has the report; only [reportRoutes] uses it

	mu     sync.Mutex // guards report
	report route.Report
}

// A routePlan is what a balancer should run. Nobody changes it.
type routePlan struct {
	table    route.Table
	problems []route.State
	// What it was made from. The lists of services are sorted.
	from                       *follow.RouteSnapshot
	services, unhealthy, empty []string
}

func (p *routePlan) hasInputsOf(o *routePlan) bool {
	return p.from == o.from && slices.Equal(p.services, o.services) && slices.Equal(p.unhealthy, o.unhealthy) && slices.Equal(p.empty, o.empty)
}

// askedSince returns the names of the questions that a previous plan, which may be nil, did not have.
func (p *routePlan) askedSince(previous *routePlan) (names []route.Name) {
	for id, name := range p.from.Questions {
		if previous == nil || previous.from.Questions[id] != name {
			names = append(names, name)
		}
	}
	return names
}

// An outlet brings plans to one kind of balancer. Only the router's goroutine calls it.
type outlet interface {
	// checkOwner returns an error if it has a file of its own that it may not replace.
	checkOwner() error
	// start returns the routes that an earlier run has left.
	start() (previous route.Table, release func(), err error)
	// backends returns those that the running balancer has; nil if it gets them together with the routes.
	backends(ctx context.Context) map[string]bool
	// apply is called in each round, mostly with the same plan.
	apply(ctx context.Context, plan *routePlan) outcome
}

// An outcome says how far a balancer has a plan.
type outcome struct {
	// done is true if the balancer was seen to run the plan, or is stopped, and its file has the plan.
	done bool
	// isBehind reports whether an old worker may still use another route for a name. It may be nil.
	isBehind func(route.Name) bool
	err      error
}

const (
	// sideProbeInterval is how often the sides of splits are probed.
	sideProbeInterval = 500 * time.Millisecond
	// errorDelay keeps the errors during a reload out of the log and the report.
	errorDelay = 2 * time.Second
	// maxLoggedRoutes is how many changes and new problems of one round have a line of the log each.
	maxLoggedRoutes = 20
)

func newRouter(report route.Report, routes *follow.Routes, services []*follow.Service, delays timing.Delays, log *slog.Logger) *router {
	services = slices.DeleteFunc(slices.Clone(services), func(s *follow.Service) bool { return !s.IsHTTP() })
	slices.SortFunc(services, func(a, b *follow.Service) int { return strings.Compare(a.Name, b.Name) })
	r := &router{
		routes: routes, services: services, delays: delays, log: log, report: report,
		changed: make(chan struct{}, 1), reported: make(chan struct{}, 1),
	}
	routes.Watch(r.changed)
	r.dead.Store(new([]string))
	return r
}

// start takes the routes of an earlier run, unless the router has succeeded another one.
func (r *router) start() (release func(), err error) {
	previous, release, err := r.outlet.start()
	if err != nil {
		return nil, err
	}
	r.plan.CompareAndSwap(nil, &routePlan{table: previous})
	r.logged = cmp.Or(r.logged, r.plan.Load())
	if r.isInSync != nil {
		r.inherited = r.unknownServices(r.plan.Load().table)
	}
	return release, nil
}

// unknownServices returns those that a table sends requests to, and that the router does not have.
func (r *router) unknownServices(table route.Table) []string {
	unknown := table.Services()
	for _, s := range r.services {
		delete(unknown, s.Name)
	}
	return slices.Collect(maps.Keys(unknown))
}

// succeed takes over the routes, and what is reported of them.
func (r *router) succeed(previous *router) {
	if plan := previous.plan.Load(); plan != nil {
		r.plan.Store(&routePlan{table: plan.table})
	}
	r.dead.Store(previous.dead.Load())
	report := previous.snapshot()
	r.report.Member, r.report.Problems, r.report.Error = report.Member, report.Problems, report.Error // They are not logged again.
	r.failingSince, r.logged, r.reportKey = previous.failingSince, previous.logged, previous.reportKey
}

// run keeps the balancer's routes up to date until ctx ends.
func (r *router) run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	if r.probes {
		group.Go(func() { r.probeSides(ctx) })
	}
	tick := time.NewTicker(r.delays.RestartCheck)
	defer tick.Stop()
	for ctx.Err() == nil {
		_ = r.round(context.WithoutCancel(ctx)) // It has logged and reported the error.
		select {
		case <-r.changed:
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// round brings the balancer to the present plan, and reports the outcome.
func (r *router) round(ctx context.Context) error {
	working, stopped := r.observe()
	plan := r.decide(ctx, working, stopped)
	if !plan.from.Known { // The balancer keeps what it has.
		r.publish(plan, outcome{err: plan.from.Err}, stopped)
		return plan.from.Err
	}
	result := r.outlet.apply(ctx, plan)
	if stopped && errors.Is(result.err, errRoutesNotRun) {
		result = outcome{done: true}
	}
	r.publish(plan, result, stopped)
	return result.err
}

// decide returns the plan, which is the previous one unless something has changed that it was made from.
func (r *router) decide(ctx context.Context, working map[string]int, stopped bool) *routePlan {
	loaded := r.outlet.backends(ctx)
	if stopped {
		loaded = nil
	}
	previous, next := r.plan.Load(), &routePlan{from: r.routes.Snapshot(), services: []string{}}
	for _, s := range r.services {
		if loaded != nil && !loaded[s.Name] {
			continue
		}
		next.services = append(next.services, s.Name)
		if !r.isHealthy(s, working) {
			next.unhealthy = append(next.unhealthy, s.Name)
		}
		if slices.Contains(*r.dead.Load(), s.Name) && !s.HasLiveHost() {
			next.empty = append(next.empty, s.Name)
		}
	}
	if len(r.inherited) > 0 && r.isInSync() {
		r.inherited = nil
	}
	for _, name := range r.inherited {
		if i, _ := slices.BinarySearch(next.services, name); loaded == nil || loaded[name] {
			next.services = slices.Insert(next.services, i, name)
		}
	}
	if next.hasInputsOf(previous) {
		return previous
	}
	view := route.Report{Services: next.services, Unhealthy: next.unhealthy}
	balancer := route.Balancer{Limits: r.snapshot().Limits, Has: view.Has, IsHealthy: view.IsHealthy, Empty: next.empty}
	next.table, next.problems = route.Resolve(next.from.Registry, previous.table, balancer)
	if !next.from.Known {
		next.problems = nil
	}
	r.plan.Store(next)
	return next
}

func (r *router) isHealthy(s *follow.Service, working map[string]int) bool {
	if slices.Contains(*r.dead.Load(), s.Name) {
		return false
	}
	if working != nil {
		return working[s.Name] > 0
	}
	snapshot := s.Snapshot()
	return !snapshot.Known || len(hostsInService(snapshot)) > 0
}

func hostsInService(s follow.Snapshot) (hosts []netip.AddrPort) {
	for _, server := range s.PoolIn("").Servers {
		if server.State == pool.Up {
			hosts = append(hosts, server.Addr)
		}
	}
	return hosts
}

// probeSides finds the routed services of which no host accepts connections, until ctx ends. It probes only where that changes a route:
// the sides of splits, and services without a live host.
func (r *router) probeSides(ctx context.Context) {
	for timing.Sleep(ctx, sideProbeInterval); ctx.Err() == nil; timing.Sleep(ctx, sideProbeInterval) {
		inSplit := map[string]bool{} // by the routed services
		for _, rule := range r.plan.Load().table {
			for side := range rule.Target.Sides {
				inSplit[side.Service] = inSplit[side.Service] || rule.Target.IsSplit()
			}
		}
		dead := make([]string, len(r.services))
		var group sync.WaitGroup
		for i, s := range r.services {
			if isSide, isRouted := inSplit[s.Name]; !isRouted || !isSide && s.HasLiveHost() {
				continue
			}
			group.Go(func() {
				if hosts := hostsInService(s.Snapshot()); len(hosts) > 0 && !s.Accepts(ctx, hosts) {
					dead[i] = s.Name
				}
			})
		}
		group.Wait()
		r.dead.Store(new(slices.DeleteFunc(dead, func(name string) bool { return name == "" })))
		follow.Wake(r.changed)
	}
}
