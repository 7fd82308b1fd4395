package routes

import (
	"errors"
	"slices"
	"sync"

	"rollcall/internal/model/route"
	"rollcall/registry/client"
)

// firstRoutes follows the routes of the first plan that a load balancer runs, until none of them waits. Later routes do not count, so
// constant changes cannot prolong the start. It is safe for concurrent use.
type firstRoutes struct {
	mu       sync.Mutex // guards what follows
	isListed bool
	waiting  map[route.Name]bool
}

// confirm records that the load balancer runs a plan.
func (f *firstRoutes) confirm(plan *routePlan) {
	if plan == nil || plan.from == nil || !plan.from.Known || f.areLoaded() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	waiting := map[route.Name]bool{}
	for e := range plan.from.Entries.Visible {
		isFirst := !f.isListed || f.waiting[e.Name]
		if isFirst && plan.waitsFor(e) {
			waiting[e.Name] = true
		}
	}
	f.waiting = waiting
	f.isListed = true
}

func (f *firstRoutes) areLoaded() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.isListed && len(f.waiting) == 0
}

// waitsFor reports whether a route lacks a backend that is about to be loaded, or the first check of its hosts.
func (p *routePlan) waitsFor(e route.Entry) bool {
	if e.Fault != (route.Fault{}) {
		return false
	}
	for side := range e.Target.Sides {
		_, isLoaded := slices.BinarySearch(p.services, side.Service)
		isComing := !isLoaded && p.expects(side.Service)
		if isComing || p.readinessOf(side.Service) == route.Unchecked {
			return true
		}
	}
	return false
}

// HasFirstRoutes reports whether the load balancer runs the routes that the registry had at the start. It ignores those that no wait
// would repair: invalid ones, those without hosts, and all of them if lbsync may not read them. The router may be nil.
func (r *Router) HasFirstRoutes() bool {
	if r == nil || r.first.areLoaded() {
		return true
	}
	refusal, isRefused := errors.AsType[*client.Error](r.o.Routes.Snapshot().Err)
	return isRefused && refusal.Code == client.CodeUnauthorized
}
