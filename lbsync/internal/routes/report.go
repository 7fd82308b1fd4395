package routes

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/publish"
)

const (
	// errorDelay keeps the errors during a reload out of the log and the report.
	errorDelay = 2 * time.Second
	// maxLoggedRoutes is how many changes and new problems of one round have a line of the log each.
	maxLoggedRoutes = 20
	// startTimeout ends [route.Report].Starting, so that a service that never loads is a problem. "registry join" waits as long.
	startTimeout = 30 * time.Second
)

// A reporter reports and logs the rounds of a router.
type reporter struct {
	log        *slog.Logger
	tookEffect chan<- struct{}
	isLoaded   func() bool
	first      *firstRoutes
	began      time.Time // when lbsync started
	publisher  *publish.Publisher
	// inEffect is the latest plan that the load balancer was seen to run, with the readiness that it was made from. Anybody may read it.
	inEffect atomic.Pointer[routePlan]

	failingSince time.Time       // zero: the latest round has worked
	logged       *routePlan      // the latest one that the balancer has run
	findings     route.Findings  // about that one
	direct       map[string]bool // of the latest outcome that was done

	mu     sync.Mutex // guards report
	report route.Report
}

func (r *reporter) succeed(previous *reporter) {
	report := previous.snapshot()
	r.report.Problems = report.Problems // Neither they nor the error are logged again.
	r.report.Error = report.Error
	r.failingSince = previous.failingSince
	r.began = previous.began
	r.logged = previous.logged
	r.findings = previous.findings
	r.direct = previous.direct
	r.publisher.Inherit(previous.publisher)
}

// publish makes the report for a round.
func (r *reporter) publish(plan *routePlan, result outcome, stopped bool) {
	previous := r.snapshot()
	next := previous
	next.Services = plan.services
	next.Loading = r.isLoaded != nil && !r.isLoaded()
	next.Starting = next.Loading && !r.first.areLoaded() && time.Since(r.began) < startTimeout
	next.SetReadiness(plan.readiness)
	next.Stopped, next.Error = stopped, r.lastingError(result.err)
	next.Problems, next.MoreProblems, next.Answers = nil, 0, nil
	if result.done { // Else the latest findings stay, so that they do not come and go with each change.
		r.findings, r.direct = result.findings, result.direct
	}
	next.RoutesOnly = r.direct != nil && !r.direct[route.AnyService] && next.Error == ""
	next.DeadEnd = next.RoutesOnly && !hasBackend(r.direct)
	next.Direct = slices.DeleteFunc(append([]string{route.AnyService}, plan.services...), func(name string) bool { return !r.direct[name] })
	next.Answered = plan.answered(r.findings)
	problems := slices.DeleteFunc(slices.Concat(plan.problems, plan.statesOf(r.findings)), func(p route.State) bool {
		return p.Reason == route.Answered || p.Reason == route.UnknownService && next.AnswersItself(p.Name)
	})
	for _, isServed := range []bool{true, false} {
		for _, p := range problems {
			switch {
			case (p.Target != route.Target{}) != isServed || p.Reason == route.OtherDomain && !isServed:
			case len(next.Problems) < route.MaxProblems:
				next.Problems = append(next.Problems, p)
			default:
				next.MoreProblems++
			}
		}
	}
	if result.done {
		next.Answers = answers(plan, result)
		r.logChanges(plan)
		if r.inEffect.Swap(plan) != plan {
			notify.Wake(r.tookEffect)
		}
	}
	r.logProblems(previous, next)
	if next.Text() != previous.Text() {
		r.mu.Lock()
		r.report = next
		r.mu.Unlock()
		r.publisher.Set(next.Encode)
	}
}

// hasBackend reports whether some rule leads to a backend other than ours for errors.
func hasBackend(direct map[string]bool) bool {
	for name, isTarget := range direct {
		if isTarget && !strings.HasPrefix(name, "rollcall.") {
			return true
		}
	}
	return false
}

// statesOf returns the findings about those routes of the plan that have no other problem.
func (p *routePlan) statesOf(findings route.Findings) (states []route.State) {
	for _, name := range slices.Sorted(maps.Keys(findings)) {
		if rule, found := p.table.Find(name); found && p.faultOf(name) == (route.Fault{}) {
			states = append(states, route.State{Name: name, Target: rule.Target, Fault: findings[name]})
		}
	}
	return states
}

// faultOf returns why the plan differs from the registry for a name.
func (p *routePlan) faultOf(name route.Name) route.Fault {
	if i, found := slices.BinarySearchFunc(p.problems, name, func(s route.State, name route.Name) int { return cmp.Compare(s.Name, name) }); found {
		return p.problems[i].Fault
	}
	return route.Fault{}
}

// answers returns what a balancer that runs a plan does with each name that somebody asks for.
func answers(plan *routePlan, result outcome) map[string]route.State {
	all := make(map[string]route.State, len(plan.from.Questions))
	for id, name := range plan.from.Questions {
		rule, _ := plan.table.Find(name)
		state := route.State{Name: name, Target: rule.Target, Fault: plan.faultOf(name)}
		finding := result.findings[name]
		state.IsAnswered = plan.isAnswered(name, finding)
		if rule.Name == "" && finding.Reason != route.Refused { // It was reviewed as if it had a route.
			finding = route.Fault{}
		}
		switch {
		case state.Reason != "" && !state.IsAnswered:
		case finding.Reason != "" && !finding.Reason.IsWarning() && !state.IsAnswered:
			state.Fault = finding
		case result.isBehind != nil && result.isBehind(name):
			state.Fault = route.Fault{Reason: route.OldWorkers}
		case state.IsAnswered:
			state.Fault = finding
		default:
			state.Fault = rule.HealthFault(plan.readinessOf)
		}
		all[id] = state
	}
	return all
}

// lastingError returns the text of an error once rounds have failed for a while.
func (r *reporter) lastingError(err error) string {
	switch {
	case err == nil:
		r.failingSince = time.Time{}
	case r.failingSince.IsZero():
		r.failingSince = time.Now()
	case time.Since(r.failingSince) >= errorDelay:
		return err.Error()
	}
	return ""
}

func (r *reporter) logProblems(previous, next route.Report) {
	if next.Error != "" && previous.Error == "" {
		r.log.Error("failed to apply routes", "error", next.Error)
	}
	logged := 0
	for _, p := range next.Problems {
		if logged < maxLoggedRoutes && p.Reason != route.AwaitsHost && !slices.Contains(previous.Problems, p) {
			r.log.Warn("route not applied", "route", string(p.Name), "reason", string(p.Reason), "help", p.String(), "target", p.Target.String())
			logged++
		}
	}
}

// logChanges names the routes in which a plan that the balancer runs differs from the one before.
func (r *reporter) logChanges(plan *routePlan) {
	previous := r.logged
	if r.logged = plan; previous == plan {
		return
	}
	logged := 0
	for name, rule := range plan.table.Changes(previous.table) {
		if logged++; logged > maxLoggedRoutes {
			r.log.Info("more routes changed", "routes", len(plan.table))
			return
		}
		if rule.Name == "" {
			r.log.Info("route removed", "route", string(name))
		} else if reason := r.findings[name].Reason; reason == "" || reason == route.Answered || reason.IsWarning() {
			r.log.Info("route applied", "route", string(name), "target", rule.Target.String(), "serves", cmp.Or(rule.To.String(), "503"))
		}
	}
}

// snapshot returns the report. Its Services are nil before the first round.
func (r *reporter) snapshot() route.Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.report
}
