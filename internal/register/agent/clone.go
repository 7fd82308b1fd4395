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

// A twin is the other machine, as a joined host sees it while it waits for its key.
type twin struct {
	firstLook time.Time
	// address is set once the entry's lease was renewed. Until then, it may be this machine's own, from before a change of its address.
	address  string
	lastSeen time.Time
}

// observe takes a look at the entry, which has another machine's value.
func (t *twin) observe(ctx context.Context, s *Service, value string) {
	t.lastSeen = time.Now()
	t.firstLook = cmp.Or(t.firstLook, t.lastSeen)
	if t.address != "" || s.link == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	lease, err := s.client.Lease(ctx, s.entry.key)
	if err == nil && lease.TTL > 0 && lease.Age < t.lastSeen.Sub(t.firstLook) {
		t.address = addressIn(value)
		s.host.troubles.set(inventory.Clone, s.Key, t.address)
	}
}

// restartTime is how long a twin's agent may take to restart unannounced. It is short, because a node that restarts also renews leases:
// the twin may not exist.
const restartTime = 5 * time.Second

// mayReturn reports whether a twin that has no entry is only restarting or rebooting.
func (t *twin) mayReturn(ctx context.Context, s *Service) bool {
	if t.address == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if isRebooting, err := enroll.IsRebooting(ctx, s.client, s.TLS.Cert); isRebooting || err != nil {
		t.lastSeen = time.Now()
	}
	return time.Since(t.lastSeen) < restartTime
}
