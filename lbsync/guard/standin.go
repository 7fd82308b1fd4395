package guard

import (
	"slices"
	"time"
)

// A terminating host keeps its requests while no other one works. Its agent then removes the entry, and may only be restarting. The other
// hosts are no better for that, so the host stays as a stand-in until one of them answers a probe, or it fails one itself.

// isStandIn reports whether the host is held for that reason.
func (h *host) isStandIn() bool { return h.state == stateLast && h.exit.stoodIn }

// keepStandIns puts those back that have just left a pool with other hosts. A pool without any is left to [Policy].OnEmpty.
func (g *Guard) keepStandIns(now time.Time) {
	if !g.policy.Probe || g.replaceable || g.size() == 0 || !g.keepsLastHosts() {
		return
	}
	stoodIn := func(h *host) bool { return h.exit.stoodIn }
	if slices.ContainsFunc(g.left, stoodIn) && !g.hasSuccessor() {
		g.restore(now, stoodIn)
	}
}

func (g *Guard) hasStandIn() bool {
	return g.policy.Probe && g.counts[stateLast] > 0 && slices.ContainsFunc(g.order, (*host).isStandIn)
}

// successors returns the hosts that would get the requests of the stand-ins.
func (g *Guard) successors() []*host {
	failsOpen := g.policy.FailsOpen(g.backend) && !g.backend.Fallback
	return filter(g.order, func(h *host) bool {
		canServe := h.passing() || h.terminating() && h.open || h.unhealthy() && failsOpen
		return canServe && h.state != stateLast && !h.reassigned
	})
}

// hasSuccessor reports whether one of those is known to work: it answers probes, or has said up after a stand-in's entry went. Where the
// balancer fails open, it need not pass the check there: often only that is wrong, and a stand-in has just seconds left for its requests.
func (g *Guard) hasSuccessor() bool {
	standIn := slices.IndexFunc(g.order, (*host).isStandIn)
	return slices.ContainsFunc(g.successors(), func(h *host) bool {
		isNew := standIn >= 0 && h.epoch > g.order[standIn].epoch && h.state == stateListed && h.passing()
		isUsable := g.failure(h) == 0 || g.failure(h) != FailsToConnect && g.policy.FailsOpen(g.backend)
		return isUsable && h.answer.presumed(isNew) == AnswerGood
	})
}
