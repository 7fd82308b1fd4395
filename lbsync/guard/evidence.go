package guard

import (
	"math"
	"time"
)

const (
	// leastUsualShare is the share of failures that any service is taken to have.
	leastUsualShare = 0.01
	// If the siblings fail outageShare, no host fails far more.
	outageShare = 0.5
	// brokenShare is what a broken host is taken to fail, of the requests that its siblings would answer.
	brokenShare = 0.4
	// presumedFailures keeps a few answers from passing for a clean history.
	presumedFailures = 0.2
)

// A window is the time and the number of requests that a [mean] covers at least. So it works at any rate of requests.
type window struct {
	span     time.Duration
	requests float64
}

var (
	shortWindow = window{500 * time.Millisecond, 6}
	longWindow  = window{5 * time.Second, 40}
)

// A mean is an exponential moving average of some amount for each request.
type mean struct {
	amount, requests float64
}

func (m *mean) add(latest mean, elapsed time.Duration, w window) {
	kept := math.Exp(-min(elapsed.Seconds()/w.span.Seconds(), latest.requests/w.requests))
	m.amount = m.amount*kept + latest.amount
	m.requests = m.requests*kept + latest.requests
}

func (m *mean) plus(o mean) mean { return mean{m.amount + o.amount, m.requests + o.requests} }

func (m *mean) value() float64 { return m.amount / (m.requests + 1) }

// exact is the mean without the caution that value has for few requests.
func (m *mean) exact() float64 { return m.amount / max(m.requests, 1) }

// A history has the means of one amount over three periods.
type history struct {
	latest, short, long mean
}

func (h *history) add(amount float64, requests int, elapsed time.Duration) {
	h.latest = mean{amount, float64(requests)}
	h.short.add(h.latest, elapsed, shortWindow)
	h.long.add(h.latest, elapsed, longWindow)
}

// evidence is what speaks for one symptom of one host. It is a CUSUM test of the host's share of failures against its siblings' share.
type evidence struct {
	history
	// bad and good are the outcomes of the latest reading that count for the score.
	bad, good int
	// score is the logarithm of how much likelier the outcomes are for a broken host. change is what the latest ones have added.
	score, change float64
	// streak has the outcomes since the score was last zero.
	streak mean
}

// share returns the host's highest recent share of failures, so that both a burst and lasting noise excuse its siblings.
func (e *evidence) share() float64 {
	return max(e.latest.value(), e.short.value(), (e.long.amount+presumedFailures)/(e.long.requests+1))
}

// weigh adds the latest outcomes to the score, up to a limit. usual is the siblings' share of failures.
func (e *evidence) weigh(usual, limit float64) {
	usual = max(usual, leastUsualShare)
	e.change = float64(e.good) * math.Log(1-brokenShare)
	if usual < outageShare {
		broken := usual + brokenShare*(1-usual)
		e.change += float64(e.bad) * math.Log(broken/usual)
	}
	e.score = min(max(e.score+e.change, 0), limit)
	e.streak.amount += float64(e.bad)
	e.streak.requests += float64(e.bad + e.good)
	if e.score == 0 {
		e.dismiss()
	}
}

func (e *evidence) dismiss() { *e = evidence{history: e.history, good: e.good} }
