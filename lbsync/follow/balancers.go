package follow

import (
	"maps"
	"net/netip"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/traffic"
	"rollcall/lbsync/guard"
)

// A balancer is what one target reports about a service.
type balancer struct {
	backend  guard.Backend
	failing  guard.Failing
	progress map[netip.AddrPort]traffic.Progress
}

// SetBalancer says what the configuration of a target's balancer has for the service, and which hosts fail its checks.
func (s *Service) SetBalancer(target string, backend guard.Backend, failing guard.Failing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.balancers[target]
	if was.backend != backend || !maps.Equal(was.failing, failing) {
		notify.Wake(s.dirty)
	}
	s.balancers[target] = balancer{backend, failing, was.progress}
}

// SetProgress says what the requests of a target's balancer show about the hosts whose checks time out.
func (s *Service) SetProgress(target string, progress map[netip.AddrPort]traffic.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.balancers[target]
	if maps.Equal(b.progress, progress) {
		return
	}
	b.progress = progress
	s.balancers[target] = b
	notify.Wake(s.dirty)
}

// joinBalancersLocked makes one of all. They get the same pool, so it fails open only if each of them would.
func (s *Service) joinBalancersLocked() (all balancer) {
	first := true
	all.progress = map[netip.AddrPort]traffic.Progress{}
	for _, b := range s.balancers {
		if first {
			all.failing, first = maps.Clone(b.failing), false
		}
		all.backend = all.backend.Join(b.backend)
		for addr, progress := range b.progress {
			all.progress[addr] = max(all.progress[addr], progress)
		}
		for addr, failure := range all.failing {
			switch {
			case b.failing[addr] == 0:
				delete(all.failing, addr)
			case failure == guard.FailsToConnect: // It takes all of them to presume a host dead.
				all.failing[addr] = b.failing[addr]
			}
		}
	}
	return all
}
