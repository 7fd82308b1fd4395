package guard

import (
	"slices"
	"time"
)

const (
	// departureAge is how long a host that left is remembered, maxDepartures how many of them are.
	departureAge  = 10 * time.Minute
	maxDepartures = 1000
)

// tick changes the hosts whose state ends by now: first those that come back, then those that go, by address.
func (g *Guard) tick(now time.Time) {
	var damped, graced, overdue []*host
	for _, h := range g.sorted() {
		if h.until.IsZero() || now.Before(h.until) {
			continue
		}
		switch h.state {
		case stateDamped:
			damped = append(damped, h)
		case stateGrace:
			graced = append(graced, h)
		case stateExpired, stateUnknown:
			overdue = append(overdue, h)
		default:
		}
	}
	for _, h := range damped {
		g.admit(now, h)
	}
	if g.frozen() {
		return
	}
	for _, h := range graced {
		g.expire(now, h, g.texts.graceOver)
	}
	for _, h := range overdue {
		g.endHold(now, h)
	}
}

// commit ends an input: it keeps the last hosts when the policy wants no empty pool, and records the departures of the others.
func (g *Guard) commit(now time.Time) {
	g.keepStandIns(now)
	g.failOpen(now)
	needsStandIn := g.hasStandIn() && !g.replaceable && !g.hasSuccessor()
	if needsStandIn || g.serving()+g.open == g.counts[stateLast] {
		g.letDampedIn(now)
	}
	switch {
	case needsStandIn:
	case g.serving()+g.open > g.counts[stateLast], g.hasStandIn() && !g.frozen(), g.replaceable && !g.frozen():
		g.releaseLast(now)
	case g.serving()+g.open == 0 && !g.replaceable && g.keepsLastHosts():
		g.restore(now, func(h *host) bool { return h.exit.served })
	}
	g.recordDepartures(now)
	g.prune(now)
	g.failOpen(now) // Those who have left may count.
	if g.dropUnhealthyHeld(); len(g.left) > 0 {
		g.commit(now)
	}
	g.loss.resize(now, g.serving())
}

// recordDepartures counts the hosts that have left.
func (g *Guard) recordDepartures(now time.Time) {
	for _, h := range g.left {
		if h.exit.kind == exitExpired {
			g.loss.record(now)
		}
		if g.policy.Damping && h.flapped(now) {
			g.flaps.record(now, h.server.Addr)
		}
		g.setOut(now, h)
	}
	g.forgetLeft()
}

func (g *Guard) forgetLeft() {
	clear(g.left)
	g.left, g.expiring = g.left[:0], 0
}

// letDampedIn admits the damped hosts when there are no others.
func (g *Guard) letDampedIn(now time.Time) {
	if g.counts[stateDamped] == 0 {
		return
	}
	for _, h := range g.sorted() {
		if h.state == stateDamped {
			g.admit(now, h)
		}
	}
}

func (g *Guard) keepsLastHosts() bool {
	return g.policy.OnEmpty != OnEmptyFallback && g.policy.OnEmpty != OnEmptyEmpty
}

// restore puts back those of the hosts that have just left which the pool needs.
func (g *Guard) restore(now time.Time, isNeeded func(*host) bool) {
	g.left = slices.DeleteFunc(g.left, func(h *host) bool {
		if !isNeeded(h) || h.exit.final || h.ordered {
			return false
		}
		g.move(h, stateLast)
		h.setVerdict(now, VerdictHeld, g.texts.last(h.exit.reason))
		return true
	})
}

// releaseLast removes the last hosts of a pool that has others again. Expired ones are counted against the limit once more, and
// those whose hold had ended are held again: a registry that comes back with one host must not remove all others at once.
func (g *Guard) releaseLast(now time.Time) {
	if g.counts[stateLast] == 0 {
		return
	}
	for _, h := range g.sorted() {
		if h.state != stateLast {
			continue
		}
		switch h.exit.kind {
		case exitReleased, exitOnPurpose, exitSick, exitProbed:
			g.leave(h, h.exit)
		case exitExpired:
			g.expire(now, h, h.exit.reason)
		case exitOverdue:
			g.hold(now, h, stateUnknown, g.texts.unknown)
		}
	}
}

// departure is one time that a host left.
type departure struct {
	host   *host
	number uint64
	at     time.Time
}

// current tells whether the host has not been back since.
func (d departure) current() bool { return d.host.state == stateOut && d.host.departure == d.number }

// setOut records that a host has left.
func (g *Guard) setOut(now time.Time, h *host) {
	g.lastDeparture++
	h.departure = g.lastDeparture
	h.setVerdict(now, VerdictOut, h.exit.reason)
	g.departures = append(g.departures, departure{host: h, number: h.departure, at: now})
}

// prune forgets hosts that left long ago, and the oldest of too many.
func (g *Guard) prune(now time.Time) {
	var forgotten bool
	for len(g.departures) > 0 {
		first := g.departures[0]
		if first.current() {
			if g.counts[stateOut] <= maxDepartures && now.Sub(first.at) < departureAge {
				break
			}
			delete(g.hosts, first.host.server.Addr)
			g.counts[stateOut]--
			forgotten = true
		}
		g.departures = g.departures[1:]
	}
	if forgotten {
		g.dirty = true
		g.order = slices.DeleteFunc(g.order, func(h *host) bool { return g.hosts[h.server.Addr] != h })
	}
}
