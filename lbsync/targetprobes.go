package lbsync

import (
	"rollcall/internal/model/pool"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/reach"
)

// hostsToProbe returns those that a balancer without checks has in service, or is about to get. So a new host has its result by the end of
// the reload.
func (t *target) hostsToProbe() (all []reach.Subject) {
	if t.conf.Probed == nil {
		return nil
	}
	failsOpen := map[reach.Place]bool{} // of each host
	for _, h := range t.balancer.View().Hosts {
		if h.State == pool.Up && !h.Leaving {
			failsOpen[reach.Place{Service: h.Service, Addr: h.Addr}] = false
		}
	}
	for i, p := range t.goal.Pools {
		refs := follow.RefReader{Refs: t.goal.Snapshots[i].Refs}
		for _, server := range p.Servers {
			if ref, _ := refs.Find(server.Addr); server.State == pool.Up {
				failsOpen[reach.Place{Service: p.Name, Addr: server.Addr}] = ref.Open
			}
		}
	}
	var users []uint32
	if t.conf.Users != nil {
		users = t.conf.Users()
	}
	for at, isOpen := range failsOpen {
		if isProbed, mayDiffer := t.conf.Probed(at.Service); isProbed {
			all = append(all, reach.Subject{Place: at, MayDiffer: mayDiffer, MayBeBusy: isOpen, Users: users})
		}
	}
	return all
}
