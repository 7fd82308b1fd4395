package guard

import (
	"net/netip"
	"time"
)

// A lease outlives its machine by up to a TTL. A listed host that has missed a heartbeat, and to which no balancer's check can connect, is
// presumed dead: decisions leave it out. Its state stays listed, so that expiry, holds and damping take their course as without this rule.
//
// A host that accepts connections is never presumed dead. Outside the pool no balancer checks it, and nobody would see it recover.

const (
	// Agents send heartbeatsPerTTL heartbeats within a TTL. One is missed once it is heartbeatSlack late.
	heartbeatsPerTTL = 3
	heartbeatSlack   = time.Second
)

// A Suspect is a host whose lease is to be read now. Answer with [Guard.LeaseRead], or not at all if the registry does not say.
type Suspect struct {
	Key  string
	Addr netip.AddrPort
	// Dead is true if it is presumed dead. Then also connect to it, and call [Guard.Connected] on success.
	Dead bool
}

func (h *host) presumedDead() bool { return !h.deadSince.IsZero() }

// failure is what the balancers' checks say of a host, or said last before it was presumed dead.
func (g *Guard) failure(h *host) Failure {
	if h.presumedDead() {
		return FailsToConnect
	}
	return g.failing[h.server.Addr]
}

// suspects returns the hosts that are presumed dead, and those that may be next.
func (g *Guard) suspects() (dead, next []*host) {
	for _, h := range g.sorted() {
		switch {
		case h.presumedDead():
			dead = append(dead, h)
		case g.failure(h) == FailsToConnect && h.state == stateListed && h.passing():
			next = append(next, h)
		}
	}
	return dead, next
}

// canSpare reports whether n more hosts could expire now without a hold, while another one passes its checks. Without probes none can be
// spared, because lbsync would not see its return.
func (g *Guard) canSpare(now time.Time, n int) bool {
	return g.policy.Probe && !g.frozen() && n <= manyProbes && n+g.unlisted()+g.loss.expired(now) <= g.loss.budget(now) &&
		g.serving()-n >= g.policy.MinServers && !g.count().nonePasses()
}

// reviewSuspects puts back the hosts that cannot be spared any more, and returns those whose leases matter. When more hosts are unreachable
// than can be spared, no further one is presumed dead.
func (g *Guard) reviewSuspects(now time.Time) []*host {
	dead, next := g.suspects()
	switch {
	case len(dead)+len(next) == 0:
		return nil
	case g.canSpare(now, len(dead)+len(next)):
		return append(dead, next...)
	case len(dead) > 0 && g.canSpare(now, len(dead)):
		return dead
	}
	for _, h := range dead {
		g.revive(h)
	}
	return nil
}

// dueSuspects returns those of some hosts whose leases are to be read now, and when the next one is.
func dueSuspects(now time.Time, hosts []*host) (due []Suspect, next time.Time) {
	for _, h := range hosts {
		if !now.Before(h.nextRead) {
			h.nextRead = now.Add(probeSoon)
			due = append(due, Suspect{Key: h.key, Addr: h.server.Addr, Dead: h.presumedDead()})
		}
		next = earlier(next, h.nextRead)
	}
	return due, next
}

// earlier returns the earlier of two times, of which zero is never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// LeaseRead takes the time since a suspect's latest heartbeat, and the TTL that it was granted. A TTL of 0 is no lease. It is ignored if the
// entry has changed since the host was named.
func (g *Guard) LeaseRead(now time.Time, addr netip.AddrPort, age, ttl time.Duration) {
	h := g.hosts[addr]
	if h == nil || h.nextRead.IsZero() {
		return
	}
	g.dirty = true
	missedIn := ttl/heartbeatsPerTTL + heartbeatSlack - age
	if ttl == 0 {
		missedIn = probeLater
	}
	if missedIn > 0 {
		g.revive(h)
		h.nextRead = now.Add(min(missedIn, probeLater))
		return
	}
	if dead, next := g.suspects(); !h.presumedDead() && g.failure(h) == FailsToConnect && g.canSpare(now, len(dead)+len(next)) {
		h.deadSince = now
	}
}

// Connected takes that a host that was presumed dead has accepted a connection.
func (g *Guard) Connected(addr netip.AddrPort) {
	if h := g.hosts[addr]; h != nil {
		g.revive(h)
	}
}

func (g *Guard) revive(h *host) {
	g.dirty = g.dirty || h.presumedDead()
	h.deadSince = time.Time{}
}
