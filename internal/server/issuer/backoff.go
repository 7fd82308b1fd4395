package issuer

import (
	"net/http"
	"time"

	"rollcall/internal/model/https"
)

// The CA decides what it allows, and says so with Retry-After. These waits only keep unattended nodes from looping, so a request skips
// them. They are long enough for Let's Encrypt, which allows a name five failed validations and one more every 12 minutes, and five
// certificates and one more every 34 hours.
const (
	// transientWait is the shortest wait after a transient failure without Retry-After.
	transientWait = 5 * time.Second
	// certificateWait is the wait after the third certificate within a week.
	certificateWait = 34 * time.Hour
)

// retryAt returns when the previous attempt allows the next one.
func (f facts) retryAt() time.Time {
	o := f.order()
	takeOver := f.scaled(25*time.Second, 10)
	switch {
	case f.isFuture(o.Started):
		return time.Time{}
	case f.isAsked() && isRunning(o):
		return o.Started.Add(takeOver)
	case f.isAsked():
		return o.Started
	case isRunning(o) && o.History.Failures <= 1:
		return later(o.Started.Add(takeOver), f.afterCertificates(o))
	case isRunning(o):
		wait := f.backOff(o.History.Failures-1, o.Started.Sub(o.History.Since))
		return later(o.Started.Add(max(takeOver, wait)), f.afterCertificates(o))
	case o.Error == "" && o.RetryAt.IsZero():
		return f.afterCertificates(o)
	}
	return o.RetryAt
}

// isFuture reports whether a time of a past event comes from a wrong clock.
func (f facts) isFuture(t time.Time) bool { return t.After(f.now.Add(time.Minute)) }

// afterFailure returns when to retry an order that has just failed.
func (f facts) afterFailure(o https.Order, why failure) time.Time {
	failingFor := f.now.Sub(o.History.Since)
	wait := f.backOff(o.History.Failures, failingFor)
	switch {
	case why.isSigned:
		wait = max(wait, f.afterCertificates(o).Sub(f.now))
	case why.status == http.StatusTooManyRequests && !why.retryAt.IsZero():
		wait = min(failingFor/4, f.scaled(time.Minute, 20))
	case why.isTransient && !why.retryAt.IsZero():
		wait = min(failingFor/4, f.scaled(time.Hour, 20))
	case why.isTransient:
		wait = min(max(failingFor/4, transientWait), f.scaled(time.Hour, 20))
	}
	return later(f.now.Add(wait), why.retryAt)
}

// backOff returns the wait after a failure that counts at the CA. It is about 1, 10 and 100 minutes, and grows to a day.
// It is shorter around the certificate's expiry.
func (f facts) backOff(failures int, failingFor time.Duration) time.Duration {
	shortest := f.scaled(time.Minute, 20)
	isPartitioned := len(f.missing) > 0 && f.due() == aged // The other side uses up the same limit.
	if failures > 1 || isPartitioned {
		shortest *= 10
	}
	longest := day
	if f.current.leaf != nil {
		longest = min(day, max(f.current.end().Sub(f.now).Abs()/8, f.scaled(time.Hour, 20)))
	}
	return min(max(9*min(failingFor, day), shortest), longest)
}

// afterCertificates returns when to order again if certificates keep getting lost or revoked. Otherwise it returns the zero time.
func (f facts) afterCertificates(o https.Order) time.Time {
	latest := time.Unix(o.History.Issued[0], 0)
	third := time.Unix(o.History.Issued[2], 0)
	if f.isFuture(latest) || latest.Sub(third) > 7*day {
		return time.Time{}
	}
	return latest.Add(f.scaled(certificateWait, 4))
}

// hold returns the order with the latest Retry-After that applies to the name. Requests obey it too.
func (f facts) hold() https.Order {
	own := f.order()
	isRenewal := f.current.ca == f.ca // Renewals are exempt from the limits that names share.
	if isRenewal || own.History.HeldUntil.After(f.held.History.HeldUntil) {
		return own
	}
	return f.held
}
