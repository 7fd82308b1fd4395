package applied

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/fleet/roster"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/reports"
)

// This file has no clock and no network: it checks a condition against a snapshot of the registry. Package hoststate judges the balancers.

// A condition is what a Waiter waits for.
type condition struct {
	// key is absolute: it has a slash in front and none at its end.
	key  string
	goal hoststate.Goal
	// min is how many balancers there have to be at least.
	min int
}

// An entry is what the registry asks for a host at one moment.
type entry struct {
	// present is true if the entry exists. Then value is its value.
	present bool
	value   string
	// drained is true if there is a mark for the host or its machine, whatever its value says.
	drained bool
	mark    drain.Mark
}

// A snapshot is what the registry holds about the host at one moment.
type snapshot struct {
	entry
	// balancers are all that may serve the host.
	balancers []hoststate.Balancer
	// addrs are all addresses that the entry has had during the wait.
	addrs []netip.AddrPort
	// successors are the keys of other entries that have taken over an address of the host.
	successors map[netip.AddrPort]string
	// question is the id of the one that was asked since the entry became what it is; empty for none.
	question string
}

// A result says whether one balancer meets the condition.
type result struct {
	id, name string
	met      bool
	// unknown is true if nobody knows whether the balancer meets the condition.
	unknown bool
	// reason says in words why the condition is met or not. It is not worth a line of progress if quiet is true.
	reason string
	quiet  bool
}

func (c condition) prefixes() []string { return roster.Above(c.key) }

// host returns the host as a balancer has to know it.
func (c condition) host(s snapshot, b *hoststate.Balancer) hoststate.Host {
	h := hoststate.Host{Key: strings.TrimPrefix(c.key, b.Prefix+"/"), Addrs: s.addrs, Successors: s.successors, Mark: s.mark.ID, Question: s.question}
	if s.present {
		h.Hash = reports.ValueHash(s.value)
	}
	return h
}

// check returns the result of one balancer.
func (c condition) check(s snapshot, b *hoststate.Balancer) result {
	v, met := b.Meets(c.host(s, b), c.goal)
	r := result{
		id: idOf(b), name: b.Balancer(), met: met, unknown: v.State() == hoststate.Unknown,
		reason: v.String(), quiet: v.Reason == hoststate.Unanswered,
	}
	if c.goal.IsDeparture() && v.Reason == hoststate.Serves {
		r.reason = "still " + r.reason
	}
	return r
}

// idOf distinguishes the balancers of a snapshot.
func idOf(b *hoststate.Balancer) string {
	return strings.Join([]string{b.Prefix, b.Name, b.Config, b.Service, b.Member}, "\x00")
}

// missing says what the registry lacks for the condition, apart from what balancers do. It is empty if it lacks nothing.
func (c condition) missing(s snapshot) string {
	gone := c.goal.IsDeparture()
	switch {
	case gone && s.present && !s.drained && wantsTraffic(s.value):
		return "the entry is still registered with state up"
	case !gone && !s.present:
		return "entry not found"
	case len(s.balancers) == 0:
		return "no load balancer reports on " + strings.Join(c.prefixes(), " or ")
	case len(s.balancers) < c.min:
		return fmt.Sprintf("%d of %d load balancers report", len(s.balancers), c.min)
	case !gone && !slices.ContainsFunc(s.balancers, func(b hoststate.Balancer) bool { return !b.Stopped }):
		return "no load balancer is running"
	}
	return ""
}

// wantsTraffic reports whether balancers send requests to a host with this value.
func wantsTraffic(value string) bool {
	server, err := pool.ParseValue(value, 1)
	return err == nil && server.State == pool.Up
}

// hint says why an entry that exists is not served. It is empty if neither its value nor an operator prevents it.
func (c condition) hint(s snapshot) string {
	if c.goal.IsDeparture() || !s.present {
		return ""
	}
	server, err := pool.ParseValue(s.value, 1)
	switch {
	case err != nil:
		return "invalid entry: " + strings.TrimPrefix(err.Error(), "entry rejected: ")
	case server.State != pool.Up:
		return "the entry has state " + string(server.State)
	case s.drained:
		return "an operator has drained it; run registry undrain to end the drain"
	}
	return ""
}

// met reports whether the condition is met: by the registry and by all balancers.
func (c condition) met(s snapshot, results []result) bool {
	return c.missing(s) == "" && !slices.ContainsFunc(results, func(r result) bool { return !r.met })
}

// unknown reports whether the condition may be met, but some balancers do not tell.
func (c condition) unknown(s snapshot, results []result) bool {
	return c.missing(s) == "" && c.hint(s) == "" &&
		!slices.ContainsFunc(results, func(r result) bool { return !r.met && !r.unknown })
}

// addresses adds those that the entry has in the snapshot to some others.
func (c condition) addresses(s snapshot, addrs []netip.AddrPort) []netip.AddrPort {
	if server, err := pool.ParseValue(s.value, 0); s.present && err == nil && server.Host == "" {
		addrs = append(addrs, server.Addr)
	}
	for i := range s.balancers {
		key := c.host(s, &s.balancers[i]).Key
		if addr, is := s.balancers[i].Duplicates[key]; is {
			addrs = append(addrs, addr)
		}
		for _, h := range s.balancers[i].Hosts {
			if h.Key == key {
				addrs = append(addrs, h.Addr)
			}
		}
	}
	slices.SortFunc(addrs, netip.AddrPort.Compare)
	return slices.Compact(addrs)
}

// reasons says why the condition is not met.
func (c condition) reasons(s snapshot, results []result) string {
	reasons := []string{c.missing(s), c.hint(s)}
	for _, r := range results {
		if !r.met {
			reasons = append(reasons, r.name+": "+r.reason)
		}
	}
	return strings.Join(slices.DeleteFunc(reasons, func(reason string) bool { return reason == "" }), "; ")
}
