package agent

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"rollcall/internal/model/inventory"
	"rollcall/internal/security/enroll"
)

// Only a copy of a joined host has its certificate. So if another machine keeps the entry of a joined host alive, this one is a clone, and
// must not take the place of the original while that restarts or reboots.

// An original is the other machine, as a joined host sees it while it waits for its key.
type original struct {
	firstLook time.Time
	// address is set once it has sent a heartbeat. Until then, the entry may be this machine's own, from before a change of its address.
	address  string
	lastSeen time.Time
}

// observe takes a look at the entry, which has another machine's value.
func (o *original) observe(ctx context.Context, s *Service, value string) {
	o.lastSeen = time.Now()
	o.firstLook = cmp.Or(o.firstLook, o.lastSeen)
	if o.address != "" || s.link == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	lease, err := s.client.Lease(ctx, s.entry.key)
	if err == nil && lease.TTL > 0 && lease.Age < o.lastSeen.Sub(o.firstLook) {
		o.address = addressIn(value)
		s.host.originals.set(s.host.renewer, s.entry.key, o.address)
	}
}

// mayReturn reports whether the original is known, and has been away for less than a reboot takes.
func (o *original) mayReturn() bool {
	return o.address != "" && time.Since(o.lastSeen) < enroll.RebootTime
}

// originals are the addresses of the originals that a host's services wait for, by the keys. The zero value is ready for use.
type originals struct {
	mu        sync.Mutex
	addresses map[string]string
}

// set notes an address, or its end if that is empty, and has the status show one of them.
func (o *originals) set(renewer *enroll.Renewer, key, address string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.addresses == nil {
		o.addresses = map[string]string{}
	}
	o.addresses[key] = address
	if address == "" {
		delete(o.addresses, key)
	}
	renewer.Report(inventory.Clone, cmp.Or(slices.Sorted(maps.Values(o.addresses))...))
}
