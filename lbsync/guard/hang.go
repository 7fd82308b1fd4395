package guard

import (
	"slices"

	"rollcall/internal/model/healthcheck"
	"rollcall/internal/model/traffic"
)

// The package traffic says whether a host whose check times out is busy or hangs. A hung host has no part in an overload, so it leaves as
// soon as anything else can take its requests. Otherwise it keeps them: a request that waits may still get an answer.

// hangs reports whether a host has answered nobody for too long.
func (g *Guard) hangs(h *host) bool {
	hasTimeout := h.fault.kind.IsTimeout() || g.failure(h) != 0 // The progress can be older than a passed check.
	return hasTimeout && g.progress[h.server.Addr].Hangs(h.fault.kind)
}

// isBusyAndAnswers reports whether a busy host is known to answer visitors or its check.
func (g *Guard) isBusyAndAnswers(h *host) bool {
	answers := g.progress[h.server.Addr] == traffic.Progressing || !h.fault.kind.IsUnanswered()
	return h.fault.isBusy && answers && !g.hangs(h)
}

// alternatives are what could take the requests of a host that answers nobody.
type alternatives struct {
	// healthy counts the hosts that pass their checks.
	healthy int
	// hasBusy is true if a busy host answers, and hasFallback if the operator has provided for a pool without hosts.
	hasBusy, hasFallback bool
}

func (g *Guard) alternativesTo(down []*host, n census) alternatives {
	hasSharedPage := g.backend.Strict && !g.policy.FailsOpen(g.backend)
	return alternatives{
		healthy:     n.passing + n.backups + len(stillOpen(n.terminating)),
		hasBusy:     slices.ContainsFunc(down, g.isBusyAndAnswers),
		hasFallback: g.backend.Fallback || g.replaceable || hasSharedPage,
	}
}

// keepsHung reports whether a hung host keeps its requests. The operator may have a fallback that lbsync cannot see, so the ordinary rule
// applies once the agent has given up too.
func (a alternatives) keepsHung(h *host) bool {
	canBeReplaced := a.healthy > 0 || a.hasBusy || a.hasFallback
	return !canBeReplaced && h.fault.isBusy && h.fault.kind != healthcheck.Unresponsive
}
