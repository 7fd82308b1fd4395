package status

import (
	"fmt"
	"net/netip"
	"path"
	"slices"

	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/fleet/snapshot"
)

// wrongPrefixes says which load balancers hold hosts in this service that are registered only in another one.
func (j serviceJudge) wrongPrefixes() (all []Problem) {
	for _, e := range j.status.snap.Roster {
		var others []string
		for addr, name := range e.Inherited[j.Prefix] {
			if prefixes := j.status.registrations().of(addr, name); !slices.Contains(prefixes, j.Prefix) {
				others = append(others, prefixes...)
			}
		}
		if len(others) == 0 {
			continue
		}
		slices.Sort(others)
		what := fmt.Sprintf("Load balancer %s follows the prefix %s, but holds hosts that are registered in %s, so it misses their changes",
			e.Balancer(), j.Prefix, Some(slices.Compact(others)))
		action := "Correct the prefix in its lbsync.yaml and reload lbsync. If it is right, register the hosts in " + j.Prefix +
			`, or run "registry lbsync release SERVICE" on the load balancer.`
		all = append(all, Problem{Severity: Degraded, Service: j.Prefix, Text: what, Action: action, Kind: OfBalancer})
	}
	return all
}

// isHeldElsewhere reports whether a running load balancer serves hosts of a service under another prefix.
func (s *Status) isHeldElsewhere(one *snapshot.Service) bool {
	for _, e := range s.snap.Roster {
		runs := func(b Balancer) bool { return b.ID == e.Label() && b.State == BalancerReporting }
		isHeld := func(h hoststate.Summary) bool { return e.HoldsElsewhere(one.Key(h.Name), h.Addrs()) != "" }
		if len(e.Inherited) > 0 && slices.ContainsFunc(s.Balancers, runs) && slices.ContainsFunc(one.Hosts, isHeld) {
			return true
		}
	}
	return false
}

// registered has the prefixes under which hosts have entries: by address, or by name where the address is unknown.
type registered map[string][]string

func (r registered) of(addr netip.AddrPort, name string) []string {
	return slices.Concat(r[addr.String()], r[path.Base(name)])
}

func (r registered) add(one *snapshot.Service, h *hoststate.Summary) {
	if _, hasEntry := one.Entries[h.Name]; !hasEntry {
		return
	}
	id := h.Addr
	if h.Addrs() == nil {
		id = path.Base(h.Name)
	}
	r[id] = append(r[id], one.Prefix)
}

// registrations makes the index at its first use. Most verdicts need none.
func (s *Status) registrations() registered {
	if s.registered == nil {
		s.registered = registered{}
		for _, one := range s.snap.Services {
			for i := range one.Hosts {
				s.registered.add(one, &one.Hosts[i])
			}
		}
	}
	return s.registered
}
