package route

import "slices"

// Readiness is how well a service can take requests at one load balancer: that of its best host. Greater is better.
type Readiness int8

// The degrees of readiness.
const (
	// Unready has no host that gets requests, accepts connections and does not hang.
	Unready Readiness = iota
	// Unchecked has hosts whose first check has no result yet.
	Unchecked
	// FailsOpen has hosts that get requests although they fail their checks, or fallback servers.
	FailsOpen
	// Busy has hosts that get requests although their checks time out or get 429, as under overload.
	Busy
	// Terminating has hosts that work, and are about to stop.
	Terminating
	// Passed has a host that has passed its check, or accepts connections where there is no check.
	Passed
)

var readinessWords = []string{"unready", "unchecked", "fails_open", "busy", "terminating", "passed"}

// MarshalText implements [encoding.TextMarshaler].
func (r Readiness) MarshalText() ([]byte, error) { return []byte(readinessWords[r]), nil }

// UnmarshalText implements [encoding.TextUnmarshaler]. A word of a newer version is [Unready].
func (r *Readiness) UnmarshalText(text []byte) error {
	*r = max(Unready, Readiness(slices.Index(readinessWords, string(text))))
	return nil
}

// Favor returns the target with all clients at the side that is more ready. The other side stays with a share of 0: HAProxy turns to it by
// itself if the first loses its last server.
func (t Target) Favor(readiness func(service string) Readiness) Target {
	if !t.IsSplit() {
		return t
	}
	first, second := readiness(t.First), readiness(t.Second)
	if first == second {
		return t
	}
	first = first.withShare(t.Share)
	second = second.withShare(100 - t.Share)
	switch {
	case first > second:
		t.Share = 100
	case first < second:
		t.Share = 0
	}
	return t
}

// withShare returns what a readiness counts as in a split. A busy side with most of the clients keeps them, because the other one cannot be
// expected to carry them.
func (r Readiness) withShare(share int) Readiness {
	switch {
	case r != Busy:
		return r
	case share > 50:
		return Passed
	}
	return FailsOpen
}

// HealthFault names a service that has a share and no host that has passed its check.
func (r Route) HealthFault(readiness func(service string) Readiness) (fault Fault) {
	for side := range r.Target.Sides {
		switch is := readiness(side.Service); {
		case side.Share == 0 || is == Passed || r.Name.IsChallenge():
		case is == Unchecked:
			fault = Fault{NotChecked, side.Service}
		default:
			return Fault{NoHealthyHost, side.Service}
		}
	}
	return fault
}
