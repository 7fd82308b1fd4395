package guard

import (
	"net/netip"
	"time"

	"rollcall/internal/model/pool"
)

// handleListed takes a host that the registry lists.
func (g *Guard) handleListed(now time.Time, h *host, c pool.Member) {
	before := h.fault
	g.noteFault(now, h, c)
	g.dirty = g.dirty || h.fault != before
	isNews := h.value != c.Value && c.Server.State != pool.Down // Another cause of being down says nothing that probes have not shown.
	if !isNews && h.key == c.Key && h.server == c.Server && h.ordered == c.Ordered && (h.state == stateListed || h.state == stateDamped) {
		g.dirty, h.value = g.dirty || h.value != c.Value, c.Value
		return
	}
	if h.state == stateOut && h.key != c.Key {
		g.arrived = append(g.arrived, c.Server.Addr)
	}
	g.setMember(h, c)
	g.dirty = true
	if h.state == stateDamped {
		return
	}
	if wait := g.flaps.wait(now, c.Server.Addr); h.state == stateOut && wait > 0 {
		g.move(h, stateDamped)
		h.until = now.Add(wait)
		h.setVerdict(now, VerdictDamped, g.texts.damped(wait))
		return
	}
	g.admit(now, h)
}

// handleEnded removes a host for good whose entry says that it has ended.
func (g *Guard) handleEnded(now time.Time, c pool.Member) {
	if h := g.hosts[c.Server.Addr]; h != nil && h.state != stateOut && h.key == c.Key {
		g.remove(now, h, reasonEnded)
		h.exit.final = true
	}
}

// admit puts a listed host into the pool.
func (g *Guard) admit(now time.Time, h *host) {
	if h.state == stateDamped {
		g.flaps.restartCalm(now, h.server.Addr)
	}
	if !h.inPool() {
		h.came = now
	}
	g.move(h, stateListed)
	h.exit = exit{}
	g.setListedVerdict(now, h)
}

// missing returns the hosts that are in the pool or damped and not in the present view, by address.
func (g *Guard) missing() []*host {
	var gone []*host
	for _, h := range g.sorted() {
		if h.view != g.view && h.state != stateOut {
			gone = append(gone, h)
		}
	}
	return gone
}

// handleMissing removes or holds the hosts that are not listed. Those that were removed on purpose go first, so that the limit
// for the expired ones is a share of the pool without them.
func (g *Guard) handleMissing(now time.Time, gone []*host, present []pool.Member, why func(key, instanceID string) Cause) {
	at := make(map[string]netip.AddrPort, len(present))
	for _, c := range present {
		at[c.Key] = c.Server.Addr
	}
	var by [CauseEmptied + 1][]*host
	for _, h := range gone {
		c := g.reason(h, why)
		switch addr, moved := at[h.key]; {
		case c == CauseOrdered:
			h.ordered = true
			g.remove(now, h, causeReason(c))
		case moved && h.key != "":
			g.remove(now, h, reasonMoved+addr.String())
		case h.state == stateDamped:
			g.remove(now, h, causeReason(c))
		case h.state == stateListed || h.state == stateGrace || h.remembered():
			by[c] = append(by[c], h)
		case h.state == stateUnknown && (c == CauseDeleted || c == CauseExpired): // The reason has come after all.
			by[c] = append(by[c], h)
		case h.state == stateExpired && c == CauseDeleted:
			by[c] = append(by[c], h)
		}
	}
	for _, h := range by[CauseDeleted] {
		g.remove(now, h, reasonDeleted)
	}
	for _, h := range by[CauseRejected] {
		g.keepLastGood(now, h, now.Add(g.policy.BadGrace), g.texts.grace)
	}
	for _, h := range by[CauseEmptied] {
		g.keepLastGood(now, h, time.Time{}, reasonEmptied)
	}
	g.holdOrExpire(now, by[CauseUnknown], by[CauseExpired])
}

// reason returns why a host is missing. It is not known for a host without a key.
func (g *Guard) reason(h *host, why func(key, instanceID string) Cause) Cause {
	if h.key == "" {
		return CauseUnknown
	}
	return why(h.key, h.server.InstanceID)
}

// remove takes out a host that was removed on purpose, or forgets a damped one, which was not in the pool.
func (g *Guard) remove(now time.Time, h *host, reason string) {
	if h.state != stateDamped {
		g.leave(h, exit{kind: exitOnPurpose, reason: reason})
		return
	}
	g.flaps.restartCalm(now, h.server.Addr)
	g.move(h, stateOut)
	h.exit = exit{reason: reason}
	g.setOut(now, h)
}

// keepLastGood keeps the last good server of a rejected entry until a time, which may be now; the zero time is never. After
// that it counts as expired.
func (g *Guard) keepLastGood(now time.Time, h *host, until time.Time, reason string) {
	if h.state == stateGrace && h.reason == reason {
		return
	}
	g.move(h, stateGrace)
	h.until = until
	h.setVerdict(now, VerdictHeld, reason)
}
