package follow

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/lbsync/config"
)

// claimAge is how long a registration counts as new. The entry of the address's previous host may last for a TTL.
const claimAge = 2 * time.Minute

// claims are the addresses that services have newly registered. All services share them, so that none holds an address that belongs to
// another one now.
type claims struct {
	mu       sync.Mutex // guards what follows
	byAddr   map[netip.AddrPort]claim
	holders  map[*Service]bool // those that have asked since the latest claim
	prunedAt time.Time
}

type claim struct {
	service string
	prefix  string
	at      time.Time
}

func newClaims() *claims {
	return &claims{byAddr: map[netip.AddrPort]claim{}, holders: map[*Service]bool{}}
}

// add records new addresses of a service, and wakes the services that hold hosts.
func (c *claims) add(now time.Time, by *Service, addrs []netip.AddrPort) {
	if len(addrs) == 0 || by.isPlaceholder {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.prunedAt) > claimAge {
		c.prunedAt = now
		maps.DeleteFunc(c.byAddr, func(_ netip.AddrPort, one claim) bool { return now.Sub(one.at) > claimAge })
	}
	for _, addr := range addrs {
		c.byAddr[addr] = claim{by.Name, by.Prefix(), now}
	}
	for s := range c.holders {
		notify.Wake(s.dirty)
	}
	clear(c.holders)
}

// isPlaceholder reports whether no target lists a service, but another one with the same prefix. Only that one has its pool in the target's
// file, and so knows after a restart which hosts are new.
func isPlaceholder(name string, cfg *config.Config) bool {
	prefix := cfg.Services[name].Prefix
	for _, target := range cfg.Targets {
		if slices.Contains(*target.ServiceNames(), name) {
			return false
		}
	}
	return slices.ContainsFunc(cfg.Targets, func(target config.Target) bool {
		return slices.ContainsFunc(*target.ServiceNames(), func(other string) bool { return cfg.Services[other].Prefix == prefix })
	})
}

// against returns when another service has newly registered an address that a service holds, or the zero time.
func (c *claims) against(now time.Time, holder *Service, addr netip.AddrPort) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holders[holder] = true
	one := c.byAddr[addr]
	isOwn := one.prefix == holder.Prefix() || one.service == holder.Name // A reload may have changed its prefix.
	if !isOwn && now.Sub(one.at) <= claimAge {
		return one.at
	}
	return time.Time{}
}

// succeed takes over what is known.
func (c *claims) succeed(previous *claims) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byAddr = previous.byAddr
}
