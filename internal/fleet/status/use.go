package status

import (
	"slices"

	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
)

// A use is what one load balancer needs a service for. Only a service that is needed can have an outage.
type use int

const (
	needed      use = iota // Requests may fail without it.
	spare                  // It is only a side of splits, whose other sides take its share.
	idleDefault            // It only gets the requests that match no route, and none of those fails.
	unused                 // Nothing leads to it.
)

// useAt returns the use of the service at a load balancer. In doubt it is needed.
func (j serviceJudge) useAt(b *hoststate.Balancer) use {
	l := j.status.routes
	r := l.reportOf(b)
	if r == nil || l.isPartial || r.Error != "" || r.MoreProblems > 0 || !r.Has(b.Service) {
		return needed
	}
	lead, isSide := l.leads[b.Service]
	_, isDirect := slices.BinarySearch(r.Direct, b.Service)
	_, isComputed := slices.BinarySearch(r.Direct, route.AnyService)
	isAbandoned := isComputed && b.Traffic.Verdict == traffic.Idle && len(j.Entries)+len(j.Missing) == 0 // That speaks for such a rule.
	isCatchAll := j.isDefault() && len(l.leads) > 0
	// The counters overrule the files, which the load balancer may not run.
	hurts := (countedOutage(b) != "" || b.Traffic.Verdict == traffic.Degraded) && !b.Traffic.LeftOver
	mayFailVisitors := !isSide && (!b.IsCounted() || b.Traffic.Failed > 0) // It may be a quiet site without a route.
	switch {
	case isCatchAll && !isSide && j.isVacantDefault(): // The site uses only routes.
		return unused
	case lead.isEssential, isDirect && (!isCatchAll || mayFailVisitors):
		return needed
	case isDirect && !lead.hasShare && countedOutage(b) == "":
		return idleDefault
	case !isDirect && !lead.hasShare && !hurts && (r.RoutesOnly || isAbandoned):
		return unused
	case isSide && isSpare(b, r):
		return spare
	}
	return needed
}

// hasRuleAt reports whether a load balancer's own configuration leads to the service. One that takes no routes has nothing else.
func (j serviceJudge) hasRuleAt(b *hoststate.Balancer) bool {
	r := j.status.routes.reportOf(b)
	if r == nil {
		return b.Reports()
	}
	if !r.Has(b.Service) { // It is TCP, or not loaded yet.
		_, isRouted := j.status.routes.leads[b.Service]
		return !isRouted
	}
	_, isDirect := slices.BinarySearch(r.Direct, b.Service)
	return isDirect
}

// isSpare reports whether a load balancer sends no new request to a side of splits that would fail there.
func isSpare(b *hoststate.Balancer, r *route.Report) bool {
	isBypassed := !r.IsHealthy(b.Service)
	_, working := b.Serving()
	switch {
	case r.Stopped:
		return false
	case countedOutage(b) != "":
		return isBypassed && b.Traffic.LeftOver
	}
	return working > 0 || isBypassed
}
