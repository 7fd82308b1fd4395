package traffic

import (
	"cmp"
	"math"
	"time"
)

const (
	// An outage is judged by the shortest latest period that lasts recent and has minFailures outcomes. Beyond the window, only failures in a
	// row count. Fewer failures are never a problem.
	recent      = 10 * time.Second
	minFailures = 5
	// outageShare lies between one host of two and two of three, so that these common faults do not make the verdict flap.
	outageShare   = 0.6
	degradedShare = 0.05

	// A service has recovered if the latest period would have had expectedFailures at the previous rate, and has had at most recoveredShare
	// of those. Chance rarely does that.
	expectedFailures = 12
	recoveredShare   = 0.2

	// A service has lost its traffic if it is silent for recent and quietPauses times its usual pause, or for maxQuiet.
	quietPauses = 4
	maxQuiet    = 100 * time.Second
	// Each request shortens the usual pause by pauseDecay, but only maxDecays of a sample do, so that a burst is no steady traffic.
	pauseDecay = 0.9
	maxDecays  = 7
)

// A rhythm tells a service that has lost its traffic from one that gets few requests.
type rhythm struct {
	activeAt time.Time     // the end of the latest sample in which a request began, waited or ended
	begunAt  time.Time     // the same for a request that began
	pause    time.Duration // the longest of the latest pauses between such samples
}

func (r *rhythm) add(one sample, waiting int64) {
	if one.Requests > 0 {
		r.begunAt = one.to
	}
	events := max(one.Requests, one.answered+one.Failed+one.abandoned)
	if events <= 0 && waiting == 0 {
		return
	}
	pause := one.from.Sub(r.activeAt)
	r.activeAt, r.pause = one.to, max(pause, time.Duration(float64(r.pause)*math.Pow(pauseDecay, float64(min(events, maxDecays)))))
	if pause >= maxQuiet {
		r.pause = 0
	}
}

// quiet is how long a silence has to last to be no ordinary pause.
func (r *rhythm) quiet() time.Duration { return min(recent+quietPauses*r.pause, maxQuiet) }

// isLeftOver reports whether requests still wait or fail, long after the last one began.
func (r *rhythm) isLeftOver() bool { return r.activeAt.Sub(r.begunAt) >= r.quiet() }

// A streak is the failures since the latest answer.
type streak struct {
	failed int64
	since  time.Time
}

// follow takes the latest sample, and finds the verdict.
func (s *serviceMeter) follow(one sample) {
	s.rhythm.add(one, s.waiting)
	if one.answered > 0 {
		s.answeredAt, s.streak = one.to, streak{}
	} else if one.Failed > 0 {
		s.streak = streak{s.streak.failed + one.Failed, cmp.Or(s.streak.since, one.from)}
	}
	if one.Failed > 0 {
		s.failedAt = one.to
	}
	s.followHang(one)
	s.followStalls(one)
	silence, hadFailures := one.to.Sub(s.rhythm.activeAt), s.verdict == Failing || s.verdict == Degraded
	isSilent := silence >= s.rhythm.quiet()
	if hadFailures && isSilent || silence >= maxQuiet {
		s.settledAt, s.streak = one.to, streak{}
	} else if hadFailures {
		s.followRecovery()
	}
	if s.verdict = s.judge(one.to); isSilent || s.verdict.IsOutage() { // An outage is one problem, not one for each host.
		for _, server := range s.servers {
			server.suspicion = suspicion{}
		}
	}
}

// followRecovery settles the earlier failures if the latest requests prove that they are over.
func (s *serviceMeter) followRecovery() {
	all := s.sum(s.settledAt, math.MaxInt64, window)
	if all.Failed <= 0 {
		return
	}
	share := float64(all.Failed) / float64(max(all.Failed, all.Failed+all.answered))
	latest := s.sum(s.settledAt, int64(expectedFailures/share), recent)
	if float64(latest.Failed) <= min(degradedShare, recoveredShare*share)*float64(latest.Failed+latest.answered) {
		s.settledAt = latest.from
	}
}

// sum adds up the latest samples after a time, until they have some number of outcomes and cover some period.
func (s *serviceMeter) sum(after time.Time, outcomes int64, period time.Duration) (sum sample) {
	for i := len(s.samples) - 1; i >= 0 && s.samples[i].to.After(after) && (sum.answered+sum.Failed < outcomes || sum.to.Sub(sum.from) < period); i-- {
		one := &s.samples[i]
		sum.from, sum.to = one.from, s.samples[len(s.samples)-1].to
		sum.Counts, sum.answered, sum.unrouted = sum.Plus(one.Counts), sum.answered+one.answered, sum.unrouted+one.unrouted
	}
	return sum
}

// minute returns the sum of the window.
func (s *serviceMeter) minute() sample { return s.sum(time.Time{}, math.MaxInt64, window) }

// exceeds reports whether there are enough failures to judge, and more than a share of all outcomes.
func exceeds(failed, answered int64, share float64) bool {
	return failed >= minFailures && float64(failed) > share*float64(failed+answered)
}

func (s *serviceMeter) judge(now time.Time) Verdict {
	all, unsettled, latest := s.minute(), s.sum(s.settledAt, math.MaxInt64, window), s.sum(s.settledAt, minFailures, recent)
	switch {
	case exceeds(latest.Failed, latest.answered, outageShare), s.streak.failed >= minFailures && s.failedAt.Sub(s.streak.since) >= recent:
		return Failing
	case s.hangs:
		return Hanging
	case s.latest.NoRoute && all.Requests == 0 && all.unrouted >= minFailures:
		return Unrouted
	case exceeds(unsettled.Failed, unsettled.answered, degradedShare):
		return Degraded
	case all.Counts == Counts{} && s.waiting == 0 && all.answered <= 0:
		return Idle
	case now.Sub(s.answeredAt) >= recent && (s.waiting+s.abandoned > 0 || s.failedAt.After(s.answeredAt)):
		return Unclear // Earlier answers do not speak for the latest requests.
	case latest.answered > latest.Failed && s.latest.TCP:
		return Connecting
	case latest.answered > latest.Failed:
		return Answering
	}
	return Unclear
}
