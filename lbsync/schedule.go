package lbsync

import (
	"time"

	"rollcall/lbsync/timing"
)

// lookGap is the shortest time between two looks at the balancer, for each server: with thousands of them, a look keeps both busy. It is
// ten times what HAProxy takes to load a server.
const lookGap = 150 * time.Microsecond

// A schedule says when a target's next round begins, and when it writes its file.
type schedule struct {
	timing.Delays
	failures       int       // rounds in a row
	wakeAt         time.Time // when to begin a round if no pool changes; zero: after the pause
	changedAt      time.Time // when the balancer was last changed
	inBurst        bool      // whether the latest change came soon after the one before it
	firstChange    time.Time // of the pools, since the balancer last had them; zero: it has them
	lastChange     time.Time // of the pools
	fileStaleSince time.Time // since when the file is older than what is applied; zero: it is not older
}

// next returns when to begin a round without a signal: after the pause, or later if there are many servers to look at.
func (s *schedule) next(now time.Time, pause time.Duration, servers int) time.Time {
	if s.failures > 0 {
		return now.Add(s.Retry(s.failures))
	}
	at := now.Add(max(pause, time.Duration(servers)*lookGap))
	if !s.wakeAt.IsZero() && s.wakeAt.Before(at) {
		return s.wakeAt
	}
	return at
}

// poolChanged records a change of a pool.
func (s *schedule) poolChanged(now time.Time) {
	if s.lastChange = now; s.firstChange.IsZero() {
		s.firstChange = now
	}
}

// changed records a change of the balancer.
func (s *schedule) changed(now time.Time) {
	s.inBurst = now.Sub(s.changedAt) < s.Quiet
	s.changedAt = now
}

// delaysFile tells whether to wait for more changes before the file is written, because a check takes longer than a change by commands. The
// first change after a quiet time is written at once.
func (s *schedule) delaysFile(now time.Time) bool {
	limit := s.fileStaleSince.Add(s.MaxDelay)
	if !s.inBurst || !now.Before(limit) {
		return false
	}
	s.inBurst = false
	s.wakeAt = now.Add(s.Quiet)
	if s.wakeAt.After(limit) {
		s.wakeAt = limit
	}
	return true
}
