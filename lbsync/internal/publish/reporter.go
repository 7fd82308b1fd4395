package publish

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
)

const (
	// reportGap is the pause between two reports. Each has all hosts of a service, so that many would cost too much.
	reportGap = 200 * time.Millisecond
	// reportTimeout limits the time for one report, so that a slow registry does not delay the others for long.
	reportTimeout = 5 * time.Second
	// leaveTimeout limits the time for the last reports, for which the end of lbsync waits.
	leaveTimeout = time.Second
	// Reports of up to smallReport bytes are renewed together, batchSize of them in one request.
	smallReport, batchSize = 4 << 10, 64
)

// A Reporter writes into the registry what balancers serve. Its failures do not affect them.
type Reporter struct {
	// Root is the directory of all reports, and Put writes into it. With a TTL of 0 a key does not expire.
	Root string
	Put  func(ctx context.Context, key, value string, ttl time.Duration) error
	// Renew renews many entries at once, and returns the keys of those that it has not renewed. It may be nil.
	Renew func(ctx context.Context, values map[string]string, ttl time.Duration) (others []string, err error)
	// List returns the entries below a directory. Without it the balancers are no members.
	List func(ctx context.Context, dir string) ([]pool.Entry, error)
	// Name and InstanceID are those of the members, and Identities keep their ids, by their files.
	Name, InstanceID string
	Identities       map[string]Identity
	// Routed are the files of those that take routes.
	Routed map[string]bool
	// HTTPS has the files of those that report on certificates for visitors.
	HTTPS map[string]bool
	// Rules supply [reports.Member].Rules, by file. They may be missing.
	Rules map[string]func() *reports.Rules
	// Newer supplies [reports.Member].Newer. It may be nil.
	Newer func() []reports.Change
	// Reports returns the reports as they are now. The next call may overwrite them, and their Hosts.
	Reports func() []reports.Report
	// Changed has one slot: some report has changed. Back has one slot, too: the registry may have earlier reports.
	Changed, Back <-chan struct{}
	// EndsForGood is true if all balancers end when Run does, see [Reporter.Leave].
	EndsForGood bool
	Log         *slog.Logger

	members      map[string]*reports.Member // by file
	stored       map[string]string          // the texts that the registry is known to have of them, by file
	renamed      map[string]reports.Member  // the members under a previous name, by file, until they have ended
	ids          memberIDs
	previous     *Reporter              // until the balancers that only it had have left
	latest       map[string]*sentReport // by key
	keys         map[[5]string]string   // by name, file, service, prefix and the id of a clone
	enrolErr     error                  // of the latest attempt
	failure      atomic.Pointer[string]
	fault        atomic.Pointer[string] // of the settings
	failingSince time.Time              // zero: the latest reports were published
	warned       bool                   // whether the log says that they are not
}

// Succeed takes over what a previous Reporter has written. Balancers that only that one had leave.
func (r *Reporter) Succeed(previous *Reporter) {
	r.init()
	for config, m := range previous.members {
		if r.Identities[config] == nil || r.Root != previous.Root {
			continue
		}
		delete(previous.members, config)
		if old, isRenamed := previous.renamed[config]; isRenamed && r.Name == previous.Name {
			r.renamed[config] = old
		}
		if r.Name == previous.Name {
			r.members[config] = m
		} else { // It continues as after a restart.
			maps.DeleteFunc(previous.latest, func(_ string, sent *sentReport) bool { return sent.report.Config == config })
		}
	}
	for key, sent := range previous.latest {
		if r.members[sent.report.Config] != nil || r.List == nil {
			r.latest[key] = sent
			delete(previous.latest, key)
		}
	}
	r.previous = previous
}

func (r *Reporter) init() {
	if r.latest == nil {
		r.members = map[string]*reports.Member{}
		r.latest = map[string]*sentReport{}
		r.keys = map[[5]string]string{}
		r.stored = map[string]string{}
		r.renamed = map[string]reports.Member{}
	}
}

// Failure says why the latest reports were not published; empty if they were. It may be called from any goroutine.
func (r *Reporter) Failure() string {
	if text := r.failure.Load(); text != nil {
		return *text
	}
	return ""
}

// Run sends changed reports soon and all reports three times per [reports.TTL], until ctx ends.
func (r *Reporter) Run(ctx context.Context) {
	r.init()
	if r.previous != nil {
		r.previous.LeaveAll(context.WithoutCancel(ctx))
		r.previous = nil
	}
	tick := time.NewTicker(reports.TTL / 3)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-r.Changed:
			if r.report(ctx, changedOnly) {
				sleep.For(ctx, reportGap)
			}
		case <-r.Back:
			r.report(ctx, everything)
		case <-tick.C:
			r.report(ctx, everything)
		case <-ctx.Done():
		}
	}
	if r.EndsForGood {
		r.LeaveAll(context.WithoutCancel(ctx))
	}
}

// LeaveAll calls [Reporter.Leave] for all balancers.
func (r *Reporter) LeaveAll(ctx context.Context) {
	for config := range r.members {
		r.Leave(ctx, config)
	}
	for _, sent := range r.latest { // Without List there are no members.
		r.Leave(ctx, sent.report.Config)
	}
}

// A sentReport is a report that the registry has accepted, and its text.
type sentReport struct {
	report reports.Report
	text   string
	seenAt time.Time // when its key last had a report to send
}

// scope says which reports to send.
type scope int

const (
	changedOnly scope = iota
	everything
)

// report writes the reports that have changed, or that may not have arrived, and returns whether there were any. An unchanged one keeps
// exactly its text, so that the registry treats it as a heartbeat and tells no watcher. A new generation alone is no change: it comes with
// that of any other service.
func (r *Reporter) report(ctx context.Context, what scope) (tried bool) {
	list := r.Reports()
	var members []*reports.Member
	var enrolErr error
	if r.List != nil {
		members, enrolErr = r.enrol(ctx, list, what)
	}
	var small []string
	var failure error
	send := func(key string, sent *sentReport) { tried, failure = true, cmp.Or(failure, r.send(ctx, key, sent)) }
	began := time.Now()
	for _, now := range list {
		key := r.identify(&now)
		sent := r.latest[key]
		if sent != nil {
			sent.seenAt = began
		}
		switch {
		case sent == nil || !reports.SameContent(&now, &sent.report):
			now.At, now.Hosts = time.Now().UTC(), slices.Clone(now.Hosts)
			if sent != nil && !sent.report.InSync && !now.InSync && sent.report.Stopped == now.Stopped { // Changing hosts must not hide how long it lasts.
				now.At = sent.report.At
			}
			send(key, &sentReport{now, now.Text(), began})
		case what == changedOnly:
		case len(sent.text) <= smallReport:
			small = append(small, key)
		default:
			send(key, sent)
		}
	}
	maps.DeleteFunc(r.latest, func(_ string, sent *sentReport) bool { return began.Sub(sent.seenAt) > reports.TTL }) // It has expired.
	for keys := range slices.Chunk(small, batchSize) {
		for _, key := range r.renew(ctx, keys) {
			send(key, r.latest[key])
		}
	}
	for _, m := range members { // After their reports, so that none looks silent for a moment.
		enrolErr = cmp.Or(enrolErr, r.writeMember(ctx, m))
	}
	if enrolErr != nil || what == everything {
		r.enrolErr = enrolErr
	}
	r.noteResult(ctx, cmp.Or(failure, r.enrolErr))
	return tried
}

// identify gives a report the id of its member, and returns its key.
func (r *Reporter) identify(report *reports.Report) string {
	return r.identifyAs(r.members[report.Config], report)
}

// identifyAs does that for a given member, which may be nil.
func (r *Reporter) identifyAs(m *reports.Member, report *reports.Report) string {
	clone := ""
	if m != nil {
		report.Member = m.ID
		if m.Clone {
			clone = m.ID
		}
	}
	of := [5]string{report.Name, report.Config, report.Service, report.Prefix, clone}
	key := r.keys[of]
	if key == "" {
		key = reports.Dir(r.Root, report.Prefix) + "/" + report.Name + "." + reports.KeyHash(report.Config, report.Service+clone)
		r.keys[of] = key
	}
	return key
}

// renew renews reports with one request, and returns the keys of those that have to be written.
func (r *Reporter) renew(ctx context.Context, keys []string) []string {
	if r.Renew == nil || len(keys) == 1 {
		return keys
	}
	values := make(map[string]string, len(keys))
	for _, key := range keys {
		values[key] = r.latest[key].text
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	others, err := r.Renew(ctx, values, reports.TTL)
	if err != nil || slices.ContainsFunc(others, func(key string) bool { return values[key] == "" }) { // The registry may write a key otherwise.
		return keys
	}
	return others
}

// send writes one report.
func (r *Reporter) send(ctx context.Context, key string, sent *sentReport) error {
	err := r.put(ctx, key, sent.text, reports.TTL)
	r.latest[key] = sent
	if err != nil {
		delete(r.latest, key)
	}
	return err
}

func (r *Reporter) put(ctx context.Context, key, value string, ttl time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return r.Put(ctx, key, value, ttl)
}

// noteResult warns if reports have not been published for a while. A registry that is starting takes none for a moment.
func (r *Reporter) noteResult(ctx context.Context, err error) {
	switch {
	case ctx.Err() != nil:
		return
	case err == nil:
		r.failure.Store(nil)
		r.failingSince = time.Time{}
		r.warned = false
		return
	case r.failingSince.IsZero():
		r.failingSince = time.Now()
	}
	text := err.Error()
	r.failure.Store(&text)
	if !r.warned && time.Since(r.failingSince) >= reports.TTL/3 {
		r.Log.Warn("failed to publish report", "error", err)
		r.warned = true
	}
}
