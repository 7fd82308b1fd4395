package guard

import (
	"math"
	"slices"
	"time"

	"rollcall/internal/model/traffic"
)

const (
	// lowestShare of its weight is left to an outlier. The requests that it still gets are its trials.
	lowestShare = 0.01
	// Each answer multiplies the share by answerGain. A confirmed outlier stays at provenShare until its score is zero.
	answerGain  = 4
	provenShare = 0.5
	// Without a request, the share doubles after each step. The first trial comes soon, so that a mistake is brief. With each failed one,
	// the step doubles from shortStep to longStep.
	firstStep = 100 * time.Millisecond
	shortStep = 2 * time.Second
	longStep  = 16 * time.Second
	// A step lasts up to longStep until the average host has had stepTurns requests.
	stepTurns = 0.5
	// confirmation is the trial score that confirms an outlier: one failed trial beside siblings without failures.
	confirmation = 2.8
	// catchUpTimeouts is for how many harmful timeouts the old requests of a silent host may still be answered.
	catchUpTimeouts = 5
	// leastExcess is how far the shares of 4xx differ among hosts that work.
	leastExcess = 0.2
)

// A sibling is one host of [Outliers].
type sibling struct {
	latest         Counted
	backlog        backlog
	errors, delays evidence
	// rejections is the share of 4xx among its answers.
	rejections history
	// balanced is the share of its requests that do not come from sticky clients.
	balanced  mean
	wait      pace
	timeouts  timeouts
	probation probation
	// heardAt is the time of its latest outcome, and answeredOldAt that of its latest answer to an old request.
	heardAt, answeredOldAt time.Time
	// cleanAt is when its scores were last zero. answeredBefore is [Outliers].answered from then, plus its own answers since.
	cleanAt        time.Time
	answeredBefore int

	// share is the part of its weight that it has.
	share float64
	// neededAt is when it was last restored in spite of its delays.
	neededAt time.Time
	trials
	lowering
}

// trials are what has happened to a host since its scores were last zero.
type trials struct {
	// lowerings counts the first one, and each failed trial.
	lowerings int
	// trialScore is what the failed trials have added to its scores. With enough of that, chance is no likely cause any more.
	trialScore  float64
	isConfirmed bool
}

// A lowering is a host's latest drop to lowestShare, and its rise since.
type lowering struct {
	symptom   traffic.Symptom
	loweredAt time.Time
	// stalled requests waited then. silentSince is since when none was answered, if the host may only be pausing.
	stalled     int
	silentSince time.Time

	// The present step began at changedAt. missedTurns is how many requests the average host has had in it.
	step           time.Duration
	changedAt      time.Time
	missedTurns    float64
	hasPassedTrial bool
}

func (s *sibling) isLowered() bool { return s.share < 1 }

func (s *sibling) score() float64 { return max(s.errors.score, s.delays.score) }

// observe takes the outcomes of a reading.
func (s *sibling) observe(now time.Time, elapsed time.Duration, c Counted, siblings norm) {
	s.latest = c
	s.timeouts = s.wait.timeouts(siblings.wait)
	s.wait.observe(elapsed, c)
	if c.Answered+c.Failed > 0 {
		s.heardAt = now
	}
	counted := s.backlog.add(now, c.Outcomes, s.timeout(now))
	if counted.old > 0 {
		s.answeredOldAt = now
	}
	if !s.isLowered() {
		s.wait.learn(elapsed, c.Waiting-s.backlog.old, c.Answered)
	}

	s.errors.bad = counted.failed
	s.errors.good = counted.answered
	s.errors.add(float64(c.Failed), c.Failed+c.Answered, elapsed)
	s.rejections.add(float64(c.Rejected), c.Answered, elapsed)
	s.balanced.add(mean{float64(c.Balanced), float64(c.Balanced + c.Pinned)}, elapsed, longWindow)
	s.delays.bad, s.delays.good = s.judgeDelays(now, counted, siblings)
	s.delays.add(float64(counted.late), counted.late+counted.prompt, elapsed)
}

// rejectsLess returns by how much the siblings' share of 4xx exceeds its own, beyond chance. A sibling that has lost its files is quick and
// has no errors, but it would fail the requests that this host serves.
func (s *sibling) rejectsLess(siblings float64) float64 {
	excess := siblings - max(s.rejections.long.exact(), s.rejections.short.exact())
	if s.rejections.long.requests == 0 || excess < leastExcess {
		return 0
	}
	return excess
}

// judgeDelays corrects the backlog's guess at which requests were answered by the mean wait, which needs no guess.
func (s *sibling) judgeDelays(now time.Time, counted settled, siblings norm) (late, prompt int) {
	isSlow := s.wait.short.value() > s.timeouts.harmful.Seconds()
	waiting := s.latest.Waiting - s.backlog.old - s.backlog.pinned
	isFarBehind := waiting >= shortQueue && float64(waiting) > harmfulFactor*siblings.load*float64(s.latest.Weight)
	switch {
	case isSlow && isFarBehind:
		return counted.late + counted.prompt, 0
	case s.isCatchingUp(now):
		return counted.late, 0
	case !isSlow && now.Sub(s.heardAt) < s.timeout(now): // It only has more open requests than before, such as long polls.
		return 0, counted.prompt
	}
	return counted.late, counted.prompt
}

// timeout returns after which time a request is late. Only while the host is silent is it certain how old its requests are.
func (s *sibling) timeout(now time.Time) time.Duration {
	silence := max(s.timeouts.suspicious, 2*s.wait.pause)
	if s.lowerings > 0 || now.Sub(s.heardAt) < silence {
		return s.timeouts.harmful
	}
	return min(silence, s.timeouts.harmful)
}

// isCatchingUp reports whether a host that is lowered for its delays may still answer old requests. A trial would then prove nothing.
func (s *sibling) isCatchingUp(now time.Time) bool {
	mayAnswer := now.Sub(s.loweredAt) < catchUpTimeouts*s.timeouts.harmful || now.Sub(s.answeredOldAt) < s.timeouts.harmful
	return s.isLowered() && s.symptom == traffic.Delays && s.backlog.old > 0 && mayAnswer
}

// mayOnlyBeSlow reports whether it is not known that an outlier loses requests.
func (s *sibling) mayOnlyBeSlow(now time.Time) bool {
	return s.symptom == traffic.Delays && (!s.isConfirmed || now.Sub(s.answeredOldAt) < longStep)
}

// restore ends a lowering of a host that has not recovered.
func (s *sibling) restore(now time.Time) {
	if s.symptom == traffic.Delays {
		s.neededAt = now
	}
	s.share = 1
	s.forgive()
}

// isSlowButNeeded reports whether the host's delays are better than another attempt to do without it. Later, they have become its pace.
func (s *sibling) isSlowButNeeded(now time.Time) bool {
	return now.Sub(s.neededAt) < strainMemory && now.Sub(s.heardAt) < shortStep
}

func (s *sibling) forgive() { s.trials = trials{} }

// provenSymptom returns the symptom that the latest outcomes have proven, if any.
func (s *sibling) provenSymptom(now time.Time, proof float64) traffic.Symptom {
	switch {
	case s.errors.change > 0 && s.errors.score >= proof:
		return traffic.Errors
	case s.delays.change > 0 && s.delays.score >= proof && !s.isSlowButNeeded(now):
		return traffic.Delays
	}
	return ""
}

// lower also takes a failed trial.
func (s *sibling) lower(now time.Time, symptom traffic.Symptom) {
	if s.lowerings > 0 {
		s.trialScore += max(s.errors.change, s.delays.change)
	}
	next := lowering{symptom: symptom, loweredAt: now, changedAt: now, step: firstStep}
	switch {
	case s.isConfirmed:
		next.step = min(2*s.step, longStep)
	case s.trialScore >= confirmation:
		s.isConfirmed = true
		next.step = shortStep
	case s.lowerings == 0 && symptom == traffic.Delays && s.latest.Answered == 0:
		next.silentSince = slices.MaxFunc([]time.Time{s.backlog.lateSince, s.heardAt}, time.Time.Compare)
	}
	s.backlog.makeOld()
	next.stalled = s.backlog.old
	s.lowering = next
	s.lowerings++
	s.share = lowestShare
	s.wait.unanswered = 0
}

// raise gives a lowered host as much of its weight back as it has earned. turns is how many requests the average host has just had.
func (s *sibling) raise(now time.Time, turns float64) {
	s.missedTurns += turns
	mayPause := now.Sub(s.silentSince) < s.timeouts.harmful
	isWorse := s.errors.change > 0 || s.delays.change > 0
	switch {
	case mayPause && s.latest.Answered > 0 && 2*s.backlog.old <= s.stalled:
		s.wait.pause = now.Sub(s.silentSince)
		s.delays.dismiss()
		s.share = 1
	case s.symptom == traffic.Delays && s.answeredOldAt.Equal(now) && !s.wait.isKnown(): // It may be cold, or always this slow.
		s.restore(now)
	case mayPause, isWorse, s.isCatchingUp(now): // The next step begins afterwards.
	case s.delays.good > 0:
		limit := 1.0
		if s.isConfirmed && s.score() > 0 {
			limit = max(s.share, provenShare)
		}
		s.share = min(s.share*math.Pow(answerGain, float64(min(s.delays.good, 2))), limit)
		s.step = min(s.step, shortStep)
		s.hasPassedTrial = true
	case s.isStepOver(now):
		limit := 1.0
		if s.isConfirmed && !s.hasPassedTrial && s.missedTurns > 0 { // Its next trial will come.
			limit = provenShare
		}
		s.share = min(2*s.share, limit)
	default:
		return
	}
	s.changedAt = now
	s.missedTurns = 0
}

// isStepOver reports whether the host has waited long enough for a trial. With few requests, a short step would spare it none.
func (s *sibling) isStepOver(now time.Time) bool {
	step := s.step
	if s.missedTurns < stepTurns {
		step = longStep
	}
	return len(s.backlog.fresh) == 0 && now.Sub(s.changedAt) >= step
}

// hasRefutedErrors reports whether a host that was lowered for errors has just earned its full weight back without failing a trial.
func (s *sibling) hasRefutedErrors() bool {
	return s.symptom == traffic.Errors && !s.isLowered() && s.errors.good > 0 && s.lowerings == 1
}
