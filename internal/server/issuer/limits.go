package issuer

import (
	"fmt"
	"time"
)

// Let's Encrypt allows a name five failed validations an hour and five certificates a week. It suspends one that keeps failing many times a
// day.
const (
	failuresPerHour = 4
	// failuresPerDay applies after manyFailures in a row.
	failuresPerDay = 3
	manyFailures   = 100
	// certificatesPerWeek are for a name without a certificate. A renewal leaves one of them unused, and a request two.
	certificatesPerWeek = 5
)

// retryAt returns when the previous attempt allows the next one.
func (f facts) retryAt() time.Time {
	o := f.order()
	takeOver := f.scaled(25*time.Second, 10)
	switch {
	case f.isFuture(o.Started):
		return time.Time{}
	case isRunning(o) && (f.isAsked() || o.History.Failures <= 1):
		return o.Started.Add(takeOver)
	case isRunning(o):
		return o.Started.Add(max(takeOver, f.backOff(o.History.Failures-1)))
	case f.isAsked():
		return o.Started
	}
	return o.RetryAt
}

// isFuture reports whether a time of a past event comes from a wrong clock.
func (f facts) isFuture(t time.Time) bool { return t.After(f.now.Add(time.Minute)) }

// backOff returns the wait after some failures in a row. It is shorter around the certificate's expiry.
func (f facts) backOff(failures int) time.Duration {
	if len(f.missing) > 0 && f.due() == aged { // The other side of a partition uses up the same limit.
		failures++
	}
	first := f.scaled(time.Minute, 20)
	waits := []time.Duration{first, 10 * first, 100 * first, day}
	chosen := waits[min(max(failures, 1), len(waits))-1]
	if f.current.leaf == nil {
		return chosen
	}
	return min(chosen, max(f.current.leaf.NotAfter.Sub(f.now).Abs()/8, f.scaled(time.Hour, 20)))
}

// limit returns the limit that ends last, which may be in the past. Requests obey it too.
func (f facts) limit() (last failure) {
	add := func(until time.Time, words string) {
		if until.After(last.until) {
			last = failure{obstacle: limited, words: words, cause: rateLimitCause, until: until}
		}
	}
	count := func(times [5]int64, most int, period time.Duration, format string) {
		oldest := time.Unix(times[most-1]+1, 0) // It was rounded down.
		if !f.isFuture(oldest) {
			add(oldest.Add(period), fmt.Sprintf(format, most))
		}
	}
	h := f.order().History
	add(h.HeldUntil, "the CA has asked for a pause")
	if f.current.ca != f.ca { // Renewals are exempt from the limits that names share.
		add(f.held.History.HeldUntil, f.held.Error)
	}
	count(h.Failed, failuresPerHour, f.scaled(time.Hour, 8), "%d attempts have failed recently")
	if h.Failures >= manyFailures {
		count(h.Failed, failuresPerDay, f.scaled(day, 8), "%d attempts have failed recently")
	}
	count(h.Issued, f.allowedCertificates(), f.scaled(7*day, 3), "the CA has issued %d certificates for the name recently")
	return last
}

func (f facts) allowedCertificates() int {
	switch f.due() {
	case missing:
		return certificatesPerWeek
	case requested:
		return certificatesPerWeek - 2
	default:
		return certificatesPerWeek - 1
	}
}
