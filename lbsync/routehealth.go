package lbsync

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"rollcall/lbsync/follow"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/timing"
)

// Which services a router takes for healthy.

// sideProbeInterval is how often the sides of splits are probed.
const sideProbeInterval = 500 * time.Millisecond

func (r *router) isHealthy(s *follow.Service, working map[string]int) bool {
	if slices.Contains(*r.dead.Load(), s.Name) {
		return false
	}
	if working != nil {
		return working[s.Name] > 0
	}
	snapshot := s.Snapshot()
	return !snapshot.Known || len(hostsInService(snapshot)) > 0
}

func hostsInService(s follow.Snapshot) (hosts []netip.AddrPort) {
	for _, server := range s.PoolIn("").Servers {
		if server.State == pool.Up {
			hosts = append(hosts, server.Addr)
		}
	}
	return hosts
}

// probeSides finds the routed services of which no host accepts connections, until ctx ends. It probes only where that changes a route:
// the sides of splits, and services without a live host.
func (r *router) probeSides(ctx context.Context) {
	for timing.Sleep(ctx, sideProbeInterval); ctx.Err() == nil; timing.Sleep(ctx, sideProbeInterval) {
		inSplit := map[string]bool{} // by the routed services
		for _, rule := range r.plan.Load().table {
			for side := range rule.Target.Sides {
				inSplit[side.Service] = inSplit[side.Service] || rule.Target.IsSplit()
			}
		}
		services := r.services.Load().all
		dead := make([]string, len(services))
		var group sync.WaitGroup
		for i, s := range services {
			if isSide, isRouted := inSplit[s.Name]; !isRouted || !isSide && s.HasLiveHost() {
				continue
			}
			group.Go(func() {
				if hosts := hostsInService(s.Snapshot()); len(hosts) > 0 && !s.Accepts(ctx, hosts) {
					dead[i] = s.Name
				}
			})
		}
		group.Wait()
		r.dead.Store(new(slices.DeleteFunc(dead, func(name string) bool { return name == "" })))
		follow.Wake(r.changed)
	}
}
