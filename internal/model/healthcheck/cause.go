// Package healthcheck defines what an agent tells others about its health check: why the check fails, and that it has passed since a wait
// asked. The package has no clock and no network.
package healthcheck

import (
	"strings"
	"time"
)

// HangTime is how long a service may leave a check unanswered and still count as busy, where no load balancer counts its answers. By then,
// load balancers with their usual time-outs have given up on its visitors.
const HangTime = time.Minute

// An entry that is down has the cause in its field "check". People read it, and lbsync tells a busy host from a broken one by these parts.
// Released agents write TimedOut and TooManyRequests, so the texts cannot change.
const (
	// TimedOut is followed by a duration, and by AnswersLate if the service has passed the check after that time.
	TimedOut    = "timed out after "
	AnswersLate = ", but answers later"
	// NoResponse is followed by a duration of at least [HangTime].
	NoResponse = "no response for "
	// TooManyRequests is followed by WithRetryAfter if the response had that header.
	TooManyRequests = "HTTP status 429 Too Many Requests"
	WithRetryAfter  = " with Retry-After"
)

// A Failure is a class of causes.
type Failure int

// The failures.
const (
	// None is an entry without a cause. If it is down, somebody has switched it off.
	None Failure = iota
	// Broken is an error.
	Broken
	// Declined is a bare 429. That is a rate limit, or a standby such as Vault's.
	Declined
	// Stalled is a time-out. The host hangs, or all its workers are busy.
	Stalled
	// Unresponsive is a host that has been stalled for [HangTime].
	Unresponsive
	// Slow is a host that passes its check, but too late.
	Slow
	// Limited is a host that asks to retry later.
	Limited
)

// Classify returns the class of a cause.
func Classify(cause string) Failure {
	switch {
	case cause == "":
		return None
	case cause == TooManyRequests:
		return Declined
	case cause == TooManyRequests+WithRetryAfter:
		return Limited
	case strings.HasSuffix(cause, AnswersLate):
		return Slow
	case strings.HasPrefix(cause, TimedOut):
		return Stalled
	case strings.HasPrefix(cause, NoResponse):
		return Unresponsive
	}
	return Broken
}

// IsUnanswered reports whether the check still waits for the host.
func (f Failure) IsUnanswered() bool { return f == Stalled || f == Unresponsive }

// IsTimeout reports whether the check has taken too long, with an answer or without.
func (f Failure) IsTimeout() bool { return f.IsUnanswered() || f == Slow }

// IsBusy reports whether load can explain the failure.
func (f Failure) IsBusy() bool { return f.IsTimeout() || f == Limited }

// MayBeBusy is like [Failure.IsBusy] for a service in which no host passes, so that none can have the active role.
func (f Failure) MayBeBusy() bool { return f.IsBusy() || f == Declined }
