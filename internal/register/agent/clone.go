package agent

import (
	"cmp"
	"context"
	"time"

	"rollcall/internal/model/inventory"
	"rollcall/internal/security/enroll"
)

// Only a copy of a joined host has its certificate. So if another machine keeps the entry of a joined host alive, one of the two is a
// clone. The one that has the entry keeps it, also while it restarts or reboots.

// A keyHolder is the other machine, as a joined host sees it while it waits for its key.
type keyHolder struct {
	firstLook time.Time
	// address is set once the entry's lease was renewed. Until then, it may be this machine's own, from before a change of its address.
	address  string
	lastSeen time.Time
}

// observe takes a look at the entry, which has another machine's value.
func (h *keyHolder) observe(ctx context.Context, s *Service, value string) {
	h.lastSeen = time.Now()
	h.firstLook = cmp.Or(h.firstLook, h.lastSeen)
	if h.address != "" || s.link == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	lease, err := s.client.Lease(ctx, s.entry.key)
	if err == nil && lease.TTL > 0 && lease.Age < h.lastSeen.Sub(h.firstLook) {
		h.address = addressIn(value)
		s.host.troubles.set(inventory.Clone, s.Key, h.address)
	}
}

// restartTime is how long the holder's agent may take to restart unannounced. It is short, because a node that restarts also renews leases:
// the holder may be dead.
const restartTime = 5 * time.Second

// mayReturn reports whether a holder whose entry has gone is only restarting or rebooting.
func (h *keyHolder) mayReturn(ctx context.Context, s *Service) bool {
	if h.address == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	isRebooting, err := enroll.IsRebooting(ctx, s.client, s.TLS.Cert)
	if isRebooting || err != nil {
		h.lastSeen = time.Now()
	}
	return time.Since(h.lastSeen) < restartTime
}
