package hoststate

import (
	"net/netip"

	"rollcall/internal/model/pool"
)

// The entry of a host on loopback has the address of its machine. The load balancer on that machine reports it with the loopback's address,
// which means another host on every other machine.

// Excludes reports whether the balancer leaves a host out because that listens only on the loopback of another machine.
func (b *Balancer) Excludes(key string) bool { return b.Rejected[key] == pool.ReasonLoopback }

// CannotReach reports whether the balancer excludes a host, or has an older lbsync, which tries the address of the host's machine.
func (b *Balancer) CannotReach(h *Summary) bool {
	_, isLocal := b.loopbackOf(h)
	return h.IsLoopback && (b.Excludes(h.Name) || b.Has(h.Name) && !isLocal)
}

// AddressOf returns the address by which the balancer counts for a host; zero for unknown.
func (b *Balancer) AddressOf(h *Summary) netip.AddrPort {
	addr, isLocal := b.loopbackOf(h)
	if !isLocal {
		addr, _ = h.countedAddress()
	}
	return addr
}

// loopbackOf returns the address on loopback at which the balancer has a host of its own machine.
func (b *Balancer) loopbackOf(h *Summary) (addr netip.AddrPort, isLocal bool) {
	if !h.IsLoopback {
		return addr, false
	}
	for _, line := range b.byKey[h.Name] {
		if line.Addr.Addr().IsLoopback() {
			return line.Addr, true
		}
	}
	return addr, false
}
