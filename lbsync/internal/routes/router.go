// Package routes keeps the routes of a load balancer up to date. Package route decides them; an outlet brings them into a map, into the
// target's own file, or into the feeds.
//
//	registry + services + health -> plan -> outlet -> outcome -> report
package routes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/publish"
	"rollcall/lbsync/serving"
	"rollcall/lbsync/timing"
)

// Options are what a [Router] needs.
type Options struct {
	Routes *follow.Routes
	// Expected returns the directories of wildcards that the registry has and that are no services yet. A new route to one of them waits,
	// where it would otherwise answer 503. If unlisted, the registry has not listed some wildcard yet, which may have any name.
	Expected func() (names []string, unlisted bool)
	// Report has the balancer's name and limits.
	Report route.Report
	Delays timing.Delays
	Log    *slog.Logger
	// Observe returns what is known of the balancer's hosts, and whether it is stopped. It is nil for the feeds.
	Observe func() (view serving.View, stopped bool)
	// Stray says which process of the balancer accepts visitors without getting the routes; empty if none does. It may be nil.
	Stray func() string
	// Failing returns the hosts of each service that fail the balancer's checks. It is nil if it has none.
	Failing func() map[string]guard.Failing
	// TookEffect gets a signal when the balancer is seen to run another plan. It has one slot, or is nil.
	TookEffect chan<- struct{}
	// IsLoaded supplies [route.Report].Loading. It may be nil.
	IsLoaded func() bool
}

// A Router keeps the routes of one balancer. It has its own goroutine, so that a route waits for no reload and no check of a new host.
type Router struct {
	o        Options
	outlet   outlet
	reporter reporter
	first    firstRoutes
	services atomic.Pointer[routedServices]
	plan     atomic.Pointer[routePlan]
	changed  chan struct{} // one slot: it is time for a round
	// hasMovedShares is true once a round has changed a split before the registry's first answer. Only rounds use it.
	hasMovedShares bool

	// deciding guards the fields up to isNew, because a target with the routes in its file calls look and decide too.
	deciding sync.Mutex
	checks   *hostChecks
	// inherited are the services of an earlier run's map, until lbsync knows them and has seen the balancer's hosts. They may serve while the
	// balancer has them: lbsync leaves it alone as long as it knows no host.
	inherited map[string]bool
	// bypassed are the sides whose clients an earlier run had moved away. Their hosts may be about to stop, which no check shows.
	bypassed map[string]bool
	// isNew is true until a balancer that has never served has loaded its services. Its routes do not wait for them: the requests would go
	// to its default service, which has never had them.
	isNew bool
}

func newRouter(o Options, to outlet) *Router {
	r := &Router{
		o: o, outlet: to, changed: make(chan struct{}, 1), checks: &hostChecks{hasOwn: o.Failing != nil, probes: map[string]probe{}},
		reporter: reporter{log: o.Log, tookEffect: o.TookEffect, report: o.Report, publisher: publish.New(reports.Routes, o.Report.Header)},
	}
	r.reporter.isLoaded = o.IsLoaded
	r.reporter.first = &r.first
	r.reporter.began = time.Now()
	o.Routes.Watch(r.changed)
	return r
}

// routedServices are those that routes can lead to. Nobody changes them.
type routedServices struct {
	all []*follow.Service // sorted by name
	// clashes are those of the target: the balancer's backend with such a name is the operator's.
	clashes map[string]string
}

// has reports whether lbsync knows a name, as a service or as a clash.
func (s *routedServices) has(name string) bool {
	_, found := slices.BinarySearchFunc(s.all, name, func(one *follow.Service, name string) int { return strings.Compare(one.Name, name) })
	return found || s.clashes[name] != ""
}

// A routePlan is what a balancer should run. Nobody changes it.
type routePlan struct {
	table    route.Table
	problems []route.State
	// What it was made from. The lists of services are sorted.
	from            *follow.RouteSnapshot
	services, empty []string
	readiness       map[string]route.Readiness // of the services that have not passed
	// expected are the services that the balancer is about to get; with unlisted, it may get any.
	expected []string
	unlisted bool
	// sides are the services of the table's splits.
	sides map[string]bool
}

func (p *routePlan) hasInputsOf(o *routePlan) bool {
	return p.from == o.from && slices.Equal(p.services, o.services) && maps.Equal(p.readiness, o.readiness) && slices.Equal(p.empty, o.empty) &&
		slices.Equal(p.expected, o.expected) && p.unlisted == o.unlisted
}

func (p *routePlan) expects(service string) bool {
	_, found := slices.BinarySearch(p.expected, service)
	return found || p.unlisted
}

func (p *routePlan) readinessOf(service string) route.Readiness {
	if r, found := p.readiness[service]; found {
		return r
	}
	return route.Passed
}

// movesSharesOf reports whether a split of a previous plan now divides its clients differently.
func (p *routePlan) movesSharesOf(previous *routePlan) bool {
	for _, rule := range p.table.Changes(previous.table) {
		if rule.To.IsSplit() {
			return true
		}
	}
	return false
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

// An outlet brings plans to one kind of balancer. One goroutine at a time calls it.
type outlet interface {
	// succeed takes over what an outlet of the same kind knows.
	succeed(previous outlet)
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
	findings route.Findings
	// direct has the services that the operator's own rules lead to, and perhaps other names. It is nil if they may lead to any.
	direct map[string]bool
	err    error
}

// Wake has a router see what is new about its balancer. It may be nil.
func (r *Router) Wake() {
	if r != nil {
		notify.Wake(r.changed)
	}
}

// SetServices may be called at any time. The router may be nil.
func (r *Router) SetServices(services []*follow.Service, clashes map[string]string) {
	if r == nil {
		return
	}
	services = slices.DeleteFunc(slices.Clone(services), func(s *follow.Service) bool { return !s.IsHTTP() })
	slices.SortFunc(services, func(a, b *follow.Service) int { return strings.Compare(a.Name, b.Name) })
	r.services.Store(&routedServices{services, clashes})
	r.checks.keep(r.services.Load())
	r.Wake()
}

// Start takes the routes of an earlier run, unless the router has succeeded another one.
func (r *Router) Start() (release func(), err error) {
	previous, release, err := r.outlet.start()
	if err != nil {
		return nil, err
	}
	if r.plan.CompareAndSwap(nil, &routePlan{table: previous}) {
		r.bypassed = bypassedSides(previous)
	}
	r.reporter.logged = cmp.Or(r.reporter.logged, r.plan.Load())
	if _, isMap := r.outlet.(*mapOutlet); isMap {
		r.inherited = r.plan.Load().table.Services()
	}
	return release, nil
}

// Succeed takes over the routes, and what is reported of them. Both routers may be nil.
func (r *Router) Succeed(previous *Router) {
	if r == nil || previous == nil {
		return
	}
	if plan := previous.plan.Load(); plan != nil {
		r.plan.Store(&routePlan{table: plan.table})
	}
	r.outlet.succeed(previous.outlet)
	r.checks.succeed(previous.checks)
	r.isNew, r.bypassed, r.hasMovedShares = previous.isNew, previous.bypassed, previous.hasMovedShares
	r.reporter.succeed(&previous.reporter)
}

// SetNew says whether the balancer has never served, unless the router has succeeded another one. Call it before Start. The router may be nil.
func (r *Router) SetNew(isNew bool) {
	if r != nil && r.plan.Load() == nil {
		r.isNew = isNew
	}
}

// Run keeps the balancer's routes up to date until ctx ends. It reports them unless to is nil.
func (r *Router) Run(ctx context.Context, to *publish.Reporter) {
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { r.reporter.publisher.Run(ctx, to) })
	tick := time.NewTicker(r.o.Delays.RestartCheck)
	defer tick.Stop()
	for ctx.Err() == nil {
		_ = r.Round(context.WithoutCancel(ctx), false) // It has logged and reported the error.
		plan := r.plan.Load()
		r.deciding.Lock()
		r.checks.startProbes(ctx, &group, r.services.Load().all, plan, r.changed)
		r.deciding.Unlock()
		select {
		case <-r.changed:
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// Round brings the balancer to the present plan, and reports the outcome. The only round of a run cannot wait for checks.
func (r *Router) Round(ctx context.Context, isOnly bool) error {
	stopped := r.look()
	loaded := r.outlet.backends(ctx)
	if stopped {
		loaded = nil
	}
	plan := r.decide(loaded, isOnly || stopped)
	if !plan.from.Known { // The balancer keeps its routes, but a side that fails open must still lose its share.
		if r.hasMovedShares = r.hasMovedShares || plan.from.Err != nil && !isOnly && plan.movesSharesOf(r.reporter.logged); r.hasMovedShares {
			r.outlet.apply(ctx, plan) // The next round repeats what has failed.
		}
		r.reporter.publish(plan, outcome{err: plan.from.Err}, stopped)
		return plan.from.Err
	}
	result := r.outlet.apply(ctx, plan)
	if stopped && errors.Is(result.err, errRoutesNotRun) {
		result = outcome{done: true, direct: result.direct}
	}
	if result.done && !stopped {
		r.first.confirm(plan)
	}
	r.reporter.publish(plan, result, stopped)
	return result.err
}

// look takes the latest results of the balancer's checks, and reports whether it is stopped.
func (r *Router) look() (stopped bool) {
	if r.o.Observe == nil {
		return false
	}
	r.deciding.Lock()
	defer r.deciding.Unlock()
	view, stopped := r.o.Observe()
	if view.Hosts != nil || stopped {
		maps.DeleteFunc(r.inherited, func(name string, _ bool) bool { return r.services.Load().has(name) })
	}
	if r.o.Failing != nil && !stopped {
		r.checks.look(view, r.o.Failing())
	}
	return stopped
}

// decide returns the plan, which is the previous one unless something has changed that it was made from. Loaded are the backends of the
// balancer; nil for all. If no check will follow, unchecked services are trusted.
func (r *Router) decide(loaded map[string]bool, trusts bool) *routePlan {
	r.deciding.Lock()
	defer r.deciding.Unlock()
	previous, next := r.plan.Load(), r.collect(loaded, trusts)
	if next.hasInputsOf(previous) {
		return previous
	}
	balancer := route.Balancer{
		Limits: r.o.Report.Limits, Has: route.Report{Services: next.services}.Has, Expects: next.expects, Readiness: next.readinessOf, Empty: next.empty,
	}
	if r.isNew {
		balancer.Expects = func(string) bool { return false }
	}
	next.table, next.problems = route.Resolve(next.from.Registry, previous.table, balancer)
	if !next.from.Known {
		next.problems = nil
	}
	next.sides = map[string]bool{}
	for _, rule := range next.table {
		if rule.Target.IsSplit() {
			next.sides[rule.Target.First], next.sides[rule.Target.Second] = true, true
		}
	}
	r.plan.Store(next)
	return next
}

// collect returns a plan that has only what it is made from.
func (r *Router) collect(loaded map[string]bool, trusts bool) *routePlan {
	plan := &routePlan{from: r.o.Routes.Snapshot(), services: []string{}, readiness: map[string]route.Readiness{}}
	plan.expected, plan.unlisted = r.o.Expected() // First: a service is known before it is no longer expected.
	known := r.services.Load()
	plan.expected = slices.DeleteFunc(plan.expected, known.has)
	add := func(name string, readiness route.Readiness) {
		plan.services = append(plan.services, name)
		if readiness != route.Passed && (readiness != route.Unchecked || !trusts) {
			plan.readiness[name] = readiness
		}
	}
	for _, s := range known.all {
		if known.clashes[s.Name] != "" {
			continue
		}
		if loaded != nil && !loaded[s.Name] {
			plan.expected = append(plan.expected, s.Name)
			continue
		}
		readiness := r.checks.readiness(s)
		if r.inherited[s.Name] {
			readiness = max(readiness, route.Unchecked)
		}
		if r.bypassed[s.Name] && isRemembered(s) {
			readiness = min(readiness, route.Terminating)
		}
		add(s.Name, readiness)
		if !r.checks.hasOwn && r.checks.probeOf(s.Name).result == guard.ResultFailed && !s.HasLiveHost() {
			plan.empty = append(plan.empty, s.Name)
		}
	}
	for name := range r.inherited {
		if !known.has(name) && (loaded == nil || loaded[name]) {
			add(name, route.Unchecked)
		}
	}
	slices.Sort(plan.services)
	slices.Sort(plan.expected)
	r.isNew = r.isNew && (plan.unlisted || len(plan.expected) > 0)
	return plan
}

// Plan decides the routes for the only round of a run, before the balancer has the backends.
func (r *Router) Plan() route.Table { return r.decide(nil, true).table }

// Preview returns the routes that would follow those of a file, once the balancer has the backends of all services.
func (r *Router) Preview(file []byte) route.Table {
	r.plan.Store(&routePlan{table: route.ReadComments(file)})
	return r.Plan()
}

// IsOverrated reports whether the load balancer may still split a route as if a service had better hosts than its entries allow.
func (r *Router) IsOverrated(s *follow.Service) bool {
	plan := cmp.Or(r.reporter.inEffect.Load(), r.plan.Load())
	if plan == nil {
		return false
	}
	isSide := slices.ContainsFunc(plan.table, func(rule route.Rule) bool {
		return rule.Target.IsSplit() && (rule.Target.First == s.Name || rule.Target.Second == s.Name)
	})
	best := s.Snapshot().Standing.Candidates.Readiness(func(netip.AddrPort) guard.Checked { return guard.Checked{Result: guard.ResultPassed, Up: true} })
	return isSide && (plan != r.reporter.inEffect.Load() || plan.readinessOf(s.Name) > best)
}

// Status is what a balancer does with the routes.
type Status struct {
	// Count is how many it has.
	Count int `json:"count"`
	// Error, Problems and MoreProblems are those of [route.Report].
	Error        string        `json:"error,omitempty"`
	Problems     []route.State `json:"problems,omitempty"`
	MoreProblems int           `json:"more_problems,omitempty"`
}

// Status returns nil for a nil router.
func (r *Router) Status() *Status {
	if r == nil || r.plan.Load() == nil {
		return nil
	}
	report := r.reporter.snapshot()
	return &Status{len(r.plan.Load().table), report.Error, report.Problems, report.MoreProblems}
}

// CheckOwner returns an error if the router has a file of its own that it may not replace.
func (r *Router) CheckOwner() error {
	o, isMap := r.outlet.(*mapOutlet)
	if !isMap {
		return nil
	}
	if err := o.file.CheckOwner(); err != nil {
		return fmt.Errorf("%s: %w; set another path for the routes in lbsync.yaml, or use --adopt, which keeps a backup copy", o.routes.Path(), err)
	}
	return nil
}

// Directories returns that of the router's own file, if it has one. The router may be nil.
func (r *Router) Directories() []string {
	if r != nil {
		if o, isMap := r.outlet.(*mapOutlet); isMap {
			return []string{filepath.Dir(o.file.Path())}
		}
	}
	return nil
}
