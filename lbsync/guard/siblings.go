package guard

import (
	"cmp"
	"slices"
	"time"

	"rollcall/internal/model/healthcheck"
	"rollcall/internal/model/pool"
)

// What most hosts do together is the state of the service, and removing hosts does not cure it. So a host that fails its agent's check is
// first compared with its siblings. While it does not differ from them it has an excuse, and keeps its requests. The rule of rule.go
// applies to the others. A host that passes its check and fails its requests is compared in the same way, see outliers.go.
//
// Agents notice a shared fault at different times. The first host waits for the others only where its removal would do harm.

const (
	// errorSpread is how far apart fast checks report an error that all hosts share. It also covers one that only some of them notice.
	errorSpread = 1500 * time.Millisecond
	// ordinarySpread is that for checks at the ordinary interval. No host waits for so long, but it returns if all others follow.
	ordinarySpread = 2500 * time.Millisecond
	// stallSpread is how far apart fast checks time out when all hosts stall together: one interval.
	stallSpread = 550 * time.Millisecond
	// slowSpread is how far apart agents report queues that grow gradually: three time-outs at the ordinary interval, and some slack.
	slowSpread = 15 * time.Second
	// shortFault is how long errors that all hosts share are ignored, and how long the last hosts have to recover from an overload.
	shortFault = 5 * time.Second
)

// An excuse is why a host keeps its requests although its check fails.
type excuse int

const (
	noExcuse excuse = iota
	// excuseUndecided lasts until the siblings have had the time to report the same.
	excuseUndecided
	excuseShortFault
	excuseOverload
	excuseHang
)

var excuseTexts = map[excuse]string{
	excuseUndecided:  "the other hosts may have the same fault",
	excuseShortFault: "most hosts have just failed their checks together",
	excuseOverload:   "the service is overloaded",
	excuseHang:       "no host of the service answers",
}

// A fault is what a host's entry says about its failed check. The zero value is a host without one.
type fault struct {
	kind healthcheck.Failure
	// began is when the host stopped passing. It is zero if the host got no requests then.
	began time.Time
	// isBusy is true if load may be the cause. A host that stalls without having had requests is not busy.
	isBusy bool
	// isShared is true if its siblings have failed at about the same time.
	isShared bool

	excuse excuse
	// until is when the excuse ends by itself; zero is never.
	until time.Time
	// outSince is since when the host has no excuse; zero while it has one.
	outSince time.Time
}

// noteFault takes the latest entry of a host, before the host gets its new state.
func (g *Guard) noteFault(now time.Time, h *host, c pool.Member) {
	switch kind := healthcheck.Classify(c.Check); {
	case kind == healthcheck.None:
		if c.Server.State == pool.Up {
			g.noteTakeover(now, h)
		}
		h.fault = fault{}
	case h.passing() && h.remembered() && kind == healthcheck.Slow: // It has had some of its time in the previous run.
		h.fault = fault{kind: kind, began: now.Add(shortFault - slowSpread), isBusy: true}
	case h.passing():
		h.fault = fault{kind: kind, began: now, isBusy: kind.IsBusy()}
	default:
		hasLoad := h.fault.isBusy || h.open
		h.fault.kind = kind
		h.fault.isBusy = kind == healthcheck.Slow || kind.IsBusy() && hasLoad
	}
}

// noteTakeover records that a host passes which had no part in the present fault. That is how a role moves, so the hosts that fail differ
// from it. The previous holder of the role may report its failure a moment later.
func (g *Guard) noteTakeover(now time.Time, h *host) {
	switch {
	case h.unhealthy() && h.fault.excuse == noExcuse && !h.fault.isBusy:
		g.takeover = now.Add(errorSpread)
	case !h.inPool() && now.After(g.takeover):
		g.takeover = now
	}
}

// compare gives the hosts that are down their excuses, and returns those that have one.
func (g *Guard) compare(now time.Time, n census) (excused []*host) {
	down := slices.Concat(n.unhealthy, n.starting)
	g.markShared(now, down, n)
	g.markDeclined(down, n)
	busy := g.countBusy(now, down)
	others := g.alternativesTo(down, n)
	isOverloaded := busy > others.healthy
	if g.isOverloaded && !isOverloaded {
		g.overloadEnded = now
	}
	g.isOverloaded = isOverloaded
	for _, h := range down {
		why, until := g.excuseOf(now, h, n, others)
		g.dirty = g.dirty || why != h.fault.excuse
		h.fault.excuse = why
		h.fault.until = until
		if why == noExcuse {
			h.fault.outSince = cmp.Or(h.fault.outSince, now)
			continue
		}
		h.fault.outSince = time.Time{}
		excused = append(excused, h)
	}
	return excused
}

// countBusy returns how many hosts may only have too much load. One that has left stops being busy if it remains stalled without requests,
// or if another has taken over.
func (g *Guard) countBusy(now time.Time, down []*host) (busy int) {
	for _, h := range down {
		f := &h.fault
		hasLeft := !f.outSince.IsZero() && !h.open
		isIdle := f.kind.IsUnanswered() && !g.isBusyAndAnswers(h) && now.Sub(f.outSince) >= slowSpread
		isReplaced := f.kind != healthcheck.Slow && !f.began.After(g.takeover)
		if hasLeft && (isIdle || isReplaced) {
			f.isBusy = false
		}
		if f.isBusy && !g.hangs(h) {
			busy++
		}
	}
	return busy
}

// leavesNothing reports whether all requests would fail if the checks were obeyed.
func (g *Guard) leavesNothing(n census) bool {
	return n.nonePasses() && len(n.terminating) == 0 && !g.backend.Fallback && !g.replaceable
}

// markDeclined takes a bare 429 for a rate limit if it would leave nothing, and comes from several hosts that have served side by side.
// Standbys have not. A service that fails open uses such hosts anyway.
func (g *Guard) markDeclined(down []*host, n census) {
	declines := func(h *host) bool { return h.fault.kind == healthcheck.Declined }
	hasServed := func(h *host) bool { return declines(h) && h.fault.began.After(g.takeover) }
	isLimit := g.leavesNothing(n) && !g.policy.FailsOpen(g.backend) && len(filter(down, hasServed)) > 1
	for _, h := range filter(down, declines) {
		h.fault.isBusy = isLimit && hasServed(h)
	}
}

func filter(hosts []*host, keep func(*host) bool) []*host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return !keep(h) })
}

// markShared marks the hosts that have just failed together. One that fails alone beside standbys has lost its role. Where a removal disturbs
// clients, most hosts are enough: the others may have slower checks, or none.
func (g *Guard) markShared(now time.Time, down []*host, n census) {
	together := filter(down, func(h *host) bool { return now.Sub(h.fault.began) < ordinarySpread })
	isAlone := len(together) == 1 && len(down) > 1
	areMost := g.backend.Sticky && n.passing > 0 && len(together) > n.passing+n.backups
	if isAlone || !areMost && !g.leavesNothing(n) {
		return
	}
	for _, h := range together {
		h.fault.isShared = true
	}
}

// excuseOf returns why a host that is down keeps its requests, and until when.
func (g *Guard) excuseOf(now time.Time, h *host, n census, others alternatives) (why excuse, until time.Time) {
	f := h.fault
	isOutAndSilent := !f.outSince.IsZero() && f.isBusy && !g.isBusyAndAnswers(h)
	switch {
	case isOutAndSilent && others.hasBusy: // The others may be busy because it has left.
		return noExcuse, time.Time{}
	case f.isBusy && g.isOverloaded && !g.hangs(h):
		return excuseOverload, time.Time{}
	case g.hangs(h) && others.keepsHung(h):
		return excuseHang, time.Time{}
	case f.excuse == excuseHang && g.backend.Sticky && f.began.After(g.takeover): // Hosts recover from a shared hang one after the other.
		why = excuseHang
		until = cmp.Or(f.until, now.Add(shortFault))
	case g.hangs(h):
		return noExcuse, time.Time{}
	case f.isBusy && f.excuse == excuseOverload && !g.takeover.After(g.overloadEnded):
		why = excuseOverload
		until = g.overloadEnded
		if g.spread(f.kind) > 0 { // Its removal would do harm.
			until = until.Add(shortFault)
		}
	case !f.began.After(g.takeover):
	case f.isShared && (g.backend.Sticky || !g.policy.FailsOpen(g.backend)): // Otherwise failing open does better: it probes the hosts.
		why = excuseShortFault
		until = f.began.Add(shortFault)
	case h.open && n.passing > 0:
		why = excuseUndecided
		until = f.began.Add(g.spread(f.kind))
	}
	if !now.Before(until) {
		return noExcuse, time.Time{}
	}
	return why, until
}

// spread returns how long the first host with a failure waits for its siblings. A slow host loses no requests, while its removal would double
// the queue of another one. Any other host loses requests, so it waits only if its removal would move clients or cost a reload.
func (g *Guard) spread(kind healthcheck.Failure) time.Duration {
	switch {
	case kind == healthcheck.Slow, kind == healthcheck.Limited:
		return slowSpread
	case !g.backend.Sticky:
		return 0
	case kind == healthcheck.Stalled:
		return stallSpread
	}
	return errorSpread
}

// isExcused reports whether the host keeps its requests because it does not differ from its siblings.
func (h *host) isExcused() bool { return h.open && h.unhealthy() && h.fault.excuse != noExcuse }

// chooseBeside is [Guard.choose] for the hosts without an excuse, while others have one. Those count as passing, unless they are stalled and
// may hang. Then hosts that are known to answer visitors can help out.
func (g *Guard) chooseBeside(excused []*host, n census) (why opening, open, watched []*host) {
	hasExcuse := func(h *host) bool { return h.fault.excuse != noExcuse }
	n.unhealthy = slices.DeleteFunc(n.unhealthy, hasExcuse)
	n.starting = slices.DeleteFunc(n.starting, hasExcuse)
	n.terminating = nil // They have a queue to finish too.
	for _, h := range excused {
		if g.isBusyAndAnswers(h) || !h.fault.kind.IsTimeout() {
			n.addPassing(h.server.Backup)
		}
	}
	why, open, watched = g.choose(n)
	open = slices.DeleteFunc(open, func(h *host) bool { return h.answer.presumed(h.open) != AnswerGood })
	if g.policy.FailsOpen(g.backend) {
		watched = append(watched, filter(excused, g.hangs)...)
	}
	return why, append(open, excused...), watched
}
