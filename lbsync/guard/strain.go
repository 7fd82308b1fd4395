package guard

import (
	"math"
	"time"
)

const (
	// Hosts are strained if their share of failures, or their wait in seconds, exceeds twice the usual one by this much.
	strainShare = 0.1
	strainWait  = 0.25
	// slowStrainWait replaces strainWait beside an outlier that may only be slow, once shortQueue requests wait at each host.
	slowStrainWait = 0.1
	shortQueue     = 4

	// Then nobody is lowered for a time between minBackoff and maxBackoff. It doubles if they are strained again within strainMemory.
	minBackoff   = 250 * time.Millisecond
	maxBackoff   = 30 * time.Second
	strainMemory = 10 * time.Second
	// queueMemory is how long after that a longer wait is not taken for usual. Otherwise each balancer would add to the others' queues.
	queueMemory = 2 * time.Minute
)

// A strain notices that the hosts with full weights cannot take the requests of the outliers.
type strain struct {
	// usualErrors and usualWait are the hosts' share of failures and their wait from before any was lowered.
	usualErrors, usualWait float64
	// peakWait is what their wait has reached by chance, as when some requests take long.
	peakWait float64
	// Nobody is lowered before resumeAt, which is backoff after the latest strain.
	resumeAt time.Time
	backoff  time.Duration
}

// noteUsual takes hosts of which none is lowered. It ignores what may still be the effect of a lowering.
func (t *strain) noteUsual(now time.Time, hosts []*sibling) {
	if now.Sub(t.resumeAt) > strainMemory {
		t.usualErrors = lowerMedian(hosts, func(s *sibling) float64 { return s.errors.long.value() })
	}
	if now.Sub(t.resumeAt) > queueMemory {
		t.usualWait = usualWait(hosts)
		t.peakWait = lowerMedian(hosts, func(s *sibling) float64 { return s.wait.peak })
	}
}

// isShownBy reports whether the others do much worse than usual, or have taken over half of the outliers' failures.
func (t *strain) isShownBy(now time.Time, others, outliers []*sibling) bool {
	recentWait := func(s *sibling) float64 { return s.wait.short.value() }
	waitLimit := max(2*t.usualWait, t.peakWait) + strainWait
	if len(outliers) == 0 { // Half of the others may be broken, but the rest must have recovered.
		recentErrors := lowerMedian(others, func(s *sibling) float64 { return s.errors.long.value() })
		return recentErrors > 2*t.usualErrors+strainShare/2 || lowerMedian(others, recentWait) > waitLimit
	}
	haveQueues := upperMedian(others, func(s *sibling) float64 { return float64(s.latest.Waiting) }) >= shortQueue
	saved := 0.0
	for _, s := range outliers {
		saved += max(s.errors.streak.value(), s.delays.streak.value()) / float64(len(others)+len(outliers))
		if haveQueues && s.mayOnlyBeSlow(now) {
			waitLimit = max(2*t.usualWait+slowStrainWait, t.peakWait)
		}
	}
	return upperMedian(others, recentWait) > waitLimit ||
		t.failMore(others, 2*t.usualErrors+strainShare, func(s *sibling) *mean { return &s.errors.short }) ||
		t.failMore(others, t.usualErrors+saved/2, func(s *sibling) *mean { return &s.errors.long })
}

// failMore reports whether half of the hosts exceed a share of failures, and chance does not explain that.
func (t *strain) failMore(hosts []*sibling, share float64, errorsOf func(*sibling) *mean) bool {
	var failed, expected float64
	for _, s := range hosts {
		failed += errorsOf(s).amount
		expected += errorsOf(s).requests * max(t.usualErrors, leastUsualShare)
	}
	isChance := failed < expected+3*math.Sqrt(expected)+1
	return !isChance && upperMedian(hosts, func(s *sibling) float64 { return errorsOf(s).value() }) > share
}

func (t *strain) backOff(now time.Time) {
	t.backoff = min(2*t.backoff, maxBackoff)
	if now.Sub(t.resumeAt) > strainMemory {
		t.backoff = minBackoff
	}
	t.resumeAt = now.Add(t.backoff)
}
