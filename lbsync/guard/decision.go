package guard

import (
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/healthcheck"
	"rollcall/internal/model/pool"
)

// build makes the decision from the hosts' states.
func (g *Guard) build(now time.Time) Decision {
	d := Decision{Next: g.next(now), Preserving: g.preserving(), Standing: g.standing(now)}
	d.Servers = make([]pool.Server, 0, g.size())
	d.Hosts = make([]HostStatus, 0, len(g.order))
	for _, h := range g.sorted() {
		if h.alive() {
			d.Alive++
			d.Passes = d.Passes || g.failing[h.server.Addr] == 0
		}
		switch {
		case h.presumedDead():
			d.Dead = append(d.Dead, h.key)
		case h.inPool():
			s := h.server
			if h.open {
				s.State = pool.Up
			}
			d.Servers = append(d.Servers, s)
		case h.exit.kind == exitOnPurpose && !h.exit.final:
			d.Removed = append(d.Removed, h.server.Addr)
		}
		d.Hosts = append(d.Hosts, g.status(now, h))
	}
	if !g.fallingBack() {
		g.fellBack = time.Time{}
		return d
	}
	if g.fellBack.IsZero() {
		g.fellBack = now
	}
	d.Servers = g.policy.Fallback // Never changed.
	d.Hosts = g.withFallback(d.Hosts)
	return d
}

func (g *Guard) standing(now time.Time) Standing {
	s := Standing{Registrations: map[netip.AddrPort]Registration{}, Candidates: g.candidates()}
	s.Timeouts = map[netip.AddrPort]healthcheck.Failure{}
	for _, h := range g.sorted() {
		if r := g.registration(now, h); r != 0 {
			s.Registrations[h.server.Addr] = r
		}
		if h.inPool() && h.fault.kind.IsTimeout() {
			s.Timeouts[h.server.Addr] = h.fault.kind
		}
		if h.isExcused() && h.fault.isBusy {
			s.busy = append(s.busy, h.server.Addr)
		}
		if h.unhealthy() && h.worked && !h.open || h.presumedDead() {
			s.Out++
		}
	}
	s.Out += g.recentDeaths()
	return s
}

func (g *Guard) registration(now time.Time, h *host) Registration {
	overdue := h.answer != AnswerUnknown && !now.Before(h.awaitedUntil) // Its heartbeats have had time to come back.
	switch {
	case !h.inPool():
		return 0
	case h.reassigned:
		return Reassigned
	case h.state == stateExpired, h.state == stateLast, h.unlisted() && overdue:
		return Unregistered
	case h.state == stateUnknown, g.frozen():
		return Unconfirmed
	}
	return 0
}

func (g *Guard) status(now time.Time, h *host) HostStatus {
	s := HostStatus{
		Key: h.key, Value: h.value, Addr: h.server.Addr, InstanceID: h.server.InstanceID,
		Verdict: h.verdict, Reason: h.reason, Since: h.since, Until: h.until, Open: g.failsOpen(h) || h.state == stateLast,
	}
	if h.held() && g.frozen() || h.answer == AnswerGood && h.unlisted() || !h.until.After(now) { // Time alone does not end it.
		s.Until = time.Time{}
	}
	if h.presumedDead() {
		s.Verdict, s.Reason, s.Since = VerdictOut, reasonDead, h.deadSince
	}
	return s
}

// next is when time alone changes something.
func (g *Guard) next(now time.Time) time.Time {
	var next time.Time
	at := func(t time.Time) {
		if t.After(now) && (next.IsZero() || t.Before(next)) {
			next = t
		}
	}
	for _, h := range g.order {
		if h.state == stateDamped || !g.frozen() {
			at(h.until)
			at(h.fault.until)
		}
		if _, asked := g.probing[h.server.Addr]; !asked && g.needsProbe(h) {
			at(h.nextProbe)
		}
	}
	if len(g.departures) > 0 {
		at(g.departures[0].at.Add(departureAge))
	}
	return next
}

// fallingBack tells whether the fallback servers are the pool. Before the first
// answer of the registry they are so only after a request has failed.
func (g *Guard) fallingBack() bool {
	return g.size() == 0 && !g.replaceable && g.policy.OnEmpty == OnEmptyFallback && (g.view > 0 || g.unreachable)
}

// withFallback adds the fallback servers to the hosts, in place of hosts with the same address that left.
func (g *Guard) withFallback(hosts []HostStatus) []HostStatus {
	serving := map[netip.AddrPort]bool{}
	for _, s := range g.policy.Fallback {
		serving[s.Addr] = true
	}
	hosts = slices.DeleteFunc(hosts, func(h HostStatus) bool { return serving[h.Addr] })
	for _, s := range g.policy.Fallback {
		hosts = append(hosts, HostStatus{Addr: s.Addr, Verdict: VerdictFallback, Reason: reasonFallback, Since: g.fellBack})
	}
	slices.SortFunc(hosts, func(a, b HostStatus) int { return a.Addr.Compare(b.Addr) })
	return hosts
}
