package status

import (
	"cmp"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
)

const actionList = `Run "registry route ls". See docs/troubleshooting.md.`

// eitherSide stands between the services of a split that both lack healthy hosts.
const eitherSide = " or "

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
	names   groups[cause, route.Name]
}

// add records the problems of a route, and returns its verdict.
func (f *findings) add(s RouteState) Health {
	switch {
	case len(s.Problems) == 0 && len(s.Balancers) == 0:
		return NoBalancer
	case len(s.Problems) == 0:
		return OK
	}
	var at groups[cause, string]
	for _, p := range s.Problems {
		for _, c := range f.causesOf(s, p) {
			at.add(c, p.Balancer.String())
		}
	}
	health := Degraded
	for c, balancers := range at.all {
		if health = health.orWorse(c.severity()); !c.isOutage || len(balancers) < len(f.reports) {
			c.balancers = Some(balancers)
		}
		f.names.add(c, s.Name)
	}
	return health
}

// named returns the reports of the load balancers with a name. Clones share one.
func (f *findings) named(balancer reports.BalancerName) []route.Report {
	return slices.DeleteFunc(slices.Clone(f.reports), func(r route.Report) bool { return r.BalancerName() != balancer })
}

// causesOf returns why a load balancer fails a route's requests, if it does, and why it does not serve the route as it is written.
func (f *findings) causesOf(s RouteState, p RouteFault) (all []cause) {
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
	if !isSaid && !f.isOverload(p, target) {
		isLastResort := p.Reason == route.NoHealthyHost && slices.ContainsFunc(f.named(p.Balancer), func(r route.Report) bool {
			return target.Among(r.Has).Favor(r.ReadinessOf).ShareOf(p.Detail) > 0
		})
		all = append(all, cause{Fault: p.Fault, isLastResort: isLastResort})
	}
	return all
}

// isOverload reports whether a fault says only that a service is busy, while the route keeps its shares. That is a problem of the service.
func (f *findings) isOverload(p RouteFault, target route.Target) bool {
	return p.Reason == route.NoHealthyHost && slices.ContainsFunc(f.named(p.Balancer), func(r route.Report) bool {
		return r.ReadinessOf(p.Detail) == route.Busy && target.Favor(r.ReadinessOf) == target
	})
}

// outage returns why a load balancer has no host for a target; zero if it has one, or is stopped.
func (f *findings) outage(balancer reports.BalancerName, target route.Target) route.Fault {
	for _, r := range f.named(balancer) {
		switch known := target.Among(r.Has); {
		case r.Stopped || target.First == "" || r.CanServe(target):
		case known.First == "":
			return route.Fault{Reason: route.UnknownService, Detail: target.First}
		case known.IsSplit():
			return route.Fault{Reason: route.NoHealthyHost, Detail: known.First + eitherSide + known.Second}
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
			fault := route.Fault{Reason: route.NotApplied, Detail: r.Error}
			p := Problem{Severity: Degraded, Kind: OfRoute, Text: about + ": " + fault.String(), Action: actionLbsync}
			all = append(all, p.at(origin{faultyBalancer, r.Balancer()}))
		}
		if r.MoreProblems > 0 {
			all = append(all, Problem{Severity: Degraded, Kind: OfRoute, Text: about + " has problems with " + text.Count(r.MoreProblems, "more route") + " than it reports by name", Action: actionList})
		}
	}
	for c, names := range f.names.all {
		p := Problem{Severity: c.severity(), Kind: OfRoute, Text: c.sentence(names), Action: c.action(names[0])}
		if len(names) == 1 {
			p.Subject = string(names[0])
		}
		switch c.Reason {
		case route.NoHealthyHost:
			first, second, _ := strings.Cut(c.Detail, eitherSide)
			p = p.dueTo(origin{lostHosts, first}, origin{lostHosts, second})
		case route.AwaitsHost, route.UnknownService:
			p = p.dueTo(origin{faultyBalancer, c.balancers})
		default:
		}
		all = append(all, p)
	}
	return all
}

// unknownServices returns the services that some load balancers lack, by the texts of their problems.
func (f *findings) unknownServices() map[string]unknownService {
	all := map[string]unknownService{}
	for c, names := range f.names.all {
		if c.Reason == route.UnknownService || c.Reason == route.AwaitsHost {
			all[c.sentence(names)] = unknownService{name: c.Detail, firstRoute: names[0]}
		}
	}
	return all
}

// kept returns the routes that load balancers keep against the registry, by the texts of their problems.
func (f *findings) kept() map[string][]route.Name {
	kept := map[string][]route.Name{}
	for c, names := range f.names.all {
		if c.Reason == route.NotInRegistry {
			kept[c.sentence(names)] = names
		}
	}
	return kept
}

func (c cause) severity() Health {
	if c.isOutage {
		return Outage
	}
	return Degraded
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
		return "Requests to " + Some(names) + " fail" + at + ": no healthy host in service " + c.Detail
	case c.isOutage:
		return "Requests to " + Some(names) + " fail" + at + ": " + c.String()
	case c.isLastResort:
		return routes + Some(names) + at + ": " + c.String() + "; its failing or terminating hosts still get the requests"
	case c.Reason == route.NoHealthyHost:
		return routes + Some(names) + at + ": " + c.String() + "; the other service gets its share"
	}
	return routes + Some(names) + at + ": " + c.String()
}

// action is for the first of the routes with the cause.
func (c cause) action(name route.Name) string {
	set := command("route", "set", string(name), "SERVICE")
	remove := command("route", "rm", string(name))
	switch c.Reason {
	case route.NoHealthyHost:
		return `Run "registry hosts", then fix or undrain the hosts. Or change the route with ` + set + "."
	case route.AwaitsHost:
		return "Register a host of the service. Or change the route with " + set + ", or remove it with " + remove + "."
	case route.UnknownService:
		return "Register a host of the service, and check services in lbsync.yaml. Or change the route with " + set +
			", or remove it with " + remove + "."
	case route.InvalidName:
		return `Remove the key with "registry rm", and use "registry route set".`
	case route.InvalidTarget:
		return "Correct the route with " + set + "."
	case route.OtherDomain, route.ServiceDenied, route.HostDenied:
		return "Change routes in lbsync.yaml, or remove the route with " + remove + "."
	case route.Shadowed, route.SharesIgnored, route.UnsafeRule, route.NameLeaks:
		return "Correct the load balancer's configuration, and reload it. See docs/reference/route-rules.md."
	default:
		return actionList
	}
}
