package guard

import (
	"fmt"
	"strings"
	"time"
)

// What is said of hosts: what has happened and what ends it.
const (
	reasonListed  = "listed in the registry"
	reasonDrain   = "its entry has state drain"
	reasonDown    = "its entry has state down"
	reasonDeleted = "deleted"
	reasonOrdered = "drained by an operator"
	// reasonAnnounced is of a host whose entry has gone for whatever cause.
	reasonAnnounced  = "removed after it was drained or down"
	reasonMoved      = "its entry moved to "
	reasonExpired    = "lease expired"
	reasonDead       = "presumed dead: it missed a heartbeat and the health check cannot connect; returns with a heartbeat or an accepted connection"
	reasonProbe      = "probe failed"
	reasonReassigned = "another service has registered its address"
	reasonEnded      = "its container, pod or machine has terminated"
	reasonReleased   = "released by operator"
	reasonGone       = "no longer listed"
	reasonRejected   = "its value is invalid"
	reasonEmptied    = "its value is empty; the last valid one is used until a new one is set or the entry is removed"
	reasonFallback   = "no other host is left; used until a host is listed"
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

// reasonNeeded continues the reason of a host that is held although the loss limit would let it go.
const reasonNeeded = ", and no other host worked then"

// texts are the sentences that depend on the policy alone.
type texts struct {
	remembered, rememberedUnlisted, unknown, overLimit, needed string
	grace, graceOver                                           string
	overdue, tooFew                                            string
	limit                                                      string
	openings                                                   map[opening]string
}

func newTexts(p Policy) texts {
	ends := "; kept until it is listed again"
	if p.Probe {
		ends += ", a probe fails"
	}
	switch {
	case p.MaxHold > 0 && p.Probe:
		ends += ", " + p.MaxHold.String() + " pass without a response"
	case p.MaxHold > 0:
		ends += ", " + p.MaxHold.String() + " pass"
	}
	ends += " or the operator releases it"
	limit := fmt.Sprintf("%.4g%% within %s", p.MaxLoss*100, p.LossWindow)
	if p.MinServers > 0 {
		limit += fmt.Sprintf(", min_servers %d", p.MinServers)
	}
	w := texts{
		remembered:         "restored from the previous run; kept until the registry responds",
		rememberedUnlisted: "restored from the previous run and not listed" + ends,
		overLimit:          ", but the loss limit is reached (" + limit + ")" + ends,
		needed:             reasonNeeded + ends,
		unknown:            "no longer listed, cause unknown" + ends,
		grace:              reasonRejected + "; the last valid one is used for " + p.BadGrace.String(),
		graceOver:          reasonRejected + " for " + p.BadGrace.String(),
		overdue:            "held for " + p.MaxHold.String(),
		tooFew: fmt.Sprintf("held for %s, but min_servers is %d; kept until other hosts are listed or the operator releases it",
			p.MaxHold, p.MinServers),
		limit: limit,
		openings: map[opening]string{
			openNoneLeft:   "no other host is left",
			openTooManyOut: fmt.Sprintf("too many hosts are unavailable (max_unavailable %.4g%%)", p.MaxUnavailable*100),
			openUnproven:   "the other hosts have not answered lbsync's probes yet",
		},
	}
	if p.BadGrace <= 0 {
		w.graceOver = reasonRejected
	}
	return w
}

func (w texts) damped(wait time.Duration) string {
	return fmt.Sprintf("flapping: joined and left more than %d times within a minute; added again once it has stayed listed for %s",
		flapsFree, wait)
}

func (w texts) last(why string) string {
	return why + ", but no other host is left; kept until one is listed, a probe fails or the operator releases it"
}

// preserving sums up why hosts are held.
func (g *Guard) preserving() string {
	n := g.counts
	unknown := "not listed, cause unknown"
	if g.view == 0 {
		unknown = "restored from the previous run"
	}
	var needed, busy, hung, open int
	for _, h := range g.order {
		switch {
		case h.state == stateExpired && strings.Contains(h.reason, reasonNeeded):
			needed++
		case h.isExcused() && h.fault.excuse == excuseOverload:
			busy++
		case h.isExcused() && h.fault.excuse == excuseHang:
			hung++
		case h.idle() && g.failsOpen(h) && !h.isExcused(): // The other excuses last only seconds.
			open++
		}
	}
	var parts []string
	for _, p := range []struct {
		n    int
		text string
	}{
		{n[stateExpired] - needed, "leases expired beyond the loss limit (" + g.texts.limit + ")"},
		{needed, "leases expired while no other host worked"},
		{n[stateUnknown], unknown},
		{n[stateGrace], "invalid values"},
		{n[stateLast], "last remaining hosts, no others are listed"},
		{busy, "too busy for their checks, but still get requests: " + excuseTexts[excuseOverload]},
		{hung, "hung, but still get requests: " + excuseTexts[excuseHang]},
		{open, "down or draining, but still get requests (fail-open): " + g.texts.openings[g.opening]},
	} {
		if p.n > 0 {
			parts = append(parts, fmt.Sprintf("%d of %d: %s", p.n, g.size(), p.text))
		}
	}
	if len(parts) > 0 && g.unreachable {
		parts = append(parts, "the registry is unreachable, so no host is removed")
	}
	return strings.Join(parts, "; ")
}
