package lbsync

import (
	"bytes"
	"context"
	"errors"
	"time"

	"rollcall/lbsync/guard"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/serving"
	"rollcall/lbsync/timing"
)

// running is the balancer as far as it is known.
type running struct {
	applied      []byte      // the file that it runs; nil: unknown
	pools        []pool.Pool // of that file
	latest       SyncResult  // of the latest look
	lookedAt     time.Time
	partialLooks int       // in a row that did not show all of it, as while somebody reloads it
	busySince    time.Time // zero: it answered in time at the latest look
	view         serving.View
	replacedAt   time.Time // when the file was replaced, for forgetFormerFile; zero: it is done
	reloads      reloads
	finishing    finishing
}

// look takes what a look at the balancer has shown. An error means that it runs, but cannot be asked.
func (r *running) look(result SyncResult, err error) {
	if err != nil {
		result = SyncResult{Running: true, OldWorkers: r.latest.OldWorkers, IncompleteReason: "failed to query the load balancer: " + err.Error()}
	}
	r.latest, r.lookedAt = result, time.Now()
	if !errors.Is(err, ErrBusy) {
		r.busySince = time.Time{}
	} else if r.busySince.IsZero() {
		r.busySince = r.lookedAt
	}
	r.partialLooks++
	if result.IncompleteReason == "" {
		r.partialLooks = 0
	}
}

// maxBusy is how long a change waits for a busy balancer before a reload brings it.
const maxBusy = 2 * time.Minute

// isBusy reports whether to retry later rather than reload.
func (r *running) isBusy() bool { return !r.busySince.IsZero() && time.Since(r.busySince) < maxBusy }

// pause returns the time until the next look if nothing happens.
func (r *running) pause(d timing.Delays) time.Duration {
	switch {
	case r.view.IsAwaited():
		return r.finishing.pause(time.Now(), d)
	case r.view.AwaitsCheck(): // Somebody may wait for the next one.
		return min(d.Drift, 2*d.LeavingCheck)
	case r.partialLooks > 0:
		return min(d.Drift, d.Retry(r.partialLooks))
	}
	return d.Drift
}

// sync has the driver change the balancer's servers as far as it can without a reload, and records what the balancer serves.
func (t *target) sync(ctx context.Context) (SyncResult, error) {
	if t.conf.SetStandings != nil {
		t.conf.SetStandings(t.wanted.standings())
	}
	began := time.Now()
	result, err := t.conf.Driver.Sync(context.WithoutCancel(ctx), t.desired.text)
	t.running.finishing.polled(time.Since(began))
	t.informServices()
	t.running.look(result, err)
	drift := t.running.latest.Commands > 0 && t.hasApplied()
	if drift {
		t.log.Warn("drift repaired", "commands", result.Commands)
	}
	t.view()
	t.published.setLook(t.running.latest, drift, t.running.view)
	t.wakeRouter()
	t.finish(ctx)
	return result, err
}

// informServices tells them what the balancer's configuration has for them, and which hosts fail its checks.
func (t *target) informServices() {
	var backends map[string]guard.Backend
	var failing map[string]guard.Failing
	if t.conf.Backends != nil {
		backends = t.conf.Backends()
	}
	if t.conf.Failing != nil {
		failing = t.conf.Failing()
	}
	for _, s := range t.wanted.services {
		s.SetBalancer(t.conf.Config, backends[s.Name], failing[s.Name])
	}
}

// hasApplied tells whether the balancer runs the desired file.
func (t *target) hasApplied() bool {
	return t.running.applied != nil && bytes.Equal(t.running.applied, t.desired.text)
}

// runsFileInPlace reports whether the balancer runs the file in place, which may be older than the desired one.
func (t *target) runsFileInPlace() bool {
	return t.running.applied != nil && t.file.Has(t.running.applied)
}

// view finds out which hosts the balancer serves. If it cannot be seen, the earlier hosts stay and are marked as stale, so that they are
// not reported.
func (t *target) view() {
	result, v := t.running.latest, &t.running.view
	v.IncompleteReason, v.Stale = result.IncompleteReason, false
	switch {
	case result.Stopped:
		t.viewStopped(v)
	case result.Servers != nil:
		v.Look(result.Servers, t.wanted.pools)
		t.addFilesTo(v)
		v.Confirm(t.wanted.snapshots)
	case !result.RunsFile && result.IncompleteReason != "":
		v.Stale = true
	case t.hasApplied() && result.ReloadReason != "":
		v.IncompleteReason, v.Stale = "the load balancer "+result.ReloadReason, true
	case t.hasApplied() && result.OldTraffic != nil:
		v.AssumeWith(t.wanted.pools, *result.OldTraffic)
		v.Confirm(t.wanted.snapshots)
	case t.hasApplied():
		v.Assume(t.wanted.pools, result.OldWorkers)
		v.Confirm(t.wanted.snapshots)
	case t.runsFileInPlace(): // A pending change must not hold up the waits for earlier ones, or for other services.
		if result.OldTraffic != nil {
			v.AssumeWith(t.running.pools, *result.OldTraffic)
		}
		v.ConfirmUnchanged(t.wanted.snapshots, t.wanted.pools, t.running.pools)
	}
}

// addFilesTo adds the removed hosts that are still in the file in place, or in one that is checked now and gets in place next. The look
// began after the file was read.
func (t *target) addFilesTo(v *serving.View) {
	files := [][]byte{t.file.Text()}
	if t.candidate.IsChecked() {
		files = append(files, t.candidate.Text)
	}
	for _, text := range files {
		if t.file.Err() != nil || !bytes.Equal(text, t.desired.text) {
			pools, known := t.file.PoolsOf(text)
			v.AddFile(pools, known && t.file.Err() == nil, t.wanted.pools)
		}
	}
}

// forgetFormerFile drops what only an earlier file says of the hosts, some time after it was replaced. It returns false if the balancer must
// be looked at for that: one of its processes may have read the earlier file.
func (t *target) forgetFormerFile(ctx context.Context) bool {
	r := &t.running
	loaded := r.replacedAt.Add(time.Duration(countServers(t.wanted.pools)) * lookGap)
	if r.replacedAt.IsZero() || time.Now().Before(loaded) || t.candidate.IsChecked() || !t.file.Has(t.desired.text) {
		return true
	}
	r.replacedAt = time.Time{}
	if !r.view.HasFormerFile() {
		return true
	}
	if d, can := t.conf.Driver.(RestartDetector); !can || !d.Alone(ctx) {
		return false
	}
	hadSessions := r.view.ForgetFormerFile()
	t.published.setView(r.view)
	return !hadSessions
}

// restarted tells whether somebody else has restarted the balancer, or has had it load the file in place.
func (t *target) restarted(ctx context.Context) bool {
	d, can := t.conf.Driver.(RestartDetector)
	if !can || !d.Restarted(ctx) {
		return false
	}
	if t.running.latest.Running { // Otherwise it was not seen before.
		t.log.Info("load balancer was reloaded or restarted externally")
	}
	return true
}

// healthChanged tells whether servers have begun or ceased to fail the balancer's checks, unless the latest look was a moment ago.
func (t *target) healthChanged() bool {
	k, is := t.conf.Driver.(HealthKeeper)
	return is && time.Since(t.running.lookedAt) >= time.Duration(countServers(t.wanted.pools))*lookGap && k.HealthChanged()
}

// A balancer that does not run has no requests, and nobody waits for it. When it starts, it loads the file in place. So lbsync goes on to
// replace that file, and reports which hosts it has.

var errStopped = errors.New("the load balancer is not running")

// prepareStart puts the desired file in place for the next start of the balancer. There is nothing to reload.
func (t *target) prepareStart(context.Context) phase {
	t.running.applied, t.running.reloads.reason = nil, errStopped.Error()
	if t.file.Err() != nil || !t.file.Has(t.desired.text) {
		return t.check
	}
	t.confirmRoutes()
	return t.waitFor(StepRuntime, errStopped)
}

// viewStopped takes the hosts of the file in place, which the balancer would serve after a start.
func (t *target) viewStopped(v *serving.View) {
	pools, known := t.file.PoolsOf(t.file.Text())
	isDesired := t.file.Has(t.desired.text)
	if isDesired {
		pools, known = t.wanted.pools, true
	}
	if !known || t.file.Err() != nil || t.candidate.IsChecked() { // The file that is checked gets in place next.
		v.IncompleteReason, v.Stale = serving.ReasonOldFile, true
		return
	}
	v.Stop(pools)
	if isDesired {
		v.UpdateRefs(t.wanted.snapshots)
		v.Confirm(t.wanted.snapshots)
		t.wanted.markApplied(time.Now())
	}
}
