package guard

import (
	"net/netip"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
)

// Which side of a route gets the requests: the one whose best host is better. A host is as ready as both its entry and the load balancer's
// check say. Routes only read this, so they change nothing for a pool.

// A candidate is a host that gets requests, with the readiness that it has if it passes the load balancer's check.
type candidate struct {
	addr   netip.AddrPort
	atBest route.Readiness
}

// candidates are those of one service.
type candidates []candidate

// Readiness returns that of the service at one load balancer. check returns the latest result there, and whether a host that has failed
// gets requests anyway. Where the load balancer has no check, it is the result of a connection.
func (all candidates) Readiness(check func(netip.AddrPort) Checked) (best route.Readiness) {
	for _, c := range all {
		if c.atBest > best {
			best = max(best, c.readiness(check(c.addr)))
		}
	}
	return best
}

func (c candidate) readiness(check Checked) route.Readiness {
	switch {
	case check.Result == ResultFailed && check.Up && (check.TimedOut || c.atBest == route.Busy):
		return min(c.atBest, route.Busy)
	case check.Result == ResultFailed && check.Up:
		return route.FailsOpen
	case check.Result == ResultFailed:
		return route.Unready
	case check.Result == ResultNone && c.atBest == route.Passed:
		return route.Unchecked
	}
	return c.atBest
}

func (g *Guard) candidates() candidates {
	all := make(candidates, 0, g.size())
	if g.fallingBack() {
		for _, s := range g.policy.Fallback {
			all = append(all, candidate{s.Addr, route.FailsOpen})
		}
	}
	for _, h := range g.sorted() {
		if r := g.readiness(h); r != route.Unready {
			all = append(all, candidate{h.server.Addr, r})
		}
	}
	return all
}

// readiness is what the host's entry and the guard's probes allow. A host that is held because its heartbeats are missing loses nothing: a
// fault of its agent or of the registry must not move clients to another version.
func (g *Guard) readiness(h *host) route.Readiness {
	switch {
	case !h.inPool(), h.server.State != pool.Up && !h.open, h.answer == AnswerDead, h.presumedDead():
		return route.Unready
	case g.hangs(h) && h.unhealthy() && h.answer == AnswerGood: // Perhaps only its check hangs.
		return route.FailsOpen
	case g.hangs(h):
		return route.Unready
	case h.fault.kind.MayBeBusy(), g.failure(h) != 0 && g.progress[h.server.Addr] != 0:
		return route.Busy
	case h.isExcused() && g.backend.Sticky:
		return route.Passed
	case h.saidDown:
		return route.FailsOpen
	case h.open, h.state == stateLast && !h.exit.isDeath():
		return route.Terminating
	}
	return route.Passed
}
