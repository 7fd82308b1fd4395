package status

import (
	"fmt"
	"net/netip"
	"path"
	"slices"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
)

// wrongPrefixes says which load balancers hold hosts in this service that are registered only in another one.
func (j serviceJudge) wrongPrefixes() (all []Problem) {
	for _, e := range j.status.snap.Roster {
		others := j.rightPrefixes(e)
		if len(others) == 0 {
			continue
		}
		what := fmt.Sprintf("Load balancer %s follows the prefix %s, but holds hosts that are registered in %s, so it misses their changes",
			e.Balancer(), j.Prefix, Some(others))
		service := "SERVICE"
		if names := j.Names(); len(names) == 1 {
			service = text.ShellWord(names[0])
		}
		action := "Correct the prefix in its lbsync.yaml and reload lbsync. If it is right, register the hosts in " + j.Prefix +
			`, or run "registry lbsync release ` + service + `" on the load balancer.`
		all = append(all, Problem{Severity: Degraded, Service: j.Prefix, Text: what, Action: action, Kind: OfBalancer})
	}
	return all
}

// rightPrefixes returns where the hosts are registered that a load balancer wrongly holds in this service, sorted.
func (j serviceJudge) rightPrefixes(e hoststate.Enrolled) (others []string) {
	for addr, name := range e.Inherited[j.Prefix] {
		if prefixes := j.status.registrations().of(addr, name); !slices.Contains(prefixes, j.Prefix) {
			others = append(others, prefixes...)
		}
	}
	slices.Sort(others)
	return slices.Compact(others)
}

// isMisnamed reports whether the service has no host of its own, and is only a wrong prefix for one that a running load balancer has.
func (j serviceJudge) isMisnamed() bool {
	if len(j.Entries)+len(j.Missing) > 0 {
		return false
	}
	var right []string
	for _, e := range j.status.snap.Roster {
		right = append(right, j.rightPrefixes(e)...)
	}
	for _, name := range j.Names() { // The default prefix shows it also if the held hosts are gone, or the typo was just corrected.
		right = append(right, path.Join(dirs.Services, name))
	}
	return slices.ContainsFunc(j.status.snap.Services, func(other *snapshot.Service) bool {
		return slices.Contains(right, other.Prefix) && other.Count((*hoststate.Balancer).Runs) > 0
	})
}

// isHeldElsewhere reports whether a running load balancer serves hosts of a service under another prefix.
func (s *Status) isHeldElsewhere(one *snapshot.Service) bool {
	for _, e := range s.snap.Roster {
		runs := func(b Balancer) bool { return b.ID == e.Label() && b.State == BalancerReporting }
		if holdsElsewhere(e.Member, one) && slices.ContainsFunc(s.Balancers, runs) {
			return true
		}
	}
	return false
}

func holdsElsewhere(m reports.Member, one *snapshot.Service) bool {
	e := hoststate.Enrolled{Member: m}
	isHeld := func(h hoststate.Summary) bool { return e.HoldsElsewhere(one.Key(h.Name), h.Addrs()) != "" }
	return len(m.Inherited) > 0 && slices.ContainsFunc(one.Hosts, isHeld)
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
