package guard

import (
	"net/netip"
	"time"
)

// A host that enters service may run a new version. It is on probation until its requests show that it is no outlier. That does not change
// its weight: it only keeps a rolling deploy from taking out the next host.

const (
	// A probation ends after probationAnswers or shortProbation. While the host does worse than its siblings, it lasts up to longProbation.
	probationAnswers = 10
	shortProbation   = 5 * time.Second
	longProbation    = 45 * time.Second
	// A pool without an answer for quietAfter has no requests to wait for.
	quietAfter = 10 * time.Second
)

// A probation is zero once it is over.
type probation struct {
	since   time.Time
	answers int
}

// OnProbation reports whether a host in service is too new to be judged. That includes one that no reading has had yet.
func (o *Outliers) OnProbation(addr netip.AddrPort) bool {
	if s := o.hosts[addr]; s != nil {
		return !s.probation.since.IsZero()
	}
	return !o.isQuiet()
}

func (o *Outliers) isQuiet() bool {
	return o.answeredAt.IsZero() || o.decidedAt.Sub(o.answeredAt) >= quietAfter
}

// reviewProbation ends a host's probation if the latest reading allows that.
func (o *Outliers) reviewProbation(s *sibling) {
	s.probation.answers += s.errors.good
	age := o.decidedAt.Sub(s.probation.since)
	isSuspect := s.score() > 0 || s.isLowered()
	isDue := s.probation.answers >= probationAnswers || age >= shortProbation || o.isQuiet()
	if isDue && !isSuspect || age >= longProbation {
		s.probation = probation{}
	}
}
