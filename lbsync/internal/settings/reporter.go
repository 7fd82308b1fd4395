package settings

import (
	"cmp"
	"context"
	"sync"
	"time"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/internal/publish"
)

const (
	// maxReportLen keeps a report, which a form makes up to twice as long, within a node's default limit of 1 MiB.
	maxReportLen = 400 << 10
	// reportInterval is how often a report is compared with what was sent. Its member ID arrives without a signal.
	reportInterval = 500 * time.Millisecond
)

// An Observation says that a load balancer has a plan.
type Observation struct {
	Plan *Plan
	// Stopped and Unverified are as in [setting.Report].
	Stopped, Unverified bool
	// AwaitsHost is true if it has no host at all, and gets the plan with the first one.
	AwaitsHost bool
}

// A Reporter tells the registry which settings one load balancer runs. It is safe for concurrent use.
type Reporter struct {
	changed chan struct{} // one slot
	lease   publish.Lease

	mu       sync.Mutex // guards what follows
	head     setting.Report
	observed Observation
	text     string // empty after a change
}

// NewReporter takes the name, kind and file of the load balancer.
func NewReporter(head setting.Report) *Reporter {
	return &Reporter{head: head, changed: make(chan struct{}, 1)}
}

// Inherit continues the report of the previous configuration. Neither reporter may be running.
func (r *Reporter) Inherit(previous *Reporter) {
	r.lease = previous.lease
	r.observed = previous.observed
	r.head.Member = previous.head.Member
	r.head.Error = previous.head.Error
}

// Observe records what the load balancer has.
func (r *Reporter) Observe(o Observation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o != r.observed {
		r.observed = o
		r.signalLocked()
	}
}

// SetError says why the load balancer gets no changes; empty if it does. Every host can read it.
func (r *Reporter) SetError(reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if reason != r.head.Error {
		r.head.Error = reason
		r.signalLocked()
	}
}

func (r *Reporter) signalLocked() {
	r.text = ""
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// Run keeps the report in the registry until ctx ends. It does nothing if to is nil.
func (r *Reporter) Run(ctx context.Context, to *publish.Reporter) {
	if to == nil {
		return
	}
	current := func() (key, text string) {
		r.mu.Lock()
		defer r.mu.Unlock()
		member := cmp.Or(to.MemberID(r.head.Config), r.head.Member)
		if r.text == "" || member != r.head.Member {
			r.head.Member = member
			r.text = fit(r.observed.report(r.head))
		}
		return r.head.Key(to.Root), r.text
	}
	r.lease.Keep(ctx, to, publish.Source{Current: current, Changed: r.changed, Interval: reportInterval})
}

func (o Observation) report(r setting.Report) setting.Report {
	if o.Plan == nil {
		return r
	}
	r.Stopped = o.Stopped
	r.Unverified = o.Unverified
	r.Groups = o.Plan.groups
	r.Answers = map[string]setting.Answer{}
	for id, a := range o.Plan.answers {
		a.AwaitsHost = a.AwaitsHost || o.AwaitsHost && a.States != nil
		r.Answers[id] = a
	}
	return r
}

// fit returns the text of a report with as many groups as a node accepts.
func fit(r setting.Report) string {
	text := r.Text()
	if len(text) <= maxReportLen || len(r.Groups) == 0 {
		return text
	}
	kept := len(r.Groups) * 3 / 4
	for _, g := range r.Groups[kept:] {
		r.Omitted += len(g.Services)
	}
	r.Groups = r.Groups[:kept]
	return fit(r)
}
