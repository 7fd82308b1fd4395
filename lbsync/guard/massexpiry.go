package guard

import (
	"math"
	"slices"
	"time"
)

// holdOrExpire holds the hosts that are missing for an unknown cause, and the expired ones beyond the limit.
func (g *Guard) holdOrExpire(now time.Time, unknown, expired []*host) {
	for _, h := range unknown {
		if g.leaveIdle(h) {
			continue
		}
		reason := g.texts.unknown
		if h.remembered() {
			reason = g.texts.rememberedUnlisted
		}
		g.hold(now, h, stateUnknown, reason)
	}
	for _, h := range expired {
		g.expire(now, h, reasonExpired)
	}
}

// expire removes a host whose lease has run out, or holds it when too many have expired. It also holds one that the pool cannot do without.
func (g *Guard) expire(now time.Time, h *host, reason string) {
	if g.leaveIdle(h) {
		return
	}
	switch {
	case g.loss.expired(now)+g.expiring >= g.loss.budget(now) || g.serving() <= g.policy.MinServers:
		g.hold(now, h, stateExpired, reason+g.texts.overLimit)
	case g.isNeeded(h):
		g.hold(now, h, stateExpired, reason+g.texts.needed)
	default:
		g.leave(h, exit{kind: exitExpired, reason: reason})
	}
}

// isNeeded reports whether the pool has other hosts, and they all drain, are down, or fail while this one works. A pool without others is
// left to [Policy].OnEmpty.
func (g *Guard) isNeeded(h *host) bool {
	if g.serving() == 1 {
		return g.idle > 0
	}
	return g.works(h) && !slices.ContainsFunc(g.order, func(other *host) bool { return other != h && g.works(other) })
}

// works reports whether a host wants requests, and neither a check nor a probe has failed.
func (g *Guard) works(h *host) bool {
	return h.passing() && g.failure(h) == 0 && h.answer != AnswerDead
}

// hold begins a hold of a host in the pool.
func (g *Guard) hold(now time.Time, h *host, s hostState, reason string) {
	g.move(h, s)
	h.nextProbe = now
	if s == stateUnknown {
		h.awaitedUntil = now.Add(g.policy.LossWindow)
		h.nextProbe = h.awaitedUntil
	}
	if g.policy.MaxHold > 0 {
		h.until = now.Add(g.policy.MaxHold)
	}
	h.setVerdict(now, VerdictHeld, reason)
}

// endHold removes a host that was held for MaxHold, unless it answers probes or the pool is too small.
func (g *Guard) endHold(now time.Time, h *host) {
	if h.answer == AnswerGood {
		h.until = now.Add(g.policy.MaxHold)
		return
	}
	if g.serving() > g.policy.MinServers {
		g.leave(h, exit{kind: exitOverdue, reason: g.texts.overdue})
		return
	}
	if h.reason != g.texts.tooFew {
		g.dirty = true
		h.setVerdict(now, VerdictHeld, g.texts.tooFew)
	}
}

// lossGauge measures how many hosts of a pool have left by expiry within a window, against how large the pool was in it.
// A window reaches from now back to, and without, the moment one length ago.
type lossGauge struct {
	share  float64
	window time.Duration

	expiries []time.Time // the expiries, in order
	size     int         // the pool's size since the latest resize
	// sizes are earlier sizes and when each ended: the sizes fall and the ends rise, since a size is of no interest once
	// one at least as large has ended later.
	sizes []pastSize
}

type pastSize struct {
	size int
	end  time.Time
}

// budget is how many hosts may leave by expiry within a window.
func (l *lossGauge) budget(now time.Time) int {
	if l.share >= 1 {
		return math.MaxInt
	}
	// The sum keeps a share such as 0.29 of 100, which is a little below 29 in binary, from losing one.
	return max(1, int(math.Floor(l.share*float64(l.peak(now))+1e-9)))
}

// peak is the largest size of the pool within the window.
func (l *lossGauge) peak(now time.Time) int {
	start := now.Add(-l.window)
	for len(l.sizes) > 0 && !l.sizes[0].end.After(start) {
		l.sizes = l.sizes[1:]
	}
	if len(l.sizes) == 0 {
		return l.size
	}
	return max(l.size, l.sizes[0].size)
}

// resize sets the pool's size from now on.
func (l *lossGauge) resize(now time.Time, size int) {
	if size == l.size {
		return
	}
	for n := len(l.sizes); n > 0 && l.sizes[n-1].size <= l.size; n-- {
		l.sizes = l.sizes[:n-1]
	}
	l.sizes = append(l.sizes, pastSize{size: l.size, end: now})
	l.size = size
	l.peak(now) // Drops what is too old.
}

// record counts one expiry.
func (l *lossGauge) record(now time.Time) { l.expiries = append(l.expiries, now) }

// expired is how many have passed within the window.
func (l *lossGauge) expired(now time.Time) int {
	start := now.Add(-l.window)
	for len(l.expiries) > 0 && !l.expiries[0].After(start) {
		l.expiries = l.expiries[1:]
	}
	return len(l.expiries)
}
