package certs

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/internal/publish"
)

// BalancerOptions describe one load balancer.
type BalancerOptions struct {
	Outlet Outlet
	// Report has its name, kind and file, and its limits if it takes routes.
	Report    https.Report
	IsStopped func() bool
	// Stray says which of its processes accepts visitors without getting the certificates; empty if none does. It may be nil.
	Stray func() string
	// OpenPorts returns where it listens, with or without TLS.
	OpenPorts func(context.Context) []netip.AddrPort
	// OnReloadDue is called when [Balancer.ReloadReason] has got one.
	OnReloadDue func()
	Log         *slog.Logger
}

// A Balancer gives the plan to one load balancer, and reports what that serves. Its exported methods also work if it is nil.
type Balancer struct {
	o         BalancerOptions
	manager   *Manager
	outlet    *lockedOutlet
	reloads   *reloads
	changed   chan struct{} // one slot
	publisher *publish.Publisher

	isConfigured atomic.Bool
	synced       atomic.Pointer[Goal]        // of the latest successful Sync
	seen         atomic.Pointer[observation] // nil until there is something to report

	// Only its own goroutine uses these.
	planned      Goal
	outcome      Outcome
	syncErr      error
	failingSince time.Time
	verifier     *verifier
}

// Add adds a load balancer. Call it before the Manager runs.
func (m *Manager) Add(o BalancerOptions) *Balancer {
	b := &Balancer{
		o: o, manager: m, outlet: &lockedOutlet{outlet: o.Outlet}, reloads: &reloads{delays: m.o.Delays}, verifier: newVerifier(),
		changed: make(chan struct{}, 1), publisher: publish.New(reports.HTTPS, o.Report.Header),
	}
	m.balancers = append(m.balancers, b)
	return b
}

func (b *Balancer) inherit(previous *Balancer) {
	b.isConfigured.Store(previous.isConfigured.Load())
	b.synced.Store(previous.synced.Load())
	b.publisher.Inherit(previous.publisher)
	if seen := previous.seen.Load(); seen != nil {
		b.seen.Store(seen)
		b.publisher.Set(seen.encode)
	}
	b.outcome = previous.outcome
	b.verifier = previous.verifier
}

// Wake has the load balancer examined again, as after a restart.
func (b *Balancer) Wake() {
	if b != nil {
		notify.Wake(b.changed)
	}
}

// ReloadReason returns why the load balancer should be reloaded now; empty if it should not.
func (b *Balancer) ReloadReason() string {
	if b == nil {
		return ""
	}
	return b.reloads.reason()
}

// NoteReload records the end of any reload, or the failure of the check before it.
func (b *Balancer) NoteReload(err error) {
	if b != nil {
		b.reloads.end(err)
		b.Wake()
	}
}

// IsLoaded reports whether the load balancer serves the registry's certificates, apart from those that no wait would bring.
func (b *Balancer) IsLoaded() bool {
	if b == nil || b.manager.o.IsOff || b.manager.isUnused.Load() {
		return true
	}
	seen := b.seen.Load()
	return seen != nil && seen.isLoaded
}

// IsInstalling reports whether it is not loaded although the registry has shown that the cluster has HTTPS.
func (b *Balancer) IsInstalling() bool { return !b.IsLoaded() && b.manager.isUsed.Load() }

// takesPart reports whether anybody expects HTTPS from the load balancer.
func (b *Balancer) takesPart(i invitation) bool {
	return b.isConfigured.Load() || i.hasToken || i.isOptedIn && len(b.o.Report.Limits) > 0
}

// mayUse reports whether the driver's own files may still refer to a name's own file.
func (b *Balancer) mayUse(name https.Name) bool {
	goal := b.synced.Load()
	return goal == nil || goal.pathOf(name) == goal.Dir.File(name)
}

func (b *Balancer) run(ctx context.Context) {
	for ctx.Err() == nil {
		began := time.Now()
		b.update(ctx)
		rest(ctx, began)
		select {
		case <-b.changed:
		case <-time.After(b.pause()):
		case <-ctx.Done():
		}
	}
}

func (b *Balancer) pause() time.Duration {
	pause := min(b.manager.o.Delays.Drift, b.verifier.pause)
	if b.syncErr != nil {
		return min(pause, backoff(b.failingSince))
	}
	return pause
}

// update applies the plan, and finds out what visitors get.
func (b *Balancer) update(ctx context.Context) {
	p := b.manager.plan.Load()
	if p == nil {
		return
	}
	if !p.isIdle {
		b.sync(ctx, p)
	}
	if b.syncErr != nil && b.syncProblem() == "" { // It is probably being reloaded. The previous report stays.
		return
	}
	seen := b.observe(ctx, p)
	if ctx.Err() == nil {
		b.publish(seen)
	}
}

func (b *Balancer) sync(ctx context.Context, p *plan) {
	previous := b.synced.Load()
	goal := p.goal
	goal.Redirects = maps.Clone(goal.Redirects)
	for name := range goal.Redirects {
		if b.failsToServe(name, p.sites[name]) {
			goal.Redirects[name] = false
		}
	}
	var ended int
	ended, goal.ReloadErr = b.reloads.begin(!p.goal.asksForSame(b.planned))
	b.planned = p.goal
	leaving := slices.DeleteFunc(slices.Clone(p.leaving), func(f File) bool { return !b.mayUse(f.Name) })
	outcome, err := b.syncInOrder(ctx, goal, leaving)
	if b.syncErr == nil {
		b.failingSince = time.Now()
	}
	b.syncErr = err
	if err != nil {
		if previous == nil { // What it serves can be seen all the same.
			b.outcome.Listeners = b.guessListeners(ctx)
		}
		return
	}
	b.outcome = outcome
	b.synced.Store(&goal)
	wasConfigured := b.isConfigured.Swap(outcome.IsConfigured)
	if wasConfigured != outcome.IsConfigured || len(leaving) > 0 {
		notify.Wake(b.manager.changed)
	}
	isDue := b.reloads.request(outcome.ReloadReason, ended)
	if isDue {
		b.o.OnReloadDue()
	}
}

// failsToServe reports whether a running load balancer has no certificate at all for a name, and is not about to get one.
func (b *Balancer) failsToServe(name https.Name, site plannedSite) bool {
	s := b.verifier.sightings[name]
	return s.leaf == nil && s.premise.isRunning && b.faultOf(name, site, s) != ""
}

func (b *Balancer) guessListeners(ctx context.Context) (all []Listener) {
	for _, addr := range b.o.OpenPorts(ctx) {
		if addr.Port() == httpsPort {
			all = append(all, Listener{Addr: addr})
		}
	}
	return all
}

// syncInOrder ends the redirects to files that are leaving before it takes these away.
func (b *Balancer) syncInOrder(ctx context.Context, goal Goal, leaving []File) (Outcome, error) {
	ending := slices.DeleteFunc(b.withSharers(leaving), func(f File) bool { return goal.has(f.Name) })
	if len(ending) > 0 {
		first := goal
		first.Files = slices.Concat(goal.Files, ending)
		slices.SortFunc(first.Files, func(a, b File) int { return cmp.Compare(a.Name, b.Name) })
		outcome, err := b.outlet.Sync(ctx, first)
		if err != nil {
			return outcome, err
		}
	}
	return b.outlet.Sync(ctx, goal)
}

// withSharers returns a copy of some files, with the names that have shared them in the latest Sync.
func (b *Balancer) withSharers(own []File) []File {
	all := slices.Clone(own)
	isListed := map[string]bool{}
	for _, f := range own {
		isListed[f.Path] = true
	}
	previous := cmp.Or(b.synced.Load(), &Goal{})
	for _, f := range previous.Files {
		if isListed[f.Path] && f.Path != previous.Dir.File(f.Name) {
			all = append(all, f)
		}
	}
	return all
}

func (b *Balancer) syncProblem() string {
	if b.syncErr == nil || time.Since(b.failingSince) < faultDelay/2 {
		return ""
	}
	return "failed to give the load balancer its certificates: " + b.syncErr.Error()
}

// A lockedOutlet lets the store and the [Balancer] take turns.
type lockedOutlet struct {
	mu     sync.Mutex
	outlet Outlet
}

func (l *lockedOutlet) Check(ctx context.Context, drafts []File) (map[https.Name]string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.outlet.Check(ctx, drafts)
}

func (l *lockedOutlet) Sync(ctx context.Context, goal Goal) (Outcome, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.outlet.Sync(ctx, goal)
}

func (l *lockedOutlet) ReadUsers(dir Dir) Users {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.outlet.ReadUsers(dir)
}
