package lbsync

import (
	"time"

	"rollcall/lbsync/timing"
)

// A schedule says when a target's next round begins, and when it writes its file.
type schedule struct {
	timing.Delays
	failures    int       // rounds in a row
	wakeAt      time.Time // when to begin a round if no pool changes; zero: after the pause
	firstChange time.Time // of the pools, since the balancer last had them; zero: it has them
	lastChange  time.Time // of the pools
	changedAt   time.Time // when the balancer was last changed
	burstSince  time.Time // since when it was changed without a longer pause
	checkedAt   time.Time // when the latest check of a file began
	writeDue    time.Time // when to check and write the file if no round comes first; zero: there is nothing to write
	isRebuilt   bool      // whether the pending reload was put off for a failover
}

// next returns when to begin a round without a signal.
func (s *schedule) next(now time.Time, pause time.Duration) time.Time {
	if s.failures > 0 {
		return now.Add(s.Retry(s.failures))
	}
	at := now.Add(pause)
	if !s.wakeAt.IsZero() && s.wakeAt.Before(at) {
		return s.wakeAt
	}
	return at
}

// beginRound forgets what the previous round has planned.
func (s *schedule) beginRound() {
	s.wakeAt = time.Time{}
	s.writeDue = time.Time{}
}

// beginCheck records that the check of a file begins.
func (s *schedule) beginCheck(now time.Time) {
	s.checkedAt = now
	s.writeDue = time.Time{}
}

// poolChanged records a change of a pool.
func (s *schedule) poolChanged(now time.Time) {
	if s.lastChange = now; s.firstChange.IsZero() {
		s.firstChange = now
	}
}

// changed records a change of the balancer.
func (s *schedule) changed(now time.Time) {
	if now.Sub(s.changedAt) >= s.MaxDelay/2 {
		s.burstSince = now
	}
	s.changedAt = now
}

// writeAt returns when to check and write changes that the balancer has already. A check costs more than many changes by commands, so a burst
// shares it: its first change is written immediately, and then the pause doubles from Quiet to MaxDelay. It stays at Quiet while somebody
// waits for the file.
func (s *schedule) writeAt(isAwaited bool) time.Time {
	lasted := s.checkedAt.Sub(s.burstSince)
	switch {
	case lasted < 0:
		return time.Time{}
	case isAwaited:
		lasted = 0
	}
	return s.checkedAt.Add(min(max(lasted, s.Quiet), s.MaxDelay))
}
