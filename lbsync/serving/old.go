package serving

import (
	"net/netip"
	"slices"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
)

// OldTraffic is what the old workers of a balancer that does not report its servers have to do with hosts.
type OldTraffic struct {
	// Sessions counts their connections to each address.
	Sessions map[netip.AddrPort]int
	// Reach has the addresses to which they may still open one. With Anywhere, these are all addresses.
	Reach    map[netip.AddrPort]bool
	Anywhere bool
	// Unlisted are addresses that they use and that may be those of hosts that left before lbsync's start, sorted.
	Unlisted []netip.AddrPort
	// TakeRequests are the process ids of those whose clients may still begin a request.
	TakeRequests []int
}

// AssumeWith is [View.Assume] for old workers of which more is known than their number.
func (v *View) AssumeWith(pools []pool.Pool, old OldTraffic) {
	now := fromFile(pools, 0)
	for i := range now {
		if now[i].State != pool.Up {
			old.addTo(&now[i])
		}
	}
	for _, h := range leavingHosts(slices.Concat(v.Hosts, old.unlistedHosts(pools, v.Hosts)), now) {
		if h.State = pool.Down; old.addTo(&h) {
			now = append(now, h)
		}
	}
	v.Hosts = now
}

// addTo sets what old workers do with a host that gets no new requests, and reports whether they use it or may do so.
func (old OldTraffic) addTo(h *Host) bool {
	h.Sessions, h.UnwantedTraffic = old.Sessions[h.Addr], ""
	if h.Sessions == 0 && (old.Anywhere || old.Reach[h.Addr]) {
		h.UnwantedTraffic = reports.FromOldWorker
	}
	return h.Sessions > 0 || h.UnwantedTraffic != ""
}

// unlistedHosts returns a host in each service for the addresses that no service has or had: any of them may be the right one.
func (old OldTraffic) unlistedHosts(pools []pool.Pool, before []Host) (out []Host) {
	if len(old.Unlisted) == 0 {
		return nil
	}
	known := make(map[netip.AddrPort]bool, len(before))
	for _, h := range slices.Concat(before, fromFile(pools, 0)) {
		known[h.Addr] = true
	}
	unknown := slices.DeleteFunc(slices.Clone(old.Unlisted), func(addr netip.AddrPort) bool { return known[addr] })
	for _, p := range pools {
		for _, addr := range unknown {
			out = append(out, Host{Service: p.Name, Addr: addr, Health: "unknown"})
		}
	}
	return out
}

// IsFinishing reports whether a host is out of service and only has to wait until its connections, or those of old workers, have ended.
func (s Host) IsFinishing() bool {
	switch s.UnwantedTraffic {
	case reports.FromOldWorker:
		return true
	case "", reports.FromFile:
		return s.Sessions > 0 && (s.Leaving || s.State != pool.Up)
	default:
		return false
	}
}

// IsInUse reports whether a host gets requests or has open ones.
func (s Host) IsInUse() bool { return s.State == pool.Up || s.Sessions > 0 || s.UnwantedTraffic != "" }
