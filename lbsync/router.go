package lbsync

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/fleet/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/serving"
	"rollcall/lbsync/timing"
)

// A router keeps the routes of one balancer. It has its own goroutine, so that a route waits for no reload and no check of a new host.
//
//	registry + services + health -> plan -> outlet -> outcome -> report
type router struct {
	routes   *follow.Routes
	services atomic.Pointer[routedServices]
	expected *expectedServices
	outlet   outlet
	delays   timing.Delays
	log      *slog.Logger
	// observe returns what is known of the balancer's hosts, and whether it is stopped. It is nil for the feeds.
	observe func() (view serving.View, stopped bool)
	// failing is [Target].Failing.
	failing func() map[string]guard.Failing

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

	changed  chan struct{} // one slot: it is time for a round
	reported chan struct{} // one slot: the report has changed
	plan     atomic.Pointer[routePlan]

	// inEffect is the latest plan that the load balancer was seen to run, with the readiness that it was made from. Anybody may read it.
	inEffect atomic.Pointer[routePlan]
	// tookEffect gets a signal for each such plan. It has one slot, or is nil.
	tookEffect chan<- struct{}

	failingSince time.Time       // zero: the latest round has worked
	logged       *routePlan      // the latest one that the balancer has run
	findings     route.Findings  // about that one
	direct       map[string]bool // of the latest outcome that was done
	reportKey    string          // where the registry has the report; only [reportRoutes] uses it

	mu     sync.Mutex // guards report
	report route.Report
}

// routedServices are those that routes can lead to. Nobody changes them.
type routedServices struct {
	all []*follow.Service // sorted by name
	// clashes are [Target].Clashes: the balancer's backend with such a name is the operator's.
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
	findings route.Findings
	// direct has the services that the operator's own rules lead to, and perhaps other names. It is nil if they may lead to any.
	direct map[string]bool
	err    error
}

const (
	// errorDelay keeps the errors during a reload out of the log and the report.
	errorDelay = 2 * time.Second
	// maxLoggedRoutes is how many changes and new problems of one round have a line of the log each.
	maxLoggedRoutes = 20
)

// addRouter gives a target that takes routes its router.
func (s *Syncer) addRouter(t *target, cfg *config.Config, o Options) {
	if s.follower.Routes == nil || t.conf.RouteMap == nil && t.conf.SetRoutes == nil {
		return
	}
	report := route.Report{Name: s.name, Kind: t.conf.Driver.Kind(), Config: t.conf.Config, Limits: cfg.Routes}
	r := s.newRouter(report, o.Timing, t.log)
	r.setServices(t.wanted.services, t.conf.Clashes)
	r.tookEffect = o.servedChanged
	r.observe, r.failing, r.checks.hasOwn = t.published.seen, t.conf.Failing, t.conf.Failing != nil
	if routes := t.conf.RouteMap; routes != nil {
		file := configfile.Open(configfile.Options{Path: routes.Path(), StateDir: o.StateDir, Adopt: o.Adopt, Signature: ownRoutes, Log: t.log})
		r.outlet = &mapOutlet{routes: routes, file: file, drift: o.Timing.Drift}
	} else {
		t.inFile = &fileOutlet{target: t, changed: map[route.Name]bool{}}
		r.outlet = t.inFile
	}
	t.router, s.routers = r, append(s.routers, r)
}

// noteSaved tells the router whether its balancer is new: no earlier run has saved a host, and requests without a route may go to one of
// lbsync's services. That is possible if lbsync.yaml names one, or if lbsync's file is the whole configuration.
func (t *target) noteSaved(saved map[string]configfile.SavedPool) {
	if t.router == nil || t.router.plan.Load() != nil { // A successor has taken it over.
		return
	}
	hasServed := slices.ContainsFunc(slices.Collect(maps.Values(saved)), func(p configfile.SavedPool) bool { return len(p.Hosts) > 0 })
	t.router.isNew = !hasServed && (len(t.wanted.services) > 0 || !t.conf.NeededAtStart)
}

// wake has a router see what is new about its balancer. It may be nil.
func (r *router) wake() {
	if r != nil {
		follow.Wake(r.changed)
	}
}

func (s *Syncer) wakeRouters() {
	for _, r := range s.routers {
		r.wake()
	}
	s.feeds.router.wake()
}

func (s *Syncer) newRouter(report route.Report, delays timing.Delays, log *slog.Logger) *router {
	r := &router{
		routes: s.follower.Routes, expected: &s.expected, delays: delays, log: log, report: report, checks: &hostChecks{probes: map[string]probe{}},
		changed: make(chan struct{}, 1), reported: make(chan struct{}, 1),
	}
	r.routes.Watch(r.changed)
	return r
}

// setServices may be called at any time. The router may be nil.
func (r *router) setServices(services []*follow.Service, clashes map[string]string) {
	if r == nil {
		return
	}
	services = slices.DeleteFunc(slices.Clone(services), func(s *follow.Service) bool { return !s.IsHTTP() })
	slices.SortFunc(services, func(a, b *follow.Service) int { return strings.Compare(a.Name, b.Name) })
	r.services.Store(&routedServices{services, clashes})
	r.checks.keep(r.services.Load())
	r.wake()
}

// start takes the routes of an earlier run, unless the router has succeeded another one.
func (r *router) start() (release func(), err error) {
	previous, release, err := r.outlet.start()
	if err != nil {
		return nil, err
	}
	if r.plan.CompareAndSwap(nil, &routePlan{table: previous}) {
		r.bypassed = bypassedSides(previous)
	}
	r.logged = cmp.Or(r.logged, r.plan.Load())
	if _, isMap := r.outlet.(*mapOutlet); isMap {
		r.inherited = r.plan.Load().table.Services()
	}
	return release, nil
}

// succeed takes over the routes, and what is reported of them.
func (r *router) succeed(previous *router) {
	if plan := previous.plan.Load(); plan != nil {
		r.plan.Store(&routePlan{table: plan.table})
	}
	if from, ok := previous.outlet.(*mapOutlet); ok {
		if to, ok := r.outlet.(*mapOutlet); ok {
			to.routes.Succeed(from.routes)
		}
	}
	r.checks.succeed(previous.checks)
	r.isNew, r.bypassed, r.direct = previous.isNew, previous.bypassed, previous.direct
	report := previous.snapshot()
	r.report.Member, r.report.Problems, r.report.Error = report.Member, report.Problems, report.Error // They are not logged again.
	r.failingSince, r.logged, r.findings, r.reportKey = previous.failingSince, previous.logged, previous.findings, previous.reportKey
}

// run keeps the balancer's routes up to date until ctx ends.
func (r *router) run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	tick := time.NewTicker(r.delays.RestartCheck)
	defer tick.Stop()
	for ctx.Err() == nil {
		_ = r.round(context.WithoutCancel(ctx), false) // It has logged and reported the error.
		r.startProbes(ctx, &group, r.plan.Load())
		select {
		case <-r.changed:
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// round brings the balancer to the present plan, and reports the outcome. The only round of a run cannot wait for checks.
func (r *router) round(ctx context.Context, isOnly bool) error {
	stopped := r.look()
	loaded := r.outlet.backends(ctx)
	if stopped {
		loaded = nil
	}
	plan := r.decide(loaded, isOnly || stopped)
	if !plan.from.Known { // The balancer keeps what it has.
		r.publish(plan, outcome{err: plan.from.Err}, stopped)
		return plan.from.Err
	}
	result := r.outlet.apply(ctx, plan)
	if stopped && errors.Is(result.err, errRoutesNotRun) {
		result = outcome{done: true, direct: result.direct}
	}
	r.publish(plan, result, stopped)
	return result.err
}

// look takes the latest results of the balancer's checks, and reports whether it is stopped.
func (r *router) look() (stopped bool) {
	if r.observe == nil {
		return false
	}
	r.deciding.Lock()
	defer r.deciding.Unlock()
	view, stopped := r.observe()
	if view.Hosts != nil || stopped {
		maps.DeleteFunc(r.inherited, func(name string, _ bool) bool { return r.services.Load().has(name) })
	}
	if r.failing != nil && !stopped {
		r.checks.look(view, r.failing())
	}
	return stopped
}

// decide returns the plan, which is the previous one unless something has changed that it was made from. Loaded are the backends of the
// balancer; nil for all. If no check will follow, unchecked services are trusted.
func (r *router) decide(loaded map[string]bool, trusts bool) *routePlan {
	r.deciding.Lock()
	defer r.deciding.Unlock()
	previous, next := r.plan.Load(), r.collect(loaded, trusts)
	if next.hasInputsOf(previous) {
		return previous
	}
	balancer := route.Balancer{
		Limits: r.snapshot().Limits, Has: route.Report{Services: next.services}.Has, Expects: next.expects, Readiness: next.readinessOf, Empty: next.empty,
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
func (r *router) collect(loaded map[string]bool, trusts bool) *routePlan {
	plan := &routePlan{from: r.routes.Snapshot(), services: []string{}, readiness: map[string]route.Readiness{}}
	plan.expected, plan.unlisted = r.expected.names() // First: a service is known before it is no longer expected.
	known := r.services.Load()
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
	if r.isNew = r.isNew && (plan.unlisted || len(plan.expected) > 0); r.isNew {
		plan.expected, plan.unlisted = nil, false
	}
	return plan
}
