package guard

import (
	"fmt"
	"strings"
	"time"
)

// What is said of hosts: what has happened and what ends it.
const (
	reasonListed  = "listed in the registry"
	reasonDrain   = "its entry says drain"
	reasonDown    = "its entry says down"
	reasonDeleted = "deleted"
	reasonOrdered = "drained by an operator"
	// reasonAnnounced is of a host whose entry has gone for whatever cause.
	reasonAnnounced  = "gone after it was drained or down"
	reasonMoved      = "its entry moved to "
	reasonExpired    = "lease expired"
	reasonProbe      = "probe failed"
	reasonReassigned = "another service has registered its address"
	reasonEnded      = "its container, pod or machine has ended"
	reasonReleased   = "released by operator"
	reasonGone       = "not listed any more"
	reasonRejected   = "its value is not usable any more"
	reasonEmptied    = "its value is empty; the last good one serves until there is a new one or the entry is removed"
	reasonFallback   = "nothing else is left: serves until something is listed"
)

func causeReason(c Cause) string {
	switch c {
	case CauseDeleted:
		return reasonDeleted
	case CauseOrdered:
		return reasonOrdered
	case CauseExpired:
		return reasonExpired
	case CauseRejected:
		return reasonRejected
	case CauseEmptied:
		return reasonEmptied
	default:
		return reasonGone
	}
}

// texts are the sentences that depend on the policy alone.
type texts struct {
	remembered, rememberedUnlisted, unknown, overLimit string
	grace, graceOver                                   string
	overdue, tooFew                                    string
	limit                                              string
	openings                                           map[opening]string
}

func newTexts(p Policy) texts {
	ends := "; stays until it is listed again"
	if p.Probe {
		ends += ", a probe fails"
	}
	switch {
	case p.MaxHold > 0 && p.Probe:
		ends += ", " + p.MaxHold.String() + " are over without an answer"
	case p.MaxHold > 0:
		ends += ", " + p.MaxHold.String() + " are over"
	}
	ends += " or the operator releases it"
	limit := fmt.Sprintf("%.4g%% within %s", p.MaxLoss*100, p.LossWindow)
	if p.MinServers > 0 {
		limit += fmt.Sprintf(", min_servers %d", p.MinServers)
	}
	w := texts{
		remembered:         "in the pool of an earlier run; stays until the registry has answered",
		rememberedUnlisted: "in the pool of an earlier run and not listed" + ends,
		overLimit:          ", and no more may go (" + limit + ")" + ends,
		unknown:            "not listed any more and nothing tells why" + ends,
		grace:              reasonRejected + "; the last good one serves for " + p.BadGrace.String(),
		graceOver:          reasonRejected + " for " + p.BadGrace.String(),
		overdue:            "held for " + p.MaxHold.String(),
		tooFew: fmt.Sprintf("held for %s, but min_servers is %d; stays until others are listed or the operator releases it",
			p.MaxHold, p.MinServers),
		limit: limit,
		openings: map[opening]string{
			openNoneLeft:   "no other host is left",
			openTooManyOut: fmt.Sprintf("too many hosts are out at once (max_unavailable %.4g%%)", p.MaxUnavailable*100),
			openUnproven:   "the others have yet to answer lbsync",
		},
	}
	if p.BadGrace <= 0 {
		w.graceOver = reasonRejected
	}
	return w
}

func (w texts) damped(wait time.Duration) string {
	return fmt.Sprintf("came and went more than %d times within a minute; comes back after it has stayed listed for %s",
		flapsFree, wait)
}

func (w texts) last(why string) string {
	return why + ", but no other host is left; stays until one is listed, a probe fails or the operator releases it"
}

// preserving sums up why hosts are held.
func (g *Guard) preserving() string {
	n, open := g.counts, g.open
	if g.opening == openUnproven {
		open = 0
	}
	unknown := "not listed and nothing tells why"
	if g.view == 0 {
		unknown = "in the pool of an earlier run"
	}
	var parts []string
	for _, p := range []struct {
		n    int
		text string
	}{
		{n[stateExpired], "leases expired beyond what may go (" + g.texts.limit + ")"},
		{n[stateUnknown], unknown},
		{n[stateGrace], "values not usable any more"},
		{n[stateLast], "the last ones, nothing else is listed"},
		{open, "down or draining, and get requests all the same: " + g.texts.openings[g.opening]},
	} {
		if p.n > 0 {
			parts = append(parts, fmt.Sprintf("%d of %d: %s", p.n, g.size(), p.text))
		}
	}
	if len(parts) > 0 && g.unreachable {
		parts = append(parts, "the registry is not reachable and nothing is removed")
	}
	return strings.Join(parts, "; ")
}
