// Package routing is the operator's side of routes: it reads them with what the load balancers report, changes them, and waits until all
// load balancers have a change.
package routing

import (
	"cmp"
	"slices"
	"strings"

	"rollcall/internal/fleet/route"
	"rollcall/lbsync/reports"
)

// A View is what a registry has about routes.
type View struct {
	Entries route.Entries
	Reports []route.Report
	// Silent are the load balancers that take routes and do not report.
	Silent []reports.Member

	members []reports.Member // all, also those that have ended or take no routes
}

// NewView takes the values of [route.Dir] by their absolute keys, those of [route.ReportDir], and those of [reports.MemberDir].
func NewView(routes map[string]string, routeReports, members []string) (v View) {
	for key, value := range routes {
		key = strings.TrimPrefix(key, route.Dir+"/")
		if _, _, isMark := route.ParseMark(key); !isMark {
			v.Entries = append(v.Entries, route.ParseEntry(key, value))
		}
	}
	v.Entries.Sort()
	for _, text := range routeReports {
		if r, err := route.ParseReport(text); err == nil {
			v.Reports = append(v.Reports, r)
		}
	}
	for _, text := range members {
		m, err := reports.ParseMember(text)
		if err != nil {
			continue
		}
		switch v.members = append(v.members, m); {
		case m.Ended || !m.Routes: // Its last report lasts until its TTL is over.
			v.Reports = slices.DeleteFunc(v.Reports, func(r route.Report) bool { return r.Member != "" && wrote(m, r) })
		case m.Routes && !slices.ContainsFunc(v.Reports, func(r route.Report) bool { return wrote(m, r) }):
			v.Silent = append(v.Silent, m)
		}
	}
	return v
}

func wrote(m reports.Member, r route.Report) bool {
	return m.Wrote(reports.Report{Name: r.Name, Config: r.Config, Member: r.Member})
}

// A Status is one route, and what the load balancers do with it.
type Status struct {
	Name route.Name `json:"name"`
	// Target is the registry's. It is zero if that is invalid, or if only load balancers have the route.
	Target   route.Target `json:"target"`
	FromHost bool         `json:"from_host,omitempty"`
	// Balancers are those that report no problem with it.
	Balancers []string `json:"balancers"`
	// Problems leave out a load balancer whose limits withhold the route, unless the route has no other.
	Problems []Problem `json:"problems,omitempty"`
}

// A Problem says why a load balancer does not serve a route as the registry has it.
type Problem struct {
	// Balancer is empty for an invalid route.
	Balancer string `json:"balancer,omitempty"`
	route.Fault
	// Serves is another target that the load balancer has for the name.
	Serves route.Target `json:"serves,omitzero"`
}

// Routes returns all routes of the registry and of the reports, sorted by name.
func (v View) Routes() []Status {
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
	var all []Status
	for e := range v.Entries.Visible {
		all = append(all, v.status(e, reported))
	}
	for name := range lost {
		all = append(all, v.status(route.Entry{Route: route.Route{Name: name}}, reported))
	}
	slices.SortFunc(all, func(a, b Status) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

func (v View) status(e route.Entry, reported []map[route.Name]route.State) Status {
	s := Status{Name: e.Name, Target: e.Target, FromHost: e.FromHost, Balancers: []string{}}
	if e.Fault != (route.Fault{}) {
		s.Problems = []Problem{{Fault: e.Fault}}
	}
	var withheld []Problem
	for i, r := range v.Reports {
		state := reported[i][e.Name]
		if state.Reason.IsWarning() { // It hides no other problem.
			s.Problems, state.Fault = append(s.Problems, Problem{Balancer: r.Balancer(), Fault: state.Fault}), route.Fault{}
		}
		p := Problem{Balancer: r.Balancer(), Fault: cmp.Or(state.Fault, r.Check(e.Route))}
		if r.Error != "" && p.Reason != route.OtherDomain {
			p.Fault = route.Fault{Reason: route.NotApplied, Detail: r.Error}
		}
		if state.Target != e.Target {
			p.Serves = state.Target
		}
		switch {
		case e.Target == route.Target{} && p.Serves == route.Target{}:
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
	return s
}
