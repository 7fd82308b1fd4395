package guard

import (
	"slices"
	"time"

	"rollcall/internal/model/pool"
)

// An entry says down when its agent's check fails, and drain when its host is terminating. This file applies the rule of rule.go to them.
// A manual drain is always obeyed.

// fewSurvivors is how many hosts are probed at most because another one is out. A lease outlives its host by some seconds, so that the
// survivors may be dead.
const fewSurvivors = 10

// unhealthy reports whether the host is down by its own word.
func (h *host) unhealthy() bool { return h.inPool() && !h.ordered && h.server.State == pool.Down }

// terminating reports whether the host drains by its own word.
func (h *host) terminating() bool { return h.inPool() && !h.ordered && h.server.State == pool.Drain }

// passing reports whether the host is in the pool, and its entry says up or did so last.
func (h *host) passing() bool { return h.inPool() && h.server.State == pool.Up && !h.saidDown }

func (h *host) probed() (answer Answer, isServing bool) { return h.answer, h.open }

// An opening is a reason why hosts get requests against their own word.
type opening int

const (
	openNoneLeft opening = iota
	openTooManyOut
	// openUnproven lasts until the survivors have answered a probe.
	openUnproven
)

// failsOpen reports whether the host gets requests against its own word, and not only until others have answered a probe.
func (g *Guard) failsOpen(h *host) bool { return h.isExcused() || h.open && g.opening != openUnproven }

// failOpen decides which of the hosts that want no requests get some anyway. While the registry does not answer, nothing changes.
func (g *Guard) failOpen(now time.Time) {
	if g.frozen() {
		return
	}
	var watched []*host
	if g.idle > 0 {
		watched = g.openIdle(now)
	} else {
		g.isOverloaded = false
	}
	if g.hasStandIn() {
		watched = append(watched, g.successors()...)
	}
	g.watch(watched)
}

// openIdle does that for a pool that has such hosts. It returns the hosts whose probes can change the result.
func (g *Guard) openIdle(now time.Time) (watched []*host) {
	var open []*host
	n := g.count()
	excused := g.compare(now, n)
	if len(excused) > 0 {
		g.opening, open, watched = g.chooseBeside(excused, n)
	} else {
		g.opening, open, watched = g.choose(n)
	}
	g.setOpen(now, open)
	return watched
}

// choose returns the hosts that get requests against their own word, and the hosts whose probes can change that.
func (g *Guard) choose(n census) (why opening, open, watched []*host) {
	if n.stalled > len(n.terminating) && g.policy.overrules(g.backend, n.tally) { // The balancer uses those, and these can finish their queues.
		n.terminating = nil
	}
	standIns := slices.Concat(n.terminating, n.unhealthy)
	if !g.policy.FailsOpen(g.backend) || g.backend.Fallback { // The last host may finish, but none comes back.
		n.terminating = stillOpen(n.terminating)
		standIns = n.terminating
	}
	probeSurvivors := g.policy.Probe && (len(standIns) > 0 || g.replaceable) && len(n.survivors) <= fewSurvivors
	if probeSurvivors {
		watched = n.survivors
	}
	if g.replaceable { // The second site serves.
		return why, nil, watched
	}
	for _, t := range g.tiers(n) {
		open, watched = bestAnswering(t.hosts), append(watched, t.hosts...)
		if len(open) > 0 {
			return t.why, open, watched
		}
	}
	if probeSurvivors && n.unproven > 0 && (g.policy.hasShare() || n.unproven == n.passing+n.backups) {
		open = stillOpen(standIns)
	}
	return openUnproven, open, watched
}

func stillOpen(hosts []*host) []*host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return !h.open })
}

// A tier is a group of hosts that may stand in for those that pass.
type tier struct {
	why   opening
	hosts []*host
}

// tiers returns those that the rule allows now, the preferred one first.
func (g *Guard) tiers(n census) (tiers []tier) {
	overrules := g.policy.overrules(g.backend, n.tally)
	if overrules && g.policy.hasShare() {
		tiers = append(tiers, tier{openTooManyOut, n.unhealthy})
	}
	if n.nonePasses() {
		tiers = append(tiers, tier{openNoneLeft, n.terminating}) // Their checks pass.
	}
	if overrules && n.nonePasses() {
		tiers = append(tiers, tier{openNoneLeft, slices.Concat(n.unhealthy, n.starting)})
	}
	return tiers
}

// A census sorts the hosts in the pool.
type census struct {
	tally
	survivors   []*host // say up
	unproven    int     // of these, have yet to answer a probe
	terminating []*host
	unhealthy   []*host // have been up before
	starting    []*host // have never been up
	stalled     int     // say up, while the balancer's check times out
}

func (g *Guard) count() (n census) {
	for _, h := range g.order {
		switch {
		case h.reassigned:
			n.out++
		case h.unhealthy() && h.worked:
			n.unhealthy = append(n.unhealthy, h)
		case h.unhealthy():
			n.starting = append(n.starting, h)
		case h.terminating():
			n.terminating = append(n.terminating, h)
		case h.passing() && g.failure(h) == 0:
			n.addSurvivor(h)
		case h.passing() && g.failure(h) == FailsToAnswer:
			n.stalled++
			n.out++
		case h.passing() && g.failure(h) != FailsSinceStart:
			n.out++
		}
	}
	n.out += len(n.unhealthy) + g.recentDeaths()
	return n
}

func (n *census) addSurvivor(h *host) {
	n.survivors = append(n.survivors, h)
	if h.answer == AnswerDead {
		n.out++
		return
	}
	n.addPassing(h.server.Backup)
	if h.answer == AnswerUnknown {
		n.unproven++
	}
}

// recentDeaths counts against the share: the other hosts have their load, and may fail their checks for that alone.
func (g *Guard) recentDeaths() (n int) {
	for _, d := range g.departures {
		if d.current() && d.host.exit.isDeath() {
			n++
		}
	}
	return n
}

// setOpen has these hosts get requests against their own word, and no others.
func (g *Guard) setOpen(now time.Time, hosts []*host) {
	chosen := setOf(hosts)
	g.open = len(chosen)
	for _, h := range g.order {
		if !h.idle() {
			continue
		}
		g.dirty = g.dirty || h.open != chosen[h]
		h.open = chosen[h]
		if h.state == stateListed {
			g.setListedVerdict(now, h)
		}
	}
}

func setOf[T comparable](list []T) map[T]bool {
	set := make(map[T]bool, len(list))
	for _, one := range list {
		set[one] = true
	}
	return set
}

// dropUnhealthyHeld removes the held hosts whose last word was down, once checks are obeyed again. A stand-in does not count for that:
// it may end at any moment.
func (g *Guard) dropUnhealthyHeld() {
	if g.frozen() || g.unlisted() == 0 {
		return
	}
	var others tally
	if !g.hasStandIn() {
		others = g.count().tally
	}
	if !g.replaceable && g.policy.overrules(g.backend, others) {
		return
	}
	for _, h := range g.sorted() {
		if h.unlisted() && h.saidDown {
			g.leave(h, exit{kind: exitSick, reason: reasonAnnounced, final: true})
		}
	}
}

// setListedVerdict says how a listed host is in the pool.
func (g *Guard) setListedVerdict(now time.Time, h *host) {
	v, reason := VerdictIn, reasonListed
	switch h.server.State {
	case pool.Drain:
		v, reason = VerdictDraining, reasonDrain
	case pool.Down:
		v, reason = VerdictDown, reasonDown
	case pool.Up:
	}
	switch {
	case h.isExcused():
		v, reason = VerdictHeld, reason+", but it still gets requests: "+excuseTexts[h.fault.excuse]
	case g.failsOpen(h):
		v, reason = VerdictHeld, reason+", but it still gets requests (fail-open): "+g.texts.openings[g.opening]
	case h.open:
		v, reason = VerdictIn, reason+", and "+g.texts.openings[g.opening]
	}
	h.setVerdict(now, v, reason)
}
