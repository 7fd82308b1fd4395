package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/pool"
)

// The defaults of a [Check].
const (
	defaultInterval = 2 * time.Second
	defaultRise     = 2
	defaultFall     = 3
)

// The times of a fast check.
const (
	fastInterval = 500 * time.Millisecond
	// confirmInterval follows a failure, until the service is down.
	confirmInterval = 50 * time.Millisecond
	// A check takes at most one part in checkShare of the service's time, unless it takes more at the ordinary interval.
	checkShare = 10
	// A service is slow after slowChecks in a row. Fewer may be a pause, or the beginning of a hang.
	slowChecks = 5
	// A service that fails again within flapWindow is flapping.
	flapWindow = 5 * time.Second
	// limitWindow is the period of common rate limits, and maxLimitWindow the longest that a Retry-After can claim.
	limitWindow    = time.Minute
	maxLimitWindow = time.Hour
	// A check that takes more than one part in queueShare of its time-out has waited in a queue.
	queueShare = 4
)

// A schedule decides when the next check runs. A fast check is for a service that was well and breaks. One that is slow or flapping gets
// the ordinary times: it may be overloaded, and its removal would overload the others.
type schedule struct {
	interval time.Duration
	enabled  bool

	durations []time.Duration // of the latest checks that passed
	cost      time.Duration   // the shortest of them
	failedAt  time.Time       // when the latest failed check began; its timeout may outlast the fault
	failing   bool
	flapping  bool
	limitedAt time.Time // when the service first answered 429, perhaps because of the checks
	limitEnds time.Time // when the present series of 429 should end, by its first Retry-After; zero outside of one
	hasQueue  bool      // whether the latest check that passed had to wait
}

// newSchedule keeps the ordinary times if the operator has chosen them, and for a command, which may not be safe to run concurrently.
func newSchedule(c *Check) *schedule {
	hasDefaults := c.Interval == defaultInterval && c.Fall == defaultFall && c.Rise <= defaultRise
	return &schedule{interval: c.Interval, enabled: c.Fast && c.isURL() && hasDefaults}
}

func (s *schedule) isFast() bool { return s.enabled && !s.flapping && checkShare*s.cost < s.interval }

// run checks a service that has a state, and notes the result.
func (s *schedule) run(ctx context.Context, c *Check, try probe, state pool.State) (err error) {
	began := time.Now()
	if s.isFast() && state == pool.Up {
		err = hedged(ctx, try, c.Timeout)
	} else {
		err = try.within(ctx, c.Timeout)
	}
	failedRecently := began.Sub(s.failedAt) < flapWindow
	switch {
	case err == nil:
		s.flapping = s.flapping && failedRecently
		s.durations = append(s.durations[max(0, len(s.durations)+1-slowChecks):], time.Since(began))
		s.cost = slices.Min(s.durations)
		s.hasQueue = time.Since(began) > c.Timeout/queueShare
		s.limitEnds = time.Time{}
	case state != "": // A service that is starting may fail.
		s.failedAt, s.flapping = began, s.flapping || !s.failing && failedRecently
	}
	s.failing = err != nil
	return s.noteRateLimit(err)
}

// provesHang reports whether one result is enough to take the service out. A queue that has grown beyond the time-out is no hang.
func (s *schedule) provesHang(err error) bool {
	return s.isFast() && !s.hasQueue && errors.As(err, new(hangError))
}

var errTooFast = errors.New("the service limits the rate of checks (HTTP status 429); checking less often")

// noteRateLimit returns the result of a check, or errTooFast while the fast checks themselves may have used up a limit.
func (s *schedule) noteRateLimit(err error) error {
	limit, isLimit := errors.AsType[rateLimitError](err)
	if !isLimit || !s.enabled {
		return err
	}
	now := time.Now()
	s.limitedAt = cmp.Or(s.limitedAt, now)
	s.limitEnds = cmp.Or(s.limitEnds, now.Add(min(limit.retryAfter, maxLimitWindow)+s.interval))
	if limit.hasRetryAfter && (now.Sub(s.limitedAt) < limitWindow || now.Before(s.limitEnds)) {
		return errTooFast
	}
	return err
}

// pause returns the time between a check with a result and the next one.
func (s *schedule) pause(result string, state pool.State) time.Duration {
	switch {
	case !s.isFast(), result == resultUnknown, result == resultBad && state == "":
		return s.interval
	case result == resultBad && state == pool.Up:
		return confirmInterval
	case !s.limitedAt.IsZero():
		return s.interval
	}
	return max(fastInterval, checkShare*s.cost)
}

// A hangError is the timeout of a check that needs no confirmation.
type hangError struct{ timeoutError }

// hedged starts a second try if the first has no answer after half of the timeout, and returns the first answer. So one timeout tells a
// service that hangs from a request that got stuck. The second try has its own timer, in case this machine was paused.
func hedged(ctx context.Context, try probe, timeout time.Duration) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan error, 2)
	go func() { results <- try.within(ctx, timeout) }()
	go func() {
		sleep.For(ctx, timeout/2)
		err := ctx.Err()
		if err == nil {
			err = try.within(ctx, timeout/2)
		}
		results <- err
	}()
	for range cap(results) {
		if err := <-results; !errors.As(err, new(timeoutError)) {
			return err
		}
	}
	return hangError{timeoutError(timeout)}
}
