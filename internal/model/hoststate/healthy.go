package hoststate

import (
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/reports"
)

// Every answer to "is another host healthy?" comes from [Service.others]. The questions differ in how much evidence they need.

// others returns the hosts of a load balancer that count, besides those that are drained or leave. Two keys with one address are one host.
func (s *Service) others(b *Balancer, leaving []string, now time.Time, counts func(name string) bool) (names []string) {
	counted := map[netip.AddrPort]bool{}
	for _, name := range leaving {
		for _, addr := range b.AppendAddresses(nil, name) {
			counted[addr] = true
		}
	}
	for name, addr := range b.Addresses {
		if _, isDrained := s.drainOf(name, now); !isDrained && !counted[addr] && counts(name) {
			counted[addr] = true
			names = append(names, name)
		}
	}
	return names
}

// works reports whether a host is in service and not known to fail. After each reload, all are unchecked for a moment.
func works(v Verdict) bool {
	return v.InService() && v.State() != Unhealthy && v.Reason != Replica
}

// takesRequests reports whether a host gets requests, or will when others fail.
func takesRequests(v Verdict) bool {
	return v.Healthy() || v.State() == Active && v.Reason != StickyClients
}

// Loses reports whether a load balancer may lose anything with some hosts. It loses nothing with a replica, or with a host that is unhealthy or
// drained already. One that lbsync cannot connect to may still get requests.
func (b *Balancer) Loses(leaving []string) bool {
	return !b.Stopped && slices.ContainsFunc(leaving, func(name string) bool {
		v := b.Of(Host{Key: name})
		return takesRequests(v) || v.State() == Unknown || v.Reason == Unreachable
	})
}

// MustKeep returns how many healthy hosts a load balancer needs besides some that it [Balancer.Loses], if an operator asks for a minimum.
// Outliers are not among the healthy ones, so each that leaves lowers the minimum. One host must take over.
func (b *Balancer) MustKeep(leaving []string, minimum int) int {
	if b.Loses(slices.DeleteFunc(slices.Clone(leaving), b.IsOutlier)) {
		return minimum
	}
	return min(minimum, max(1, minimum-len(leaving)))
}

// HealthyWithout returns the other hosts that are proven healthy at a load balancer: their entries are up, they pass its checks
// with their present values, and they are no outliers.
func (s *Service) HealthyWithout(b *Balancer, leaving []string, now time.Time) []string {
	return s.others(b, leaving, now, func(name string) bool {
		entry, there := s.Entries[name]
		passes := there && WantsTraffic(entry.Value) && b.Of(Host{Key: name, Hash: reports.ValueHash(entry.Value)}).Healthy()
		return passes && !b.IsOutlier(name)
	})
}

// AreLast reports whether some load balancer sends requests to some hosts, and would have no other for them.
func (s *Service) AreLast(leaving []string, now time.Time) bool {
	return s.EmptyWithout(leaving, now) > s.EmptyWithout(nil, now)
}

// EmptyWithout returns how many running load balancers have no other host for requests, and are about to get none. If none runs, the entries
// stand for one.
func (s *Service) EmptyWithout(leaving []string, now time.Time) int {
	wanting := s.Wanting(leaving, now)
	if s.Count((*Balancer).Runs) == 0 && len(wanting) == 0 {
		return 1
	}
	return s.Count(func(b *Balancer) bool {
		return b.Runs() && !slices.ContainsFunc(wanting, b.mayAdd) &&
			s.others(b, leaving, now, func(name string) bool { return takesRequests(b.Of(Host{Key: name})) }) == nil
	})
}

// mayAdd reports whether a load balancer has not had the time for an entry, or leaves it out only while another has its address.
func (b *Balancer) mayAdd(name string) bool {
	_, isDuplicate := b.Duplicates[name]
	return b.byKey[name] == nil && (isDuplicate || b.Rejected[name] == "") && !slices.Contains(b.Dead, name)
}

// Healthy returns how many hosts work at the running load balancer that has the fewest.
func (s *Service) Healthy(now time.Time) int {
	if s.IsStopped() {
		return 0
	}
	return s.fewest(now, works)
}

// Redundancy is like [Service.Healthy], and includes the replicas: each can become the primary.
func (s *Service) Redundancy(now time.Time) int {
	return s.fewest(now, func(v Verdict) bool { return works(v) || v == Verdict{Reason: Replica} })
}

// fewest counts at each running load balancer. If there is none, only the entries are known.
func (s *Service) fewest(now time.Time, counts func(Verdict) bool) int {
	var each []int
	for b := range s.Reporting {
		if b.Runs() {
			each = append(each, len(s.others(b, nil, now, func(name string) bool { return counts(b.Of(Host{Key: name})) })))
		}
	}
	if each == nil {
		return len(s.Wanting(nil, now))
	}
	return slices.Min(each)
}

// Wanting returns the entries that ask for requests, besides those that are drained or leave.
func (s *Service) Wanting(leaving []string, now time.Time) (names []string) {
	for name, entry := range s.Entries {
		if _, isDrained := s.drainOf(name, now); !isDrained && WantsTraffic(entry.Value) && !slices.Contains(leaving, name) {
			names = append(names, name)
		}
	}
	return names
}
