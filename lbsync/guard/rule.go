package guard

import (
	"math"
	"slices"
)

// The rule for health checks, for those of agents ([Guard]) and those of a balancer ([Checks]) alike:
//
//  1. While one host or backup passes, checks are obeyed.
//  2. If none passes, the service fails open: it uses the hosts that still answer. A fallback of the operator's wins.
//  3. With a share, [Policy].MaxUnavailable, it fails open as soon as more hosts are out.

// FailOpen says whether a service may use hosts that fail their checks.
type FailOpen int

// The values of [FailOpen].
const (
	// FailOpenDefault is on, except for TCP and for a [Backend] that is strict.
	FailOpenDefault FailOpen = iota
	FailOpenOn
	FailOpenOff
)

// A Backend is what the operator's configuration of a balancer says about a service.
type Backend struct {
	// Strict is true if the operator probably wants checks obeyed, as with mode tcp, disable-on-404 or a sorry page for all backends.
	Strict bool
	// Fallback is true if something else takes over when no host passes: a rule with nbsrv, a sorry page, a static server.
	Fallback bool
	// Sticky is true if even a brief removal of a host disturbs clients: they lose their sessions, or the balancer reloads.
	Sticky bool
}

// Join returns what holds for a pool that both backends get.
func (b Backend) Join(o Backend) Backend {
	return Backend{Strict: b.Strict || o.Strict, Fallback: b.Fallback || o.Fallback, Sticky: b.Sticky || o.Sticky}
}

// FailsOpen reports whether the service may use hosts that fail their checks.
func (p Policy) FailsOpen(b Backend) bool {
	return p.FailOpen == FailOpenOn || p.FailOpen == FailOpenDefault && !p.TCP && !b.Strict
}

func (p Policy) hasShare() bool { return p.MaxUnavailable < 1 }

// A tally counts the hosts of a pool by their checks.
type tally struct {
	passing int // without backups
	backups int // that pass
	out     int // that have passed before, and fail now or have died
}

func (t *tally) addPassing(backup bool) {
	if backup {
		t.backups++
	} else {
		t.passing++
	}
}

func (t tally) nonePasses() bool { return t.passing+t.backups == 0 }

// overrules reports whether hosts that fail their checks get requests.
func (p Policy) overrules(b Backend, t tally) bool {
	switch {
	case !p.FailsOpen(b):
		return false
	case t.passing == 0:
		return t.backups == 0 && !b.Fallback
	}
	budget := max(1, int(math.Floor(p.MaxUnavailable*float64(t.passing+t.out)+1e-9)))
	return p.hasShare() && t.out > 0 && (t.out > budget || t.passing < p.MinServers)
}

// An Answer is the result of lbsync's own probe of a host. Greater is better.
type Answer int

// The answers.
const (
	// AnswerDead is a connection that failed.
	AnswerDead Answer = iota - 3
	// AnswerTimeout is a request without a response.
	AnswerTimeout
	// AnswerError is a response with a status of 500 or more.
	AnswerError
	// AnswerUnknown is that of a host that was not probed.
	AnswerUnknown
	// AnswerGood is any other response, or an accepted connection where no request is made.
	AnswerGood
)

// presumed is the answer to go by: a host that gets requests keeps them until its first probe ends.
func (a Answer) presumed(serving bool) Answer {
	if a == AnswerUnknown && serving {
		return AnswerGood
	}
	return a
}

// A contender is a host that may get requests although it fails its checks.
type contender interface {
	probed() (answer Answer, isServing bool)
}

// bestAnswering returns the hosts with the best answer. If all return errors, these serve: other pages than the probed one may work.
// If all time out, they may only be busy. A host loses its requests only to one that has answered, because any other may be dead.
func bestAnswering[H contender](hosts []H) []H {
	bestKnown := AnswerTimeout
	bestPresumed := AnswerTimeout
	for _, h := range hosts {
		answer, isServing := h.probed()
		bestPresumed = max(bestPresumed, answer.presumed(isServing))
		if answer != AnswerUnknown {
			bestKnown = max(bestKnown, answer)
		}
	}
	return slices.DeleteFunc(slices.Clone(hosts), func(h H) bool {
		answer, isServing := h.probed()
		if isServing {
			return answer != AnswerUnknown && answer < bestKnown
		}
		return answer < bestPresumed
	})
}
