package serving

import (
	"cmp"
	"net/netip"
	"slices"
	"sort"

	"rollcall/lbsync/follow"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/reports"
)

// match finds the services' hosts among a balancer's servers. These are servers in any backend with an address
// that the pool has or had, and servers that lbsync has made and that are in no pool any more.
func match(all []Server, pools []pool.Pool, refs []follow.Refs) []Host {
	ours, there := map[string]bool{}, map[string]bool{} // backends by name
	for _, p := range pools {
		ours[p.Name] = true
	}
	for i, s := range all {
		if i == 0 || s.Backend != all[i-1].Backend {
			there[s.Backend] = true
		}
	}
	byAddr := func(a, b Server) int { return a.Addr.Compare(b.Addr) }
	if !slices.IsSortedFunc(all, byAddr) {
		all = slices.Clone(all)
		slices.SortStableFunc(all, byAddr)
	}
	var leaving []*Server
	for i := range all {
		if all[i].Leaving {
			leaving = append(leaving, &all[i])
		}
	}
	out := make([]Host, 0, len(all))
	for i, p := range pools {
		m := matcher{pool: p, refs: refs[i], isOwn: func(s *Server) bool { return s.Backend == p.Name || !there[p.Name] && !ours[s.Backend] }}
		rest := all
		for _, addr := range m.addresses(leaving) {
			var servers []Server
			if servers, rest = cutAddress(rest, addr); len(servers) == 0 {
				continue
			}
			if host, found := m.host(servers); found {
				out = append(out, host)
			}
		}
	}
	return out
}

// A matcher finds the hosts of one service.
type matcher struct {
	pool  pool.Pool
	refs  follow.Refs
	isOwn func(*Server) bool // whether the server is in the service's own backend
}

// addresses returns the addresses that the service has or had, and those of its own servers that leave, sorted.
func (m *matcher) addresses(leaving []*Server) []netip.AddrPort {
	now := m.pool.Servers
	addrs := make([]netip.AddrPort, 0, len(now))
	for _, s := range now {
		addrs = append(addrs, s.Addr)
	}
	for _, r := range m.refs {
		for len(now) > 0 && now[0].Addr.Compare(r.Addr) < 0 {
			now = now[1:]
		}
		if len(now) == 0 || now[0].Addr != r.Addr {
			addrs = append(addrs, r.Addr)
		}
	}
	for _, s := range leaving {
		if m.isOwn(s) {
			addrs = append(addrs, s.Addr)
		}
	}
	if len(addrs) > len(m.pool.Servers) {
		slices.SortFunc(addrs, netip.AddrPort.Compare)
	}
	return slices.Compact(addrs)
}

// cutAddress returns the servers with an address, and those with larger ones. All are sorted by address. Mostly the address is among the
// next ones, so the steps begin small.
func cutAddress(all []Server, addr netip.AddrPort) (found, rest []Server) {
	for step := 1; len(all) > 0 && all[0].Addr != addr; step *= 2 {
		if step < len(all) && all[step].Addr.Compare(addr) < 0 {
			all = all[step:]
			continue
		}
		near := all[:min(step, len(all))]
		all = all[sort.Search(len(near), func(i int) bool { return near[i].Addr.Compare(addr) >= 0 }):]
		break
	}
	n := 0
	for n < len(all) && all[n].Addr == addr {
		n++
	}
	return all[:n], all[n:]
}

// host returns what the servers with one address are for the service, if they matter to it.
func (m *matcher) host(servers []Server) (host Host, found bool) {
	inPool := m.pool.Has(servers[0].Addr)
	for i := range servers {
		s := &servers[i]
		own := m.isOwn(s)
		if matters := inPool || own && s.Leaving || m.isStillInUse(s); !matters {
			continue
		}
		if !found {
			host = Host{Service: m.pool.Name, Addr: s.Addr, Health: s.Health, HealthReason: s.HealthReason}
			found = true
		}
		host.merge(s, own, inPool)
	}
	return host, found
}

// isStillInUse tells whether a server gets requests, or has open ones, at an address that the service had before.
func (m *matcher) isStillInUse(s *Server) bool {
	_, had := m.refs.Search(s.Addr)
	return had && (s.State == pool.Up || s.Sessions > 0 || s.UnwantedTraffic != "")
}

// merge adds a server that has the host's address. If the server is in a backend of another service, or of none, it
// does not change the host's State, but the host may get requests there.
func (one *Host) merge(s *Server, own, inPool bool) {
	one.Sessions += s.Sessions
	one.UnwantedTraffic = cmp.Or(one.UnwantedTraffic, s.UnwantedTraffic)
	switch {
	case !own && s.State == pool.Up:
		one.UnwantedTraffic = reports.FromOtherBackend
	case own && one.State == "":
		one.State, one.Health, one.HealthReason, one.Role = s.State, s.Health, s.HealthReason, s.Role
	case own && one.State != s.State && (one.State == pool.Up || s.State == pool.Up):
		one.State, one.UnwantedTraffic = min(one.State, s.State), reports.FromOtherBackend // "down" and "drain" come before "up".
	}
	if one.State == pool.Up {
		one.UnwantedTraffic = ""
	}
	one.Leaving = !inPool && (one.State == pool.Drain || one.State == pool.Down)
}
