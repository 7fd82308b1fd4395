package follow

import (
	"maps"

	"rollcall/lbsync/guard"
)

// A balancer is what one target reports about a service.
type balancer struct {
	backend guard.Backend
	failing guard.Failing
}

// SetBalancer says what the configuration of a target's balancer has for the service, and which hosts fail its checks.
func (s *Service) SetBalancer(target string, backend guard.Backend, failing guard.Failing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if was := s.balancers[target]; was.backend != backend || !maps.Equal(was.failing, failing) {
		Wake(s.dirty)
	}
	s.balancers[target] = balancer{backend, failing}
}

// joinBalancersLocked makes one of all. They get the same pool, so it fails open only if each of them would.
func (s *Service) joinBalancersLocked() (all balancer) {
	first := true
	for _, b := range s.balancers {
		if first {
			all.failing, first = maps.Clone(b.failing), false
		}
		all.backend = all.backend.Join(b.backend)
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
