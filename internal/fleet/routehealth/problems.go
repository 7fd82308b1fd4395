package routehealth

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/route"
	"rollcall/internal/fleet/routing"
	"rollcall/lbsync/reports"
)

// A Problem is about all routes with the same cause, or about a load balancer.
type Problem struct {
	Text string
	// Action is what to do.
	Action string
	// IsOutage is true if requests fail now, and IsUnknown if they may.
	IsOutage, IsUnknown bool
	// Route is the only one that it is about; empty for several or none.
	Route route.Name
}

const (
	actionLbsync = `Run "registry lbsync status" on the load balancer.`
	actionList   = `Run "registry route ls". See docs/troubleshooting.md.`
)

// Problems returns what needs an operator. hasBalancers says whether any load balancer reports hosts. isMissed reports whether the caller
// already lists a load balancer as silent.
func (l List) Problems(hasBalancers bool, isMissed func(reports.Member) bool) []Problem {
	all := slices.Clone(l.problems)
	if len(l.Routes) == 0 {
		return all
	}
	for _, m := range l.silent {
		if name := (reports.Report{Name: m.Name, Config: m.Config}).Balancer(); !isMissed(m) {
			all = append(all, Problem{Text: "Load balancer " + name + " does not report its routes", Action: actionLbsync, IsUnknown: true})
		}
	}
	if hasBalancers && len(l.reports)+len(l.silent) == 0 {
		all = append(all, Problem{
			Text: "No load balancer takes routes, so they have no effect", Action: "Turn routes on in lbsync.yaml. See docs/routes.md.",
		})
	}
	return all
}

// A cause is what routes with one problem have in common.
type cause struct {
	route.Fault
	isOutage bool
	// isLastResort is true if the service without a healthy host keeps its requests.
	isLastResort bool
	// balancers are empty for an invalid route, and for requests that fail everywhere.
	balancers string
}

// findings collect the names of routes by cause.
type findings struct {
	reports []route.Report
	// byName has the reports by [route.Report.Balancer]. Clones share a name.
	byName map[string][]route.Report
	causes []cause
	names  map[cause][]route.Name
}

func newFindings(all []route.Report) *findings {
	f := &findings{reports: all, byName: map[string][]route.Report{}, names: map[cause][]route.Name{}}
	for _, r := range all {
		f.byName[r.Balancer()] = append(f.byName[r.Balancer()], r)
	}
	return f
}

// add records the problems of a route, and returns its verdict.
func (f *findings) add(s routing.Status) Health {
	switch {
	case len(s.Problems) == 0 && len(s.Balancers) == 0:
		return NoBalancer
	case len(s.Problems) == 0:
		return OK
	}
	health, causes, at := Degraded, []cause{}, map[cause][]string{}
	for _, p := range s.Problems {
		for _, c := range f.causesOf(s, p) {
			if at[c] = append(at[c], p.Balancer); len(at[c]) == 1 {
				causes = append(causes, c)
			}
		}
	}
	for _, c := range causes {
		if c.isOutage {
			health = Outage
		}
		if !c.isOutage || len(at[c]) < len(f.reports) {
			c.balancers = some(at[c])
		}
		if f.names[c] = append(f.names[c], s.Name); len(f.names[c]) == 1 {
			f.causes = append(f.causes, c)
		}
	}
	return health
}

// causesOf returns why a load balancer fails a route's requests, if it does, and why it does not serve the route as it is written.
func (f *findings) causesOf(s routing.Status, p routing.Problem) (all []cause) {
	target := p.Serves
	if slices.Contains([]route.Reason{route.NoHealthyHost, route.UnknownService, route.SharesIgnored}, p.Reason) {
		target = cmp.Or(target, s.Target)
	}
	fault := f.outage(p.Balancer, target)
	if fault.Reason != "" {
		all = append(all, cause{Fault: fault, isOutage: true})
	}
	isOfSide := p.Reason == route.NoHealthyHost || p.Reason == route.UnknownService
	isSaid := p.Reason == route.NotApplied || isOfSide && fault.Reason != "" && target == s.Target // The first is one problem of the load balancer.
	if !isSaid {
		isLastResort := p.Reason == route.NoHealthyHost && slices.ContainsFunc(f.byName[p.Balancer], func(r route.Report) bool {
			return target.Among(r.Has).Favor(r.ReadinessOf).ShareOf(p.Detail) > 0
		})
		all = append(all, cause{Fault: p.Fault, isLastResort: isLastResort})
	}
	return all
}

// outage returns why a load balancer has no host for a target; zero if it has one, or is stopped.
func (f *findings) outage(balancer string, target route.Target) route.Fault {
	for _, r := range f.byName[balancer] {
		switch known := target.Among(r.Has); {
		case r.Stopped || target.First == "" || r.CanServe(target):
		case known.First == "":
			return route.Fault{Reason: route.UnknownService, Detail: target.First}
		case known.IsSplit():
			return route.Fault{Reason: route.NoHealthyHost, Detail: known.First + " or " + known.Second}
		default:
			return route.Fault{Reason: route.NoHealthyHost, Detail: known.First}
		}
	}
	return route.Fault{}
}

func (f *findings) problems() (all []Problem) {
	for _, r := range f.reports {
		about := "Load balancer " + r.Balancer()
		if r.Error != "" {
			all = append(all, Problem{Text: about + ": " + route.Fault{Reason: route.NotApplied, Detail: r.Error}.String(), Action: actionLbsync})
		}
		if r.MoreProblems > 0 {
			all = append(all, Problem{Text: about + " has problems with " + text.Count(r.MoreProblems, "more route") + " than it reports by name", Action: actionList})
		}
	}
	for _, c := range f.causes {
		names := f.names[c]
		p := Problem{Text: c.sentence(names), Action: c.action(), IsOutage: c.isOutage}
		if len(names) == 1 {
			p.Route = names[0]
		}
		all = append(all, p)
	}
	return all
}

func (c cause) sentence(names []route.Name) string {
	at, routes := "", "Route "
	if c.balancers != "" {
		at = " on " + c.balancers
	}
	if len(names) > 1 {
		routes = "Routes "
	}
	switch {
	case c.isOutage && c.Reason == route.NoHealthyHost:
		return "Requests to " + some(names) + " fail" + at + ": no healthy host in service " + c.Detail
	case c.isOutage:
		return "Requests to " + some(names) + " fail" + at + ": " + c.String()
	case c.isLastResort:
		return routes + some(names) + at + ": " + c.String() + "; its failing or terminating hosts still get the requests"
	case c.Reason == route.NoHealthyHost:
		return routes + some(names) + at + ": " + c.String() + "; the other service gets its share"
	}
	return routes + some(names) + at + ": " + c.String()
}

func (c cause) action() string {
	switch c.Reason {
	case route.NoHealthyHost:
		return `Run "registry hosts", then fix or undrain the hosts. Or change the route with "registry route set".`
	case route.UnknownService, route.AwaitsHost:
		return `Register a host of the service, and check services in lbsync.yaml. Or change the route with "registry route set".`
	case route.InvalidName:
		return `Remove the key with "registry rm", and use "registry route set".`
	case route.InvalidTarget:
		return `Correct the route with "registry route set".`
	case route.OtherDomain, route.ServiceDenied, route.HostDenied:
		return `Change routes in lbsync.yaml, or remove the route with "registry route rm".`
	case route.Shadowed, route.SharesIgnored, route.UnsafeRule, route.NameLeaks:
		return "Correct the load balancer's configuration, and reload it. See docs/routes.md."
	default:
		return actionList
	}
}

// some lists the first few names.
func some[T ~string](names []T) string {
	const most = 3
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", some(names[:most-1]), len(names)-most+1)
	}
	words := make([]string, len(names))
	for i, name := range names {
		words[i] = string(name)
	}
	return strings.Join(words, ", ")
}
