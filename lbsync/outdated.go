package lbsync

import (
	"context"
	"net/netip"
	"slices"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/configfile"
)

// A change reaches the running balancer first, then its file, and last the saved pools. If lbsync ends in between, the next one must not
// take the change back: the registry may be unreachable by then, or may have lost its history.

// enabledServers returns those of [Target].Enabled; nil if there is nothing to compare.
func (t *target) enabledServers(ctx context.Context, saved map[string]configfile.SavedPool) map[string][]netip.AddrPort {
	if t.conf.Enabled == nil || len(saved) == 0 {
		return nil
	}
	return t.conf.Enabled(ctx)
}

// drainWithdrawn marks the saved hosts as draining that the running balancer has taken out of service.
func drainWithdrawn(saved map[string]configfile.SavedPool, enabled map[string][]netip.AddrPort) {
	isEnabled := map[netip.AddrPort]bool{} // A template may spread a service over several backends.
	for _, addrs := range enabled {
		for _, addr := range addrs {
			isEnabled[addr] = true
		}
	}
	for name, p := range saved {
		if len(enabled[name]) == 0 { // The balancer may not have loaded the service.
			continue
		}
		for i, h := range p.Hosts {
			if h.Server.State == pool.Up && !isEnabled[h.Server.Addr] {
				p.Hosts[i].Server.State = pool.Drain
			}
		}
	}
}

// isAheadOf reports whether the file in place or the running balancer has a server that the saved state lacks.
func (f *targetFile) isAheadOf(saved map[string]configfile.SavedPool, enabled map[string][]netip.AddrPort) bool {
	known := map[netip.AddrPort]bool{}
	servers := serversOf(f.Text())
	for name, p := range saved {
		servers = append(servers, enabled[name]...)
		for _, h := range p.Hosts {
			known[h.Server.Addr] = true
		}
	}
	isUnknown := func(addr netip.AddrPort) bool { return !known[addr] }
	if !slices.ContainsFunc(servers, isUnknown) {
		return false
	}
	earlier := f.LastGood()
	if f.Has(earlier) { // No other file was saved.
		earlier = f.renderSaved(saved)
	}
	for _, addr := range serversOf(earlier) { // The operator's own servers.
		known[addr] = true
	}
	return slices.ContainsFunc(servers, isUnknown)
}
