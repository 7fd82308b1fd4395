package status

import (
	"cmp"
	"slices"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
)

// A RouteState is one route, and what the load balancers do with it.
type RouteState struct {
	Name route.Name `json:"name"`
	// Target is the registry's. It is zero if that is invalid, or if only load balancers have the route.
	Target   route.Target `json:"target"`
	FromHost bool         `json:"from_host,omitempty"`
	// Answered is true if a rule of the operator's responds to its requests on each load balancer that has it.
	Answered bool `json:"answered,omitempty"`
	// Balancers are those that report no problem with it.
	Balancers []reports.BalancerName `json:"balancers"`
	// Problems leave out a load balancer whose limits withhold the route, unless the route has no other.
	Problems []RouteFault `json:"problems,omitempty"`
}

// A RouteFault says why a load balancer does not serve a route as the registry has it.
type RouteFault struct {
	// Balancer is empty for an invalid route.
	Balancer reports.BalancerName `json:"balancer,omitzero"`
	route.Fault
	// Serves is another target that the load balancer has for the name.
	Serves route.Target `json:"serves,omitzero"`
}

// RouteStates returns all routes of the registry and of the reports, sorted by name.
func RouteStates(v *snapshot.Routes) []RouteState {
	reported, lost := make([]map[route.Name]route.State, len(v.Reports)), map[route.Name]bool{}
	for i, r := range v.Reports {
		reported[i] = map[route.Name]route.State{}
		for _, p := range r.Problems {
			if _, there := v.Entries.Find(p.Name); !there && p.Reason == route.NotInRegistry {
				lost[p.Name] = true
			}
			reported[i][p.Name] = p
		}
	}
	var all []RouteState
	for e := range v.Entries.Visible {
		all = append(all, stateOf(v, e, reported))
	}
	for name := range lost {
		all = append(all, stateOf(v, route.Entry{Name: name}, reported))
	}
	slices.SortFunc(all, func(a, b RouteState) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

func stateOf(v *snapshot.Routes, e route.Entry, reported []map[route.Name]route.State) RouteState {
	s := RouteState{Name: e.Name, Target: e.Target, FromHost: e.FromHost, Balancers: []reports.BalancerName{}}
	if e.Fault != (route.Fault{}) {
		s.Problems = []RouteFault{{Fault: e.Fault}}
	}
	var withheld []RouteFault
	answering := 0
	for i, r := range v.Reports {
		state := reported[i][e.Name]
		if state.Reason.IsWarning() { // It hides no other problem.
			s.Problems, state.Fault = append(s.Problems, RouteFault{Balancer: r.BalancerName(), Fault: state.Fault}), route.Fault{}
		}
		p := RouteFault{Balancer: r.BalancerName(), Fault: cmp.Or(state.Fault, r.Check(e.Route))}
		if r.Error != "" && p.Reason != route.OtherDomain {
			p.Fault = route.Fault{Reason: route.NotApplied, Detail: r.Error}
		}
		if state.Target != e.Target {
			p.Serves = state.Target
		}
		switch {
		case e.Target == route.Target{} && p.Serves == route.Target{}:
		case r.AnswersItself(e.Name) && r.Error == "" && state.Reason == "":
			s.Balancers = append(s.Balancers, p.Balancer)
			answering++
		case isAboutToServe(r, p) && isServed(v, e.Route):
		case p.Reason == "", p.Reason == route.NotChecked:
			s.Balancers = append(s.Balancers, p.Balancer)
		case (p.Reason == route.OtherDomain || p.Reason == route.ServiceDenied) && p.Serves == route.Target{}:
			withheld = append(withheld, p)
		default:
			s.Problems = append(s.Problems, p)
		}
	}
	if len(s.Balancers)+len(s.Problems) == 0 {
		s.Problems = withheld
	}
	s.Answered = answering > 0 && answering == len(s.Balancers)+len(s.Problems)
	return s
}

// isAboutToServe reports whether a fault says only that a load balancer has not finished its start. Its probes keep visitors away.
func isAboutToServe(r route.Report, p RouteFault) bool {
	return r.Starting && (p.Reason == route.UnknownService || p.Reason == route.AwaitsHost)
}

// isServed reports whether some running load balancer has healthy hosts for a route.
func isServed(v *snapshot.Routes, wanted route.Route) bool {
	return slices.ContainsFunc(v.Reports, func(r route.Report) bool { return !r.Stopped && r.Check(wanted) == route.Fault{} })
}
