package hoststate

import "time"

// A Goal is what somebody waits for.
type Goal int

// The goals.
const (
	// Applied is a host in service with its newest value, whatever its health.
	Applied Goal = iota
	// Ready is a host that is healthy, or a replica.
	Ready
	// Healthy is a host in service that passes the balancer's checks.
	Healthy
	// Gone is a host that is safe to stop.
	Gone
	// GoneOrLast is also met by a host that gets requests only because too few others work. It is not safe to stop.
	GoneOrLast
)

// IsDeparture reports whether the goal is to get a host out of service.
func (g Goal) IsDeparture() bool { return g == Gone || g == GoneOrLast }

// NeedsHealth reports whether the host must pass its health checks.
func (g Goal) NeedsHealth() bool { return g == Ready || g == Healthy }

// Meets reports whether the balancer meets a goal by an observation that it made after the host's latest change, and says why.
func (b *Balancer) Meets(h Host, g Goal) (v Verdict, met bool) {
	v = b.Of(h)
	switch {
	case g.IsDeparture():
		met = v.SafeToStop() || g == GoneOrLast && v.Reason == FailsOpen
	case b.Stopped: // Nobody waits for its start.
		v, met = Verdict{Reason: Stopped, Detail: b.Program()}, true
	case v.Reason == OutOfReach: // It never will.
		met = true
	case g == Applied:
		if met = v.InService() || (v == Verdict{Reason: FailsOpen}); v.Reason == Unchecked { // That is so after each reload.
			v.Reason = Serves
		}
	default:
		met = v.Healthy() || g == Ready && v == Verdict{Reason: Replica}
	}
	if met && !b.confirms(h) {
		return Verdict{Reason: Unanswered}, false
	}
	return v, met
}

// confirms reports whether the report is not known to be older than the host's latest change. A balancer that does not have a host need not
// name its mark. One that is no member names nothing.
func (b *Balancer) confirms(h Host) bool {
	return b.Member == "" || (h.Question == "" || b.confirmed[h.Question]) && (h.Mark == "" || b.confirmed[h.Mark] || b.byKey[h.Key] == nil)
}

// IsOldMark reports whether a drain mark is so old that every report is younger. lbsync need not confirm it once its host is gone.
func IsOldMark(at, now time.Time) bool { return !at.IsZero() && now.Sub(at) > 24*time.Hour }

// Proves reports whether the report is known to be younger than the host's latest change.
func (b *Balancer) Proves(h Host) bool { return b.confirmed[h.Question] || b.confirmed[h.Mark] }
