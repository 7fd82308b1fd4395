package live

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"rollcall/lbsync/timing"
)

// A Reload is one attempt to load a file.
type Reload struct {
	At     time.Time
	Took   time.Duration
	Reason string
	// Err says why it has failed. Accepted is true if the command itself has worked.
	Err      error
	Accepted bool
}

// reloads are those of one load balancer.
type reloads struct {
	pace      timing.Pace
	at        time.Time   // when the pending one may begin; zero: none is pending
	addresses addressWait // of the pending one
	probedAt  time.Time   // when hosts were last found to work while one was batched
	ends      []time.Time // of the latest
	failed    int         // in a row
}

// maxReloads is how many reloads are remembered, more than any pace needs.
const maxReloads = 1024

// cancel forgets the pending reload.
func (r *reloads) cancel() { r.at, r.addresses = time.Time{}, addressWait{} }

// ended records the end of a reload.
func (r *reloads) ended(one Reload) {
	r.ends = append(r.ends, one.At.Add(one.Took))
	if over := len(r.ends) - maxReloads; over > 0 {
		r.ends = slices.Delete(r.ends, 0, over)
	}
	r.at = time.Time{}
	if r.failed++; one.Err == nil {
		r.failed = 0
	}
}

type logKey struct{}

// Log returns the target's log for the context of a driver's Reload. For any other context it discards.
func Log(ctx context.Context) *slog.Logger {
	if log, ok := ctx.Value(logKey{}).(*slog.Logger); ok {
		return log
	}
	return slog.New(slog.DiscardHandler)
}

// maxAddressWait is how long a reload waits for an address. Then it is tried all the same: the balancer may not need the address.
const maxAddressWait = 30 * time.Minute

// An addressWait is the wait of a reload for addresses that are not on this machine now. keepalived moves an address from one balancer to the
// other. While it is away, HAProxy cannot load a file that has it, and each attempt pauses its other listeners, too. So a reload waits until
// the address is back. The zero value waits for none.
type addressWait struct {
	// err says what is missing; nil if the reload may begin.
	err     error
	missing []netip.AddrPort
	since   time.Time
}

// look finds out which of the addresses that the balancer still has to bind are missing.
func (w *addressWait) look(unbound []netip.AddrPort, now time.Time) {
	missing := slices.DeleteFunc(slices.Clone(unbound), func(a netip.AddrPort) bool { return isLocal(a.Addr()) })
	if w.since.IsZero() {
		w.since = now
	}
	if len(missing) == 0 || now.Sub(w.since) >= maxAddressWait {
		*w = addressWait{}
		return
	}
	w.missing, w.err = missing, fmt.Errorf("the load balancer cannot bind %s: the address is not assigned to this machine", missing[0])
}

// end ends the wait if all addresses are back, and reports whether it has.
func (w *addressWait) end() bool {
	if len(w.missing) == 0 || slices.ContainsFunc(w.missing, func(a netip.AddrPort) bool { return !isLocal(a.Addr()) }) {
		return false
	}
	*w = addressWait{}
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
