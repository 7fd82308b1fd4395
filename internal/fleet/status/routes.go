package status

import (
	"cmp"
	"slices"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
)

// A Route is the verdict on one.
type Route struct {
	RouteState
	Health Health `json:"health"`
	// Sides are left to the caller, who may show few routes; see [Status.SidesOf].
	Sides []Side `json:"sides"`
	// Note says why it is not well.
	Note string `json:"-"`
	// Site is nil in a cluster without HTTPS. IsHealthOfSite is true if its certificate makes Health worse, so that no rollback helps.
	Site           *Site `json:"-"`
	IsHealthOfSite bool  `json:"-"`
}

// Shown returns the registry's target, or else one that a load balancer has kept. It is zero for an invalid route that none serves.
func (r *Route) Shown() route.Target {
	target := r.Target
	for _, p := range r.Problems {
		target = cmp.Or(target, p.Serves)
	}
	return target
}

// Rank orders routes, the lowest first: outages, other problems, splits, and the rest.
func (r *Route) Rank() int {
	return slices.Index([]bool{r.Health == Outage, r.Health == Degraded, r.Target.IsSplit(), true}, true)
}

func sortRoutes(all []Route) {
	slices.SortFunc(all, func(a, b Route) int { return cmp.Or(a.Rank()-b.Rank(), cmp.Compare(a.Name, b.Name)) })
}

// A routeList has what follows from the routes and the reports about them. It depends on no host and no counter.
type routeList struct {
	routes    []Route // sorted
	reports   []route.Report
	silent    []reports.Member
	problems  []Problem
	kept      map[string][]route.Name   // see [findings.kept]
	unknown   map[string]unknownService // see [findings.unknownServices]
	leads     map[string]lead           // by the names of the routes' services
	isPartial bool
}

// A lead is how the routes lead to a service.
type lead struct {
	// hasShare is true if some route gives it clients. isEssential is true if one has no other service for them.
	hasShare, isEssential bool
}

func newRouteList(v *snapshot.Routes) *routeList {
	running := *v
	running.Reports = slices.Clone(v.Reports)
	for i, r := range running.Reports {
		if r.Stopped { // It knows nothing about health, and is a problem of its services.
			running.Reports[i].Unhealthy = nil
		}
	}
	l := &routeList{reports: running.Reports, silent: v.Silent, leads: map[string]lead{}, isPartial: v.IsPartial}
	found := findings{reports: l.reports}
	for _, state := range RouteStates(&running) {
		r := Route{RouteState: state, Health: found.add(state)}
		if l.isFollowed(state) && !state.Answered {
			l.addLeads(&r, r.Target)
		}
		if len(r.Problems) > 0 {
			r.Note = r.Problems[0].String()
		}
		for _, p := range r.Problems {
			l.addLeads(&r, p.Serves)
		}
		l.routes = append(l.routes, r)
	}
	sortRoutes(l.routes)
	l.problems = found.problems()
	l.kept = found.kept()
	l.unknown = found.unknownServices()
	return l
}

// isFollowed reports whether some load balancer may send requests to the registry's target of a route.
func (l *routeList) isFollowed(s RouteState) bool {
	e := route.Entry{Name: s.Name, FromHost: s.FromHost}
	return len(l.reports) == 0 || len(l.silent) > 0 || slices.ContainsFunc(l.reports, func(r route.Report) bool { return !r.Ignores(e) })
}

func (l *routeList) addLeads(r *Route, target route.Target) {
	if r.Name.IsChallenge() { // Its service has a host only while a certificate is being issued.
		return
	}
	for side := range target.Sides {
		was := l.leads[side.Service]
		l.leads[side.Service] = lead{
			hasShare:    was.hasShare || side.Share > 0 || l.getsClients(target, side.Service),
			isEssential: was.isEssential || !target.IsSplit() || r.Health == Outage,
		}
	}
}

// getsClients reports whether some load balancer sends clients of a target to a service. It prefers the side that is more ready.
func (l *routeList) getsClients(target route.Target, service string) bool {
	return slices.ContainsFunc(l.reports, func(r route.Report) bool {
		return !r.Stopped && target.Among(r.Has).Favor(r.ReadinessOf).ShareOf(service) > 0
	})
}

// reportOf returns what a load balancer reports about routes; nil for nothing.
func (l *routeList) reportOf(b *hoststate.Balancer) *route.Report {
	for i := range l.reports {
		if r := &l.reports[i]; b.Reports() && r.Name == b.Name && r.Config == b.Config && (r.Member == b.Member || r.Member == "" || b.Member == "") {
			return r
		}
	}
	return nil
}

// addRoutes adds the routes and their problems. A route also fails with its services and load balancers, whose problems are listed already.
func (s *Status) addRoutes() {
	l := s.routes
	s.Routes = slices.Clone(l.routes)
	isStopped := len(l.reports) > 0 && !slices.ContainsFunc(l.reports, func(r route.Report) bool { return !r.Stopped })
	isChanged := false
	for i := range s.Routes {
		r := &s.Routes[i]
		health, note := s.countedHealth(r)
		switch {
		case isStopped && len(l.silent) == 0:
			health, note = Outage, noBalancerRuns
		case isStopped:
			health, note = Unknown, "no load balancer is known to run"
		}
		if health.Rank() > r.Health.Rank() {
			r.Health, r.Note, isChanged = health, note, true
		}
	}
	if isChanged {
		sortRoutes(s.Routes)
	}
	for _, p := range l.problems {
		if s.listsAsNewer(l.kept[p.Text]) {
			continue
		}
		if unknown, isUnknown := l.unknown[p.Text]; isUnknown {
			p.Action = s.correction(unknown) + p.Action
		}
		for i := 0; p.Severity == Outage && i < len(l.routes) && l.routes[i].Health == Outage; i++ {
			if string(l.routes[i].Name) == p.Subject {
				p = p.withRollback(s.rollback(&l.routes[i]))
			}
		}
		s.add(s.withKnownOrigins(p))
	}
	if len(l.routes) > 0 {
		s.addUnrouted()
	}
}

// withKnownOrigins returns the problem of a route with those of its origins that exist: services by their prefixes, and load balancers
// that have a fault.
func (s *Status) withKnownOrigins(p Problem) Problem {
	if !p.isEffect {
		return p
	}
	var origins []origin
	for _, o := range p.origins {
		isCause := func(other Problem) bool { return !other.isEffect && slices.Contains(other.origins, o) }
		switch named := s.sides[o.name]; {
		case o.kind == lostHosts && named != nil:
			origins = append(origins, origin{lostHosts, named.services[0].Prefix})
		case o.kind == faultyBalancer && slices.ContainsFunc(s.Problems, isCause):
			origins = append(origins, o)
		}
	}
	return p.dueTo(origins...)
}

// addUnrouted adds the load balancers whose routes are unknown, or that there is none with routes.
func (s *Status) addUnrouted() {
	for _, m := range s.routes.silent {
		if !slices.ContainsFunc(s.Balancers, func(b Balancer) bool { return b.Silent && b.ID == m.Label() }) {
			name := nameOf(m).String()
			p := Problem{Severity: Unknown, Text: "Load balancer " + name + " does not report its routes", Action: actionLbsync, Kind: OfRoute}
			s.add(p.at(origin{absentMachine, m.Name}))
		}
	}
	if len(s.Balancers) > 0 && len(s.routes.reports)+len(s.routes.silent) == 0 {
		s.add(Problem{
			Severity: Degraded, Text: "No load balancer takes routes, so they have no effect", Kind: OfRoute,
			Action: "Turn routes on in lbsync.yaml. HAProxy must be 2.6 or later. See docs/routes.md.",
		})
	}
}
