package settings

import (
	"context"
	"sync"

	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
	"rollcall/lbsync/internal/publish"
)

// maxReportLen keeps a report, which a form makes up to twice as long, within a node's default limit of 1 MiB.
const maxReportLen = 400 << 10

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
	publisher *publish.Publisher

	mu       sync.Mutex // guards what follows
	observed Observation
	failure  string
}

// NewReporter returns one that reports no services yet.
func NewReporter(header reports.Header) *Reporter {
	r := &Reporter{publisher: publish.New(reports.Settings, header)}
	r.publishLocked()
	return r
}

// Inherit continues the report of the previous configuration. Neither reporter may be running.
func (r *Reporter) Inherit(previous *Reporter) {
	r.publisher.Inherit(previous.publisher)
	r.observed = previous.observed
	r.failure = previous.failure
	r.publishLocked()
}

// Observe records what the load balancer has.
func (r *Reporter) Observe(o Observation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o != r.observed {
		r.observed = o
		r.publishLocked()
	}
}

// SetError says why the load balancer gets no changes; empty if it does. Every host can read it.
func (r *Reporter) SetError(reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if reason != r.failure {
		r.failure = reason
		r.publishLocked()
	}
}

func (r *Reporter) publishLocked() {
	observed := r.observed
	failure := r.failure
	r.publisher.Set(func(h reports.Header) string {
		return fit(observed.report(setting.Report{Header: h, Error: failure}))
	})
}

// Run keeps the report in the registry until ctx ends. It does nothing if to is nil.
func (r *Reporter) Run(ctx context.Context, to *publish.Reporter) { r.publisher.Run(ctx, to) }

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
