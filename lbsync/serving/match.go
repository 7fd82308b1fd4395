package serving

import (
	"cmp"
	"hash/maphash"
	"net/netip"
	"slices"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/follow"
)

// match finds the services' hosts among a balancer's servers. These are servers in any backend with an address
// that the pool has or had, and servers that lbsync has made and that are in no pool any more.
func match(all []Server, pools []pool.Pool, refs []follow.Refs) []Host {
	ours, there := make(map[string]bool, len(pools)), make(map[string]bool, len(pools)) // backends by name
	for _, p := range pools {
		ours[p.Name] = true
	}
	for i, s := range all {
		if i == 0 || s.Backend != all[i-1].Backend {
			there[s.Backend] = true
		}
	}
	var leaving []*Server
	for i := range all {
		if all[i].Leaving {
			leaving = append(leaving, &all[i])
		}
	}
	out, index := make([]Host, 0, len(all)), indexByAddress(all)
	var addrs []netip.AddrPort
	var servers []*Server
	for i, p := range pools {
		m := matcher{pool: p, refs: refs[i], ours: ours, there: there}
		addrs = m.addresses(addrs, leaving)
		for _, addr := range addrs {
			if servers = index.find(servers, addr); len(servers) == 0 {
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
	pool pool.Pool
	refs follow.Refs
	// ours are the backends that are named as a service, and there all that the balancer has.
	ours, there map[string]bool
}

// isOwn reports whether a server is in the service's own backend.
func (m *matcher) isOwn(s *Server) bool {
	return s.Backend == m.pool.Name || !m.there[m.pool.Name] && !m.ours[s.Backend]
}

// addresses returns the addresses that the service has or had, and those of its own servers that leave, sorted. It overwrites buffer.
func (m *matcher) addresses(buffer []netip.AddrPort, leaving []*Server) []netip.AddrPort {
	now := m.pool.Servers
	addrs := slices.Grow(buffer[:0], len(now))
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

// An addressIndex is a hash table of servers. It is built for each poll, so it has no pointers and allocates twice.
type addressIndex struct {
	all  []Server
	seed maphash.Seed
	// first has the first server of each bucket, and next the one after each server, as positions in all plus one. 0 is the end.
	first, next []int32
}

func indexByAddress(all []Server) addressIndex {
	x := addressIndex{all, maphash.MakeSeed(), make([]int32, 2*len(all)+1), make([]int32, len(all))}
	for i := len(all) - 1; i >= 0; i-- {
		first := x.bucket(all[i].Addr)
		x.next[i], *first = *first, int32(i+1)
	}
	return x
}

func (x *addressIndex) bucket(addr netip.AddrPort) *int32 {
	return &x.first[maphash.Comparable(x.seed, addr)%uint64(len(x.first))]
}

// find returns the servers with an address, in their order. It overwrites buffer.
func (x *addressIndex) find(buffer []*Server, addr netip.AddrPort) []*Server {
	found := buffer[:0]
	for at := *x.bucket(addr); at > 0; at = x.next[at-1] {
		if s := &x.all[at-1]; s.Addr == addr {
			found = append(found, s)
		}
	}
	return found
}

// host returns what the servers with one address are for the service, if they matter to it.
func (m *matcher) host(servers []*Server) (host Host, found bool) {
	inPool := m.pool.Has(servers[0].Addr)
	for _, s := range servers {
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
