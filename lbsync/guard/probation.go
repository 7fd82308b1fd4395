package guard

import (
	"net/netip"
	"slices"
	"time"
)

// A host that enters service may run a new version. It is on probation until its requests show that it works as well as its siblings. That
// does not change its weight: it only keeps a rolling deploy from taking out the next host. A strict probation never ends by time
// alone, because a drain moves all sticky clients away, and new ones may be rare.

const (
	// A host is judged by its first sampleAnswers, or by those within sampleTime of the first one. While it may become an outlier, that takes
	// up to suspectTime.
	sampleAnswers = 10
	sampleTime    = 5 * time.Second
	suspectTime   = 45 * time.Second
	// A pool without an answer for quietAfter has no requests to wait for. With steadyAnswers in that time, it has steady traffic.
	quietAfter    = 10 * time.Second
	steadyAnswers = 10
	// One failure may be that of a bad URL. After doubtFailures, or with so many requests unanswered, a host has to prove
	// itself however quiet the pool is.
	doubtFailures = 2
)

// A probation is zero once it is over.
type probation struct {
	isOn     bool
	answers  int
	failures int
	// hasServedPage is true once it has given an answer other than a 4xx.
	hasServedPage bool
	// sampledSince is the time of its first answer, or of its start unless [Outliers].IsStrict.
	sampledSince time.Time
	// hasEvidence is true while it has answered, and does about as well as its siblings.
	hasEvidence bool
	// hasHadChance is true once the pool has had steady traffic, until it is quiet.
	hasHadChance bool
}

func (s *sibling) isUnproven() bool {
	p := s.probation
	return p.isOn && !p.hasEvidence && (p.hasHadChance || p.failures+s.latest.Waiting >= doubtFailures)
}

// OnProbation reports whether a host in service is too new to be judged. That includes one that no reading has had yet.
func (o *Outliers) OnProbation(addr netip.AddrPort) bool {
	if s := o.hosts[addr]; s != nil {
		return s.probation.isOn
	}
	return !o.isQuiet()
}

// Unproven reports whether a host on probation has given too few good answers, although it has had requests or the chance of some.
func (o *Outliers) Unproven(addr netip.AddrPort) bool {
	if s := o.hosts[addr]; s != nil {
		return o.IsStrict && s.isUnproven()
	}
	return o.IsStrict && o.givesChances()
}

func (o *Outliers) isQuiet() bool {
	return o.answeredAt.IsZero() || o.decidedAt.Sub(o.answeredAt) >= quietAfter
}

// givesChances reports whether the pool has steady traffic, of which any host can get a part.
func (o *Outliers) givesChances() bool {
	return o.recentAnswers >= steadyAnswers && !o.isQuiet() && !o.MaySkipHosts
}

// reviewProbations ends those that the latest reading has settled.
func (o *Outliers) reviewProbations(hosts []*sibling) {
	isNew := func(s *sibling) bool { return s.probation.isOn }
	if !slices.ContainsFunc(hosts, isNew) {
		return
	}
	established := slices.DeleteFunc(slices.Clone(hosts), isNew)
	if len(established) == 0 {
		established = hosts
	}
	usual := sharesOf(established...)
	for _, s := range hosts {
		if s.probation.isOn {
			o.reviewProbation(s, usual)
		}
	}
}

func (o *Outliers) reviewProbation(s *sibling, usual requestShares) {
	p := &s.probation
	if p.sampledSince.IsZero() || o.IsStrict && p.answers == 0 {
		p.sampledSince = o.decidedAt
	}
	p.answers += s.latest.Answered
	p.failures += s.latest.Failed
	p.hasServedPage = p.hasServedPage || s.latest.Answered > s.latest.Rejected
	hasUsualAnswer := p.hasServedPage || p.answers > 0 && usual.rejected >= brokenShare
	p.hasEvidence = hasUsualAnswer && sharesOf(s).matches(usual)
	p.hasHadChance = p.hasHadChance && !o.isQuiet() || o.givesChances()

	observed := o.decidedAt.Sub(p.sampledSince)
	hasSample := p.answers >= sampleAnswers || observed >= sampleTime
	isSuspect := (s.score() > 0 || s.isLowered()) && observed < suspectTime
	hasPassed := hasSample && (p.hasEvidence || !o.IsStrict)
	isExcused := o.isQuiet() && !o.Unproven(s.latest.Addr)
	if !isSuspect && (hasPassed || isExcused) {
		s.probation = probation{}
	}
}

// requestShares say how many recent requests have failed, have got a 4xx, and have not come from sticky clients.
type requestShares struct {
	failed, rejected, balanced float64
}

func sharesOf(hosts ...*sibling) requestShares {
	var failed, rejected, balanced mean
	for _, s := range hosts {
		failed = failed.plus(s.errors.long)
		rejected = rejected.plus(s.rejections.long)
		balanced = balanced.plus(s.balanced)
	}
	return requestShares{failed.exact(), rejected.exact(), balanced.exact()}
}

// matches reports whether a host does about as well as others. With sticky sessions, it may have only clients without a cookie, such as
// scanners, and all 4xx of the others may come from those.
func (own requestShares) matches(others requestShares) bool {
	if own.balanced > others.balanced && others.balanced > 0 {
		others.rejected *= own.balanced / others.balanced
	}
	isClose := func(share, usual float64) bool { return 1-share >= (1-brokenShare)*(1-usual) }
	return isClose(own.failed, others.failed) && isClose(own.rejected, others.rejected)
}
