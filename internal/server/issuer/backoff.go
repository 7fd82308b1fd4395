package issuer

import (
	"cmp"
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
	switch {
	case f.isFuture(o.Started):
		return time.Time{}
	case isRunning(o) && f.isAsked():
		return f.takeOverAt(o)
	case isRunning(o) && o.History.Failures <= 1:
		return later(f.takeOverAt(o), f.afterCertificates(o))
	case isRunning(o):
		at := later(f.takeOverAt(o), o.Started.Add(f.backOff(o.History.Failures-1)))
		return later(at, f.afterCertificates(o))
	case f.isAsked():
		return o.Started
	}
	return o.RetryAt
}

// takeOverAt returns when a running attempt's node is taken for dead. It has longer to fetch a certificate that the CA may have signed.
func (f facts) takeOverAt(o https.Order) time.Time {
	finalized := time.Unix(o.History.Issued[0], 0)
	if finalized.Unix() >= o.Started.Unix() && !f.isFuture(finalized) {
		return finalized.Add(f.scaled(90*time.Second, 10))
	}
	return o.Started.Add(f.scaled(25*time.Second, 10))
}

// isFuture reports whether a time of a past event comes from a wrong clock.
func (f facts) isFuture(t time.Time) bool { return t.After(f.now.Add(time.Minute)) }

// afterTransient returns when to retry after a transient failure. The wait grows to a quarter of the trouble's age, but not beyond a
// minute for a rate limit, whose end the CA knows.
func (f facts) afterTransient(since time.Time, why failure) time.Time {
	longest := time.Hour
	if why.status == http.StatusTooManyRequests {
		longest = time.Minute
	}
	grown := f.now.Add(min(f.now.Sub(since)/4, f.scaled(longest, 20)))
	return later(grown, cmp.Or(why.retryAt, f.now.Add(f.scaled(transientWait, 20))))
}

// backOff returns the wait after some failures that count at the CA. It is shorter around the certificate's expiry.
func (f facts) backOff(failures int) time.Duration {
	if f.isAsked() { // The operator is at work, and may be waiting for the DNS.
		failures = min(failures, 2)
	}
	if len(f.missing) > 0 && f.due() == aged { // The other side of a partition uses up the same limit.
		failures++
	}
	first := f.scaled(time.Minute, 20)
	waits := []time.Duration{first, 10 * first, 100 * first, day}
	chosen := waits[min(max(failures, 1), len(waits))-1]
	if f.current.leaf == nil {
		return chosen
	}
	return min(chosen, max(f.current.end().Sub(f.now).Abs()/8, f.scaled(time.Hour, 20)))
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
	isRenewal := f.current.ca == f.ca // A renewal is exempt from the limits that names share, and finds a busy CA by itself.
	if isRenewal || own.History.HeldUntil.After(f.held.History.HeldUntil) {
		return own
	}
	return f.held
}
