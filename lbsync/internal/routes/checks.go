package routes

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/serving"
)

const (
	// sideProbeInterval is how often the sides of splits are probed, and probeInterval how often other services are: "registry route set"
	// asks about them. With many services that grows to probeGap for each.
	sideProbeInterval = 500 * time.Millisecond
	probeInterval     = 2 * time.Second
	probeGap          = 20 * time.Millisecond
)

// hostChecks has the results by which the guard judges the services of one load balancer: those of its own checks, and of lbsync's
// connections to the hosts that it does not check. Its router's lock guards it.
type hostChecks struct {
	// hasOwn is true if the load balancer reports its checks.
	hasOwn bool
	hosts  []serving.Host // of the latest view
	own    map[serviceHost]ownCheck
	// failing is more recent than the view, and has the hosts whose failures lbsync overrides.
	failing map[string]guard.Failing

	mu     sync.Mutex // guards probes
	probes map[string]probe
}

type serviceHost struct {
	service string
	addr    netip.AddrPort
}

// An ownCheck is what a load balancer says about a host in service.
type ownCheck struct {
	result    guard.Result
	isUp      bool
	isMissing bool // the host has no check
}

// A probe says whether one of some hosts, which are sorted, has accepted a connection.
type probe struct {
	hosts   []netip.AddrPort
	result  guard.Result
	endedAt time.Time
	runs    bool
}

// succeed takes over the results of the previous configuration.
func (c *hostChecks) succeed(previous *hostChecks) {
	previous.mu.Lock()
	defer previous.mu.Unlock()
	c.own = previous.own
	for name, p := range previous.probes {
		c.probes[name] = probe{hosts: p.hosts, result: p.result}
	}
}

// keep forgets the probes of all but some services. It may be called at any time.
func (c *hostChecks) keep(services *routedServices) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.probes, func(name string, _ probe) bool { return !services.has(name) })
}

// look takes what the load balancer reports. While it cannot be seen, the latest results stay.
func (c *hostChecks) look(view serving.View, failing map[string]guard.Failing) {
	c.failing = failing
	isSame := len(view.Hosts) == len(c.hosts) && (len(c.hosts) == 0 || &view.Hosts[0] == &c.hosts[0])
	if !c.hasOwn || view.Stale || isSame {
		return
	}
	previous := c.own
	c.hosts, c.own = view.Hosts, make(map[serviceHost]ownCheck, len(view.Hosts))
	for _, h := range view.Hosts {
		if at := (serviceHost{h.Service, h.Addr}); h.State == pool.Up {
			c.own[at] = previous[at].next(h)
		}
	}
}

// next returns the check after a report. A reload loses all results, and one failure does not take a host out, so both change nothing.
func (c ownCheck) next(h serving.Host) ownCheck {
	c.isUp, c.isMissing = h.Health == "up", h.Health == "unknown"
	switch {
	case c.isUp && !h.CheckFailed && !h.Unchecked:
		c.result = guard.ResultPassed
	case h.Health == "down" && (h.CheckFailed || c.result == guard.ResultPassed):
		c.result = guard.ResultFailed
	}
	return c
}

func (c *hostChecks) needsProbe(at serviceHost) bool { return !c.hasOwn || c.own[at].isMissing }

// readiness returns that of a service.
func (c *hostChecks) readiness(s *follow.Service) route.Readiness {
	snapshot := s.Snapshot()
	if !snapshot.Known {
		return route.Unchecked
	}
	probed := c.probeOf(s.Name)
	return snapshot.Standing.Candidates.Readiness(func(addr netip.AddrPort) guard.Checked {
		at := serviceHost{s.Name, addr}
		if c.needsProbe(at) {
			return guard.Checked{Result: probed.of(addr)}
		}
		if failure := c.failing[s.Name][addr]; failure != 0 && (failure != guard.FailsSinceStart || c.own[at].isUp) {
			return guard.Checked{Result: guard.ResultFailed, Up: c.own[at].isUp, TimedOut: failure == guard.FailsToAnswer}
		}
		return guard.Checked{Result: c.own[at].result, Up: c.own[at].isUp}
	})
}

// bypassedSides returns the services that have a share of a route, and get none of its clients.
func bypassedSides(table route.Table) map[string]bool {
	sides := map[string]bool{}
	for _, rule := range table {
		for side := range rule.Target.Sides {
			if rule.To.IsSplit() && side.Share > 0 && rule.To.ShareOf(side.Service) == 0 {
				sides[side.Service] = true
			}
		}
	}
	return sides
}

// isRemembered reports whether a service has hosts, and this run of lbsync has seen the entry of none of them.
func isRemembered(s *follow.Service) bool {
	refs := s.Snapshot().Refs
	return len(refs) > 0 && !slices.ContainsFunc(refs, func(ref follow.Ref) bool { return ref.Hash != "" })
}

func (c *hostChecks) probeOf(service string) probe {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.probes[service]
}

func (p probe) of(addr netip.AddrPort) guard.Result {
	if _, found := slices.BinarySearchFunc(p.hosts, addr, netip.AddrPort.Compare); found {
		return p.result
	}
	return guard.ResultNone
}

// startProbes begins those that are due for the services of a plan. Each wakes the router when it ends.
func (c *hostChecks) startProbes(ctx context.Context, group *sync.WaitGroup, services []*follow.Service, plan *routePlan, changed chan<- struct{}) {
	usual := max(probeInterval, time.Duration(len(services))*probeGap)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range services {
		interval := usual
		switch {
		case plan.readinessOf(s.Name) == route.Unchecked:
			interval = 0
		case plan.sides[s.Name]:
			interval = sideProbeInterval
		}
		p := c.probes[s.Name]
		if p.runs || time.Since(p.endedAt) < interval {
			continue
		}
		hosts := c.toProbe(s)
		if len(hosts) == 0 {
			c.probes[s.Name] = probe{endedAt: time.Now()}
			continue
		}
		p.runs = true
		c.probes[s.Name] = p
		group.Go(func() { c.probe(ctx, s, hosts, changed) })
	}
}

// toProbe returns the hosts in service that the load balancer does not check, sorted.
func (c *hostChecks) toProbe(s *follow.Service) (hosts []netip.AddrPort) {
	if snapshot := s.Snapshot(); snapshot.Known {
		for _, server := range snapshot.PoolIn("").Servers {
			if server.State == pool.Up && c.needsProbe(serviceHost{s.Name, server.Addr}) {
				hosts = append(hosts, server.Addr)
			}
		}
	}
	slices.SortFunc(hosts, netip.AddrPort.Compare)
	return hosts
}

// probe connects to hosts, and signals a new result.
func (c *hostChecks) probe(ctx context.Context, s *follow.Service, hosts []netip.AddrPort, changed chan<- struct{}) {
	next := probe{hosts: hosts, result: guard.ResultFailed}
	if s.Accepts(ctx, hosts) {
		next.result = guard.ResultPassed
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	previous := c.probes[s.Name]
	if ctx.Err() != nil {
		next.hosts, next.result = previous.hosts, previous.result
	}
	next.endedAt = time.Now()
	if c.probes[s.Name] = next; next.result != previous.result || !slices.Equal(next.hosts, previous.hosts) {
		notify.Wake(changed)
	}
}
