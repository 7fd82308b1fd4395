package lbsync

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"rollcall/internal/fleet/route"
	"rollcall/lbsync/follow"
)

// What a router reports and logs of its rounds.

// publish makes the report for a round.
func (r *router) publish(plan *routePlan, result outcome, stopped bool) {
	previous := r.snapshot()
	next := previous
	next.Services, next.Unhealthy, next.Readiness = plan.services, slices.Sorted(maps.Keys(plan.readiness)), maps.Clone(plan.readiness)
	maps.DeleteFunc(next.Readiness, func(_ string, r route.Readiness) bool { return r == route.Unready })
	next.Stopped, next.Error = stopped, r.lastingError(result.err)
	next.Problems, next.MoreProblems, next.Answers = nil, 0, nil
	if result.done { // Else the latest findings stay, so that they do not come and go with each change.
		r.findings, r.direct = result.findings, result.direct
	}
	if next.RoutesOnly, next.Direct = r.direct != nil && next.Error == "", nil; next.RoutesOnly {
		next.Direct = slices.DeleteFunc(slices.Clone(plan.services), func(name string) bool { return !r.direct[name] })
	}
	problems := slices.Concat(plan.problems, plan.statesOf(r.findings))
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
			follow.Wake(r.tookEffect)
		}
	}
	r.logProblems(previous, next)
	if next.Text() != previous.Text() {
		r.mu.Lock()
		next.Member = r.report.Member
		r.report = next
		r.mu.Unlock()
		follow.Wake(r.reported)
	}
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
		switch finding := result.findings[name]; {
		case state.Reason != "":
		case finding.Reason != "" && !finding.Reason.IsWarning():
			state.Fault = finding
		case result.isBehind != nil && result.isBehind(name):
			state.Reason = route.OldWorkers
		default:
			state.Fault = rule.HealthFault(plan.readinessOf)
		}
		all[id] = state
	}
	return all
}

// lastingError returns the text of an error once rounds have failed for a while.
func (r *router) lastingError(err error) string {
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

func (r *router) logProblems(previous, next route.Report) {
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
func (r *router) logChanges(plan *routePlan) {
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
		} else {
			r.log.Info("route applied", "route", string(name), "target", rule.Target.String(), "serves", cmp.Or(rule.To.String(), "503"))
		}
	}
}

// snapshot returns the report. Its Services are nil before the first round.
func (r *router) snapshot() route.Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.report
}

// setMember records the id of the balancer, once it has one.
func (r *router) setMember(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Member = cmp.Or(id, r.report.Member)
}

// RouteStatus is what a balancer does with the routes.
type RouteStatus struct {
	// Count is how many it has.
	Count int `json:"count"`
	// Error, Problems and MoreProblems are those of [route.Report].
	Error        string        `json:"error,omitempty"`
	Problems     []route.State `json:"problems,omitempty"`
	MoreProblems int           `json:"more_problems,omitempty"`
}

// status returns nil for a nil router.
func (r *router) status() *RouteStatus {
	if r == nil || r.plan.Load() == nil {
		return nil
	}
	report := r.snapshot()
	return &RouteStatus{len(r.plan.Load().table), report.Error, report.Problems, report.MoreProblems}
}
