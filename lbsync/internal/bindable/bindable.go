// Package bindable waits for addresses that are not on this machine now. keepalived moves an address from one balancer to the other. While
// it is away, HAProxy cannot load a file that has it, and each attempt pauses its other listeners, too. So a reload waits until the address
// is back.
package bindable

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"
)

// maxWait is how long a reload waits for an address. Then it is tried all the same: the balancer may not need the address.
const maxWait = 30 * time.Minute

// A Wait is the wait of a reload for addresses. The zero value waits for none.
type Wait struct {
	// Err says what is missing; nil if the reload may begin.
	Err     error
	missing []netip.AddrPort
	since   time.Time
}

// Look finds out which of the addresses that the balancer still has to bind are missing.
func (w *Wait) Look(unbound []netip.AddrPort, now time.Time) {
	missing := slices.DeleteFunc(slices.Clone(unbound), func(a netip.AddrPort) bool { return isLocal(a.Addr()) })
	if w.since.IsZero() {
		w.since = now
	}
	if len(missing) == 0 || now.Sub(w.since) >= maxWait {
		*w = Wait{}
		return
	}
	w.missing, w.Err = missing, fmt.Errorf("the load balancer cannot bind %s: the address is not assigned to this machine", missing[0])
}

// End ends the wait if all addresses are back, and tells whether it has.
func (w *Wait) End() bool {
	if len(w.missing) == 0 || slices.ContainsFunc(w.missing, func(a netip.AddrPort) bool { return !isLocal(a.Addr()) }) {
		return false
	}
	*w = Wait{}
	return true
}

// isLocal asks the kernel whether a program can bind an address.
func isLocal(ip netip.Addr) bool {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err == nil {
		_ = conn.Close() // Nothing was sent.
	}
	return !errors.Is(err, syscall.EADDRNOTAVAIL)
}
