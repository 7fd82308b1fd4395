package testca

import (
	"fmt"
	"time"

	"golang.org/x/time/rate"
)

// Limits are the rate limits that Let's Encrypt has for one name. They are token buckets, and count only what has really happened.
type Limits struct {
	failures, certificates, failuresInARow *rate.Limiter
	// IsPaused is true after too many failures in a row. Only a person can end that.
	IsPaused bool
}

// NewLimits returns full buckets.
func NewLimits() *Limits {
	return &Limits{
		failures: rate.NewLimiter(rate.Every(time.Hour/5), 5), certificates: rate.NewLimiter(rate.Every(7*24*time.Hour/5), 5),
		failuresInARow: newFailuresInARow(),
	}
}

func newFailuresInARow() *rate.Limiter { return rate.NewLimiter(rate.Every(24*time.Hour), 1152) }

// Fail counts a failed validation.
func (l *Limits) Fail(now time.Time) {
	l.failures.ReserveN(now, 1)
	if !l.failuresInARow.AllowN(now, 1) {
		l.IsPaused = true
	}
}

// Issue counts a certificate.
func (l *Limits) Issue(now time.Time) {
	l.certificates.ReserveN(now, 1)
	l.failuresInARow = newFailuresInARow()
}

// Check returns why a new order is refused, and for how long. It returns zero values if the order is allowed.
func (l *Limits) Check(name string, now time.Time) (detail string, retryAfter time.Duration) {
	if wait := untilToken(l.certificates, now); wait > 0 {
		return "too many certificates (5) already issued for this exact set of identifiers in the last 168h0m0s", wait
	}
	if wait := untilToken(l.failures, now); wait > 0 {
		return fmt.Sprintf("too many failed authorizations (5) for %q in the last 1h0m0s", name), wait
	}
	return "", 0
}

// untilToken rounds up to seconds, as Retry-After does.
func untilToken(bucket *rate.Limiter, now time.Time) time.Duration {
	lacking := 1 - bucket.TokensAt(now)
	if lacking <= 0 {
		return 0
	}
	return time.Duration(lacking/float64(bucket.Limit())+1) * time.Second
}
