// Package routehealth judges routes for "registry status" and the web page: which fail, which need an operator, and what the hosts and
// requests of their services are. It is pure.
package routehealth

import (
	"cmp"
	"slices"

	"rollcall/internal/fleet/route"
	"rollcall/internal/fleet/routing"
	"rollcall/lbsync/reports"
)

// Health is the verdict on a route, in the words that "registry status" has for services.
type Health string

// The verdicts.
const (
	OK Health = "ok"
	// NoBalancer means that no load balancer reports on routes.
	NoBalancer Health = "no_balancer"
	Degraded   Health = "degraded"
	// Outage means that some load balancer has no healthy host for the route's requests.
	Outage Health = "outage"
)

// A Route is a route with its verdict.
type Route struct {
	routing.Status
	Health Health `json:"health"`
}

// Shown returns the registry's target, or else one that a load balancer has kept. It is zero for an invalid route that none serves.
func (r Route) Shown() route.Target {
	target := r.Target
	for _, p := range r.Problems {
		target = cmp.Or(target, p.Serves)
	}
	return target
}

// Rank orders routes, the lowest first: outages, other problems, splits, and the rest.
func (r Route) Rank() int {
	return slices.Index([]bool{r.Health == Outage, r.Health == Degraded, r.Target.IsSplit(), true}, true)
}

// A List has all routes. It depends on no host and no counter, so it is valid until a route or a report about routes changes. The zero
// value has no routes.
type List struct {
	// Routes are sorted by rank and name.
	Routes []Route

	reports  []route.Report
	silent   []reports.Member
	problems []Problem
	// spare has the services of all routes: true for one whose requests all go to another service while it has no healthy host.
	spare map[string]bool
}

// NewList judges the routes of a view.
func NewList(v routing.View) List {
	v.Reports = slices.Clone(v.Reports)
	for i, r := range v.Reports {
		if r.Stopped { // It knows nothing about health, and is a problem of its services.
			v.Reports[i].Unhealthy = nil
		}
	}
	l := List{reports: v.Reports, silent: v.Silent, spare: map[string]bool{}}
	found := newFindings(v.Reports)
	for _, status := range v.Routes() {
		r := Route{status, found.add(status)}
		l.Routes = append(l.Routes, r)
		l.addSpares(r)
	}
	slices.SortStableFunc(l.Routes, func(a, b Route) int { return a.Rank() - b.Rank() })
	l.problems = found.problems()
	return l
}

func (l *List) addSpares(r Route) {
	add := func(target route.Target) {
		for side := range target.Sides {
			wasSpare, isKnown := l.spare[side.Service]
			l.spare[side.Service] = (wasSpare || !isKnown) && target.IsSplit() && r.Health != Outage
		}
	}
	add(r.Target)
	for _, p := range r.Problems {
		add(p.Serves)
	}
}
