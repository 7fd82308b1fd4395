package guard

import (
	"net/netip"
	"time"
)

// An address is not a host: clouds and container engines reassign addresses. So one without an entry is probed, and leaves for good on
// the first evidence that its host has ended.

const (
	// probeSoon is the pause between two connections to a host, requestSoon that between two requests.
	probeSoon   = time.Second
	requestSoon = 2 * time.Second
	// probeLater replaces them when more than manyProbes hosts are probed.
	probeLater = 10 * time.Second
	manyProbes = 100
	// sameBoot is how far apart two services' entries of one host may arrive.
	sameBoot = 2 * time.Second
)

// Probed takes the result of a connection. See [Guard.Answered].
func (g *Guard) Probed(now time.Time, addr netip.AddrPort, alive bool) {
	answer := AnswerDead
	if alive {
		answer = AnswerGood
	}
	g.Answered(now, addr, answer)
}

// NeedsRequest reports whether the probe of a host is an HTTP request. Otherwise it is a connection.
func (g *Guard) NeedsRequest(addr netip.AddrPort) bool {
	h := g.hosts[addr]
	return h != nil && h.unhealthy() && !g.policy.TCP
}

// Answered takes the result of a probe. It is ignored if the host's state has changed since the probe began.
func (g *Guard) Answered(now time.Time, addr netip.AddrPort, answer Answer) {
	epoch, asked := g.probing[addr]
	if !asked {
		return
	}
	delete(g.probing, addr)
	g.dirty = true
	h := g.hosts[addr]
	if h == nil || h.epoch != epoch {
		return
	}
	if g.unreachable {
		h.nextProbe = g.unreachableSince.Add(probeSoon) // The end of the outage adds the rest.
	}
	if !g.needsProbe(h) {
		return
	}
	h.answer, h.nextProbe = answer, now.Add(g.probePause(h))
	if answer == AnswerDead && h.unlisted() && !now.Before(h.awaitedUntil) {
		g.leave(h, exit{kind: exitProbed, reason: reasonProbe, final: true})
		g.commit(now)
	}
}

func (g *Guard) probePause(h *host) time.Duration {
	switch {
	case g.unlisted()+len(g.watched) > manyProbes:
		return probeLater
	case h.unhealthy():
		return requestSoon
	}
	return probeSoon
}

// needsProbe reports whether a probe of the host could change anything. It cannot while the registry does not answer.
func (g *Guard) needsProbe(h *host) bool {
	return g.policy.Probe && !g.frozen() && (h.unlisted() || g.watched[h])
}

// watch has these hosts probed besides the held ones. A first probe that was put off is due now.
func (g *Guard) watch(hosts []*host) {
	before := g.watched
	g.watched = setOf(hosts)
	g.dirty = g.dirty || len(before) != len(g.watched)
	for _, h := range hosts {
		if h.answer == AnswerUnknown && !h.nextProbe.IsZero() {
			h.nextProbe, g.dirty = time.Time{}, true
		}
	}
	for h := range before {
		if !g.watched[h] && !h.unlisted() {
			h.nextProbe, h.answer, g.dirty = time.Time{}, AnswerUnknown, true
		}
	}
}

// dueProbes returns the hosts to probe now.
func (g *Guard) dueProbes(now time.Time) []netip.AddrPort {
	var due []netip.AddrPort
	for _, h := range g.sorted() {
		addr := h.server.Addr
		if _, asked := g.probing[addr]; asked || !g.needsProbe(h) || now.Before(h.nextProbe) {
			continue
		}
		g.probing[addr] = h.epoch
		due = append(due, addr)
	}
	return due
}

// DropReassigned removes the held hosts whose address another service has registered after they came. Hosts with an entry may be in both
// services: they only get no requests until they pass their checks. claimed returns when the address was registered, see
// [Decision].Arrived, or the zero time.
func (g *Guard) DropReassigned(now time.Time, claimed func(netip.AddrPort) time.Time) {
	isClaimed := func(h *host) bool { return claimed(h.server.Addr).After(h.came.Add(sameBoot)) }
	for _, h := range g.sorted() {
		if h.unlisted() && isClaimed(h) {
			g.leave(h, exit{kind: exitProbed, reason: reasonReassigned, final: true})
		}
		fails := h.unhealthy() || h.inPool() && g.failure(h) != 0
		if reassigned := fails && (h.reassigned || isClaimed(h)); reassigned != h.reassigned {
			h.reassigned, g.dirty = reassigned, true
		}
	}
	if len(g.left) > 0 {
		g.commit(now)
	}
}
