package guard

import (
	"math"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/traffic"
)

// This file applies the comparison of siblings.go to the requests that a balancer has counted. A host that fails far more of them than the
// median host, or answers far later, is an outlier and loses most of its weight.
//
// Lowering is also a test. If the cause is a URL, a visitor or the load, the failures move to the other hosts, and all weights return.

const (
	// baseProof is the score at which one of up to four hosts is an outlier: three failures in a row beside siblings without any.
	baseProof = 9.0

	// A host that outweighs all others gets most of any burst of errors. So they must have given heavyAnswers, or heavyDelay must have passed.
	heavyAnswers = 10
	heavyDelay   = time.Second
	// Among fewSiblings, one client's requests for a bad URL can fall in step with the round robin. So repeated mistakes have a backoff.
	fewSiblings = 10
)

// A Counted is a server that is up, with what its balancer has counted since the previous decision.
type Counted struct {
	Addr   netip.AddrPort
	Weight int // its own
	Backup bool
	traffic.Outcomes
}

// load is how many requests wait for each unit of weight.
func (c Counted) load() float64 { return float64(c.Waiting) / float64(max(1, c.Weight)) }

// A norm has the wait in seconds and the [Counted.load] of the median host.
type norm struct {
	wait, load float64
}

// Outliers compares the hosts of one pool at one balancer by their requests. Like a [Guard], it has no clock, lock or goroutine.
// The zero value is ready for use.
type Outliers struct {
	Standing Standing
	// KeepsWeights is true if the balancing method does not allow lowering. Then hosts only have their probation.
	KeepsWeights bool
	// IsStrict is true if a probation needs evidence. Otherwise it also ends by time, and no host is [Outliers.Unproven].
	IsStrict bool
	// MaySkipHosts is true if the method may give a host no request, however many clients come, as a hash does.
	MaySkipHosts bool

	hosts     map[netip.AddrPort]*sibling
	decidedAt time.Time
	// answered counts the answers of all hosts, and answeredAt is the time of the latest.
	answered   int
	answeredAt time.Time
	// recentAnswers is about how many there were within [quietAfter].
	recentAnswers float64
	lowered       int
	strain        strain
}

// Decide takes a reading. queued is how many requests wait in the balancer because all servers have reached their connection limits.
// A host that was missing from a reading starts afresh.
func (o *Outliers) Decide(now time.Time, servers []Counted, queued int) {
	hosts := o.observe(now, inUse(servers))
	if len(hosts) == 0 {
		o.lowered = 0
		return
	}
	proof := baseProof + math.Log(max(1, float64(len(hosts))/4)) // Among more hosts, chance finds one more often.
	o.weigh(hosts, proof)
	o.reviewProbations(hosts)

	outliers, others := splitLowered(hosts)
	if len(outliers) == 0 {
		o.strain.noteUsual(now, hosts)
	}
	areNeeded := o.KeepsWeights || len(outliers) > len(others) || queued > 0 || o.areMostBusy(len(others)) ||
		o.strain.isShownBy(now, others, outliers)
	switch {
	case areNeeded && len(outliers) > 0:
		o.strain.backOff(now)
		for _, s := range outliers {
			s.restore(now)
		}
	case !areNeeded:
		o.adjust(now, hosts, proof, len(hosts)/2-len(outliers))
	}
	outliers, _ = splitLowered(hosts)
	o.lowered = len(outliers)
}

// inUse leaves out the backups, unless there are no others.
func inUse(servers []Counted) []Counted {
	active := slices.DeleteFunc(slices.Clone(servers), func(c Counted) bool { return c.Backup })
	if len(active) == 0 {
		return servers
	}
	return active
}

func (o *Outliers) observe(now time.Time, servers []Counted) (hosts []*sibling) {
	var elapsed time.Duration
	if !o.decidedAt.IsZero() {
		elapsed = now.Sub(o.decidedAt)
	}
	o.decidedAt = now
	o.recentAnswers *= math.Exp(-elapsed.Seconds() / quietAfter.Seconds())
	previous := o.hosts
	o.hosts = make(map[netip.AddrPort]*sibling, len(servers))
	for _, server := range servers {
		s := previous[server.Addr]
		if s == nil {
			s = &sibling{share: 1}
			s.probation.isOn = previous != nil // The hosts of the first reading were in service before.
		}
		if s.score() == 0 {
			s.answeredBefore = o.answered
			s.cleanAt = now
			s.forgive()
		}
		o.hosts[server.Addr] = s
		hosts = append(hosts, s)
	}
	siblings := norm{wait: usualWait(hosts), load: lowerMedian(hosts, func(s *sibling) float64 { return s.latest.load() })}
	for i, s := range hosts {
		s.observe(now, elapsed, servers[i], siblings)
		s.answeredBefore += s.latest.Answered
		o.answered += s.latest.Answered
		o.recentAnswers += float64(s.latest.Answered)
		if s.latest.Answered > 0 {
			o.answeredAt = now
		}
	}
	return hosts
}

func (o *Outliers) weigh(hosts []*sibling, proof float64) {
	errors := lowerMedian(hosts, func(s *sibling) float64 { return s.errors.share() })
	delays := lowerMedian(hosts, func(s *sibling) float64 { return s.delays.share() })
	rejections := upperMedian(hosts, func(s *sibling) float64 { return max(s.rejections.short.value(), s.rejections.long.value()) })
	for _, s := range hosts {
		hidden := s.rejectsLess(rejections)
		s.errors.weigh(errors+hidden, proof)
		s.delays.weigh(delays+hidden, proof)
	}
}

// adjust changes the shares. room is how many more hosts may be lowered.
func (o *Outliers) adjust(now time.Time, hosts []*sibling, proof float64, room int) {
	totalWeight := 0
	turns := 0.0
	for _, s := range hosts {
		totalWeight += s.latest.Weight
		turns += float64(s.latest.Balanced) / float64(len(hosts))
	}
	wasMistaken := false
	for _, s := range hosts {
		symptom := s.provenSymptom(now, proof)
		switch {
		case s.isLowered() && symptom == "":
			s.raise(now, turns)
			wasMistaken = wasMistaken || s.hasRefutedErrors()
		case s.isLowered():
			s.lower(now, symptom)
		case symptom != "" && room > 0 && o.haveOthersAnswered(s, totalWeight) && !now.Before(o.strain.resumeAt):
			s.lower(now, symptom)
			room--
		}
	}
	if wasMistaken && len(hosts) <= fewSiblings {
		o.strain.backOff(now)
	}
}

// haveOthersAnswered reports whether the other hosts have shown that they work, since one began to fail.
func (o *Outliers) haveOthersAnswered(s *sibling, totalWeight int) bool {
	needed := 1
	if 2*s.latest.Weight > totalWeight && o.decidedAt.Sub(s.cleanAt) < heavyDelay {
		needed = heavyAnswers
	}
	return o.answered-s.answeredBefore >= needed
}

// areMostBusy reports whether the agents say that at least half of the hosts with full weights are overloaded.
func (o *Outliers) areMostBusy(others int) bool {
	busy := 0
	for _, addr := range o.Standing.busy {
		if s := o.hosts[addr]; s != nil && !s.isLowered() && s.score() == 0 {
			busy++
		}
	}
	return 2*busy >= others
}

// Weight returns the weight that a server should have instead of its own, and the full one that it would have if it were not lowered.
// Small weights leave no room to lower one, so all are multiplied while there is an outlier. For that, heaviest is the greatest weight in
// the pool, or 0 if the balancer has other servers whose weights must stay.
func (o *Outliers) Weight(addr netip.AddrPort, own, heaviest int) (weight, full int) {
	if o.lowered == 0 || own == 0 {
		return own, own
	}
	full = own
	if heaviest > 0 {
		full *= max(1, pool.DefaultWeight/heaviest)
	}
	if s := o.hosts[addr]; s != nil {
		return max(1, int(float64(full)*s.share)), full
	}
	return full, full
}

// Symptom returns what is wrong with a lowered host that has also failed a trial. It is empty for any other.
func (o *Outliers) Symptom(addr netip.AddrPort) traffic.Symptom {
	if s := o.hosts[addr]; s != nil && s.isLowered() && s.isConfirmed {
		return s.symptom
	}
	return ""
}

func splitLowered(hosts []*sibling) (outliers, others []*sibling) {
	for _, s := range hosts {
		if s.isLowered() {
			outliers = append(outliers, s)
		} else {
			others = append(others, s)
		}
	}
	return outliers, others
}

func usualWait(hosts []*sibling) float64 {
	return lowerMedian(hosts, func(s *sibling) float64 { return max(s.wait.short.value(), s.wait.long.value()) })
}

// lowerMedian is a value that more than half of the hosts reach. For a host in the worse half, that is the median of its siblings.
func lowerMedian(hosts []*sibling, value func(*sibling) float64) float64 {
	return ranked(hosts, value, (len(hosts)-1)/2)
}

// upperMedian is a value that at least half of the hosts reach.
func upperMedian(hosts []*sibling, value func(*sibling) float64) float64 {
	return ranked(hosts, value, len(hosts)/2)
}

func ranked(hosts []*sibling, value func(*sibling) float64, rank int) float64 {
	if len(hosts) == 0 {
		return 0
	}
	values := make([]float64, len(hosts))
	for i, s := range hosts {
		values[i] = value(s)
	}
	slices.Sort(values)
	return values[rank]
}
