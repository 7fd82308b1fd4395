package guard

import (
	"math"
	"time"
)

const (
	// peakMemory is the time in which a host's pause and its peak wait fade.
	peakMemory = 30 * time.Second
	// knownAnswers is how many it takes to know how fast a host usually is.
	knownAnswers = 10
	// harmfulFactor is how many times longer than usual a slow host takes.
	harmfulFactor = 4
)

// timeouts say when a request is late.
type timeouts struct {
	// suspicious is enough to lower a silent host, so that few requests run into a hang. Only harmful keeps it lowered.
	suspicious, harmful time.Duration
}

// A pace is how long the requests of one host wait, in seconds. That follows from how many wait, by Little's law.
type pace struct {
	history
	// peak is the highest of the recent short means.
	peak float64
	// own is the mean while the host has its full weight and answers. unanswered is the wait since its latest answer.
	own        mean
	unanswered float64
	// pause is how long it has recently kept requests waiting and then answered them, as for a garbage collection.
	pause time.Duration
}

func (p *pace) observe(elapsed time.Duration, c Counted) {
	p.add(float64(c.Waiting)*elapsed.Seconds(), c.Failed+c.Answered, elapsed)
	fading := math.Exp(-elapsed.Seconds() / peakMemory.Seconds())
	p.peak = max(p.peak*fading, p.short.value())
	p.pause = time.Duration(float64(p.pause) * fading)
}

// learn takes a reading of a host that has its full weight.
func (p *pace) learn(elapsed time.Duration, waiting, answered int) {
	p.unanswered += float64(waiting) * elapsed.Seconds()
	if answered > 0 {
		p.own.add(mean{p.unanswered, float64(answered)}, elapsed, longWindow)
		p.unanswered = 0
	}
}

func (p *pace) isKnown() bool { return p.own.requests >= knownAnswers }

// timeouts takes the siblings' wait. The host's own counts too: they may be fast only because they refuse everything with a 4xx.
func (p *pace) timeouts(siblingsWait float64) timeouts {
	usual := time.Duration(max(siblingsWait, p.own.value()) * float64(time.Second))
	return timeouts{suspicious: max(50*time.Millisecond, 3*usual/2), harmful: max(500*time.Millisecond, harmfulFactor*usual)}
}
