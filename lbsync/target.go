package lbsync

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/base/sleep"
	"rollcall/internal/base/stall"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/live"
	"rollcall/lbsync/internal/reach"
	"rollcall/lbsync/internal/routes"
	"rollcall/lbsync/lint"
	"rollcall/lbsync/refused"
	"rollcall/lbsync/timing"
)

// A phase does one step to bring a target to its pools, and returns the next step; nil ends the run.
//
//	wait -> debounce -> build -> render -> syncServers -+-> check -> replace -+-> reload -> confirm -> wait
//	                                                    +-> wait              +-> wait
//
// syncServers changes the running balancer without a reload, as far as possible. Then the file is checked and replaced,
// and the balancer reloads it if it needs to. If the balancer has the change already, the check runs in the background
// while the target waits for the next change.
//
// Each phase from render on may fail. Then the last good file is put back if the new one is in place already. The
// target retries after a pause, or as soon as a pool changes.
type phase func(context.Context) phase

// A target keeps one file up to date. It moves changes between three parts: wanted has the pools, file what is on the disk, and balancer
// what runs.
type target struct {
	conf           Target // Its Services are those of the start, see [Syncer.SetServices].
	driver         adapter
	log            *slog.Logger
	poolChanged    chan struct{}       // one slot: some pool has changed
	serviceChanges chan *serviceChange // one slot
	published      published
	readiness      *readiness
	expected       func() (names []string, unlisted bool) // see [Syncer.expectedServices]
	traffic        *targetTraffic
	router         *routes.Router     // nil without routes
	inFile         *routes.FileOutlet // its outlet, if the routes are in the target's file
	certs          *certs.Balancer    // nil if it takes no certificates for visitors

	// Only the goroutine that runs the phases uses what follows.
	wanted     wanted
	settings   targetSettings
	goal       live.Goal
	file       *targetFile
	balancer   *live.Balancer
	schedule   schedule
	watch      <-chan time.Time // when to watch the balancer between rounds
	afterRound phase            // where a round ends: wait, or nil for a single round
	lastErr    error            // of the latest round
}

func newTarget(conf Target, services []*follow.Service, o Options) *target {
	kind := conf.Driver.Kind()
	t := &target{
		conf: conf, log: o.Logger.With("balancer", kind, "config", conf.Config), poolChanged: make(chan struct{}, 1),
		serviceChanges: make(chan *serviceChange, 1),
		published: published{
			changed: o.servedChanged, stats: newTargetStats(conf.Config, kind), delays: newHistogram(changeBuckets), services: services,
			status: TargetStatus{Config: conf.Config, Kind: kind, Services: conf.Services, Since: time.Now()},
			probes: reach.New(),
		},
		wanted:   wanted{services: services, zone: conf.Zone, applied: make([]uint64, len(services)), since: time.Now()},
		schedule: schedule{Delays: o.Timing},
		traffic:  &targetTraffic{}, readiness: &readiness{},
	}
	t.driver = newAdapter(&t.conf)
	t.file = openTargetFile(&t.conf, t.driver, o, t.log)
	t.balancer = live.New(live.Options{Driver: t.driver, Disk: t.file.onDisk, Pace: conf.Pace, Delays: o.Timing, Log: t.log}, services)
	t.wanted.refused = refused.New(refused.Options{
		File: t.file.File, Render: conf.Driver.Render, Services: services, Retry: o.Timing.Retry, Publish: t.published.setRefused, Log: t.log,
	})
	for _, s := range services {
		s.Watch(t.poolChanged)
	}
	t.wanted.inform(conf)
	return t
}

// succeed takes over what is known of the balancer.
func (t *target) succeed(previous *target) {
	if slices.Equal(t.conf.Services, namesOf(previous.wanted.services)) {
		t.file.Succeed(previous.file.File)
	}
	t.traffic, t.schedule.changedAt = previous.traffic, previous.schedule.changedAt
	t.readiness = previous.readiness
	t.file.first.Store(previous.file.first.Load())
	t.router.Succeed(previous.router)
	t.settings.inherit(&previous.settings)
	t.wanted.succeed(&previous.wanted)
	t.balancer.Succeed(previous.balancer)
	t.published.succeed(&previous.published, t.balancer.View(), t.conf.Services)
}

// run goes through the phases until ctx ends. Then it writes the changes that the balancer has and its file lacks.
func (t *target) run(ctx context.Context) {
	watch := time.NewTicker(t.schedule.RestartCheck)
	defer watch.Stop()
	t.watch, t.afterRound = watch.C, t.wait
	runPhases(ctx, t.wait)
	t.file.candidate.Drop()
	t.wanted.refused.DropTrial()
	if state, _ := t.balancer.State(); state == live.Current && t.goal.Generation == t.balancer.Generation() && !t.file.Has(t.goal.Text) {
		t.afterRound = nil
		runPhases(context.WithoutCancel(ctx), t.writeLast)
		for deadline := flushDeadline(ctx); errors.Is(t.lastErr, stall.ErrStalled) && stall.Await(deadline, t.directories()...); {
			t.lastErr = nil
			t.file.Read()
			runPhases(context.WithoutCancel(ctx), t.writeLast)
		}
	}
}

func runPhases(ctx context.Context, next phase) {
	for next != nil {
		next = next(ctx)
	}
}

// once runs the phases a single time with the present pools.
func (t *target) once(ctx context.Context) error {
	t.wanted.started = true
	if t.inFile != nil {
		t.router.Plan()
	}
	runPhases(ctx, t.build)
	if t.router != nil && t.inFile == nil { // After the backends.
		return errors.Join(t.lastErr, t.router.Round(ctx, true))
	}
	return t.lastErr
}

// wait blocks until a pool changes, a background check ends, or the time of the next round or of the next write has come.
func (t *target) wait(ctx context.Context) phase {
	now := time.Now()
	pause := t.balancer.Pause(now)
	if t.wanted.waitsForOthers() || t.lacksFileForRoutes() {
		pause = min(pause, t.schedule.StartWait)
	}
	if t.inFile.AwaitsOldWorkers() {
		pause = min(pause, max(t.schedule.LeavingCheck, t.balancer.PollGap()))
	}
	round := time.After(t.schedule.next(now, pause).Sub(now))
	var write <-chan time.Time
	if !t.schedule.writeDue.IsZero() {
		write = time.After(t.schedule.writeDue.Sub(now))
	}
	for {
		select {
		case <-t.poolChanged:
			return t.debounce
		case c := <-t.serviceChanges:
			c.done <- t.changeServices(ctx, c)
			return t.build
		case err := <-t.file.candidate.Result:
			t.file.candidate.Result = nil
			return t.checked(ctx, err)
		case err := <-t.wanted.refused.Trial():
			if t.wanted.refused.Tried(err) {
				return t.build
			}
		case <-round:
			return t.build
		case <-write:
			return t.check
		case <-t.watch:
			if t.watchBalancer(ctx) {
				return t.build
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// watchBalancer reports whether the balancer needs a round although no pool has changed.
func (t *target) watchBalancer(ctx context.Context) bool {
	roundIsDue, viewChanged := t.balancer.Watch(ctx)
	if roundIsDue {
		t.certs.Wake()
	}
	if viewChanged {
		t.published.setView(t.balancer.View())
	}
	if roundIsDue || t.file.candidate.IsChecked() {
		return roundIsDue
	}
	if t.schedule.failures == 0 && t.inFile.RetryRefused(ctx, t.wanted.pools) {
		return true
	}
	t.wanted.refused.Try(ctx, t.wanted.pools)
	return false
}

// debounce joins a burst of changes into one. If changes need no reload, or a failover hurries, it only keeps a short gap between rounds.
func (t *target) debounce(ctx context.Context) phase {
	first := time.Now()
	for last := first; ; {
		t.schedule.poolChanged(last)
		at := t.schedule.ApplyAt(first, last, t.schedule.changedAt)
		if t.balancer.Latest().Dynamic || t.conf.Pace.Hurry && t.wanted.missesFailover() {
			at = timing.Later(first, t.schedule.changedAt.Add(t.schedule.LiveGap))
		}
		select {
		case <-t.poolChanged:
			last = time.Now()
		case <-time.After(time.Until(at)):
			return t.build
		case <-ctx.Done():
			return nil
		}
	}
}

// build collects the pools, when enough of them are known.
func (t *target) build(ctx context.Context) phase {
	t.lastErr, t.schedule.wakeAt, t.schedule.writeDue = nil, time.Time{}, time.Time{}
	w := &t.wanted
	snapshots, known := w.collect()
	if err := t.takeSettings(); err != nil {
		return t.failUnlessSetting(ctx, w.poolsOf(snapshots), StepRender, err)
	}
	if len(w.services) == 0 {
		t.confirmSettingsWithoutHosts()
	}
	if t.lacksFileForRoutes() && time.Since(w.since) >= t.schedule.StartWait { // Until then, services may still be found.
		t.takeRoutes()
		return t.writeFirst(ctx, nil)
	}
	if !w.mayStart(known, t.schedule.StartWait) {
		if len(w.services) == 0 {
			return t.reloadWithoutHosts
		}
		return t.afterRound
	}
	pools := w.poolsOf(snapshots)
	if !anyServer(pools) && !anyServer(w.pools) && !mayBeEmpty(snapshots) {
		t.lastErr = ErrNoServers
		t.confirmSettingsWithoutHosts()
		t.takeRoutes()
		if t.conf.NeededAtStart && t.file.LastGood() == nil {
			return t.writeFirst(ctx, pools)
		}
		t.log.Info("waiting for the first server, nothing written")
		return t.reloadWithoutHosts
	}
	w.snapshots, w.pools = snapshots, w.inTurns(pools, !t.balancer.Latest().Dynamic || t.afterRound == nil)
	if w.delayed != nil {
		t.schedule.wakeAt = time.Now()
	}
	return t.render
}

// lacksFileForRoutes reports whether the balancer cannot start with its route rules, and has no service to bring the file, as with an
// empty /services/*.
func (t *target) lacksFileForRoutes() bool {
	return t.router != nil && len(t.wanted.services) == 0 && t.conf.NeededAtStart && t.file.LastGood() == nil
}

// takeRoutes gives the driver the routes for the next rendering. If they have changed, the goal is void.
func (t *target) takeRoutes() {
	if t.inFile.Take() {
		t.goal = live.Goal{}
	}
}

// writeFirst creates a missing file without servers, so that the balancer can start. A running balancer does not load it.
func (t *target) writeFirst(ctx context.Context, pools []pool.Pool) phase {
	text, err := t.conf.Driver.Render(pools)
	if err != nil {
		return t.fail(StepRender, err)
	}
	if step, err := t.file.install(ctx, text); err != nil {
		if step == StepCheck && (t.avoid(err) || t.inFile.FindRefused(ctx, pools, routes.AsCandidate)) {
			return t.build
		}
		return t.failUnlessSetting(ctx, pools, step, err)
	}
	t.file.Accept()
	t.log.Info("wrote initial file without servers so that the load balancer can start")
	return t.afterRound
}

// render makes the goal. It keeps the present text if the pools are the same.
func (t *target) render(context.Context) phase {
	pools := t.wanted.pools
	t.takeRoutes()
	if t.goal.Text == nil || !slices.EqualFunc(pools, t.goal.Pools, pool.Pool.Equal) {
		text, err := t.conf.Driver.Render(pools)
		if err == nil {
			err = cmp.Or(lint.Text(text), lint.Servers(text, pools))
		}
		if err != nil {
			return t.fail(StepRender, err)
		}
		t.goal.Text, t.goal.Generation = text, generation(text)
	}
	t.goal.Pools, t.goal.Snapshots = pools, t.wanted.snapshots
	// If the file cannot be read, the running balancer still gets its changes. The phase check reports the error.
	t.file.Read()
	return t.syncServers
}

// generation names a file: 16 hexadecimal digits, empty for none.
func generation(file []byte) string {
	if file == nil {
		return ""
	}
	sum := sha256.Sum256(file)
	return hex.EncodeToString(sum[:8])
}

// syncServers changes the running balancer as far as possible without a reload. Its state says what else has to be done.
func (t *target) syncServers(ctx context.Context) phase {
	defer notify.Wake(t.published.changed)
	t.record(t.balancer.Sync(ctx, t.goal))
	switch state, cause := t.balancer.State(); state {
	case live.Stopped:
		return t.prepareStart
	case live.Unreachable:
		return t.fail(StepRuntime, cause)
	case live.NeedsReload:
		return t.delayReload(ctx)
	default:
		isRequired := t.requireCertificateReload(ctx)
		if isRequired {
			return t.check
		}
		return t.delayWrite(ctx)
	}
}

// record passes on what a Sync has found.
func (t *target) record(o live.Outcome) {
	t.wanted.inform(t.conf)
	now := time.Now()
	var delays []time.Duration
	if o.Applied {
		t.schedule.firstChange, delays = time.Time{}, t.wanted.markApplied(now)
		t.noteApplied()
		t.confirmSettings()
	}
	if o.New {
		t.schedule.changed(now)
		t.log.Info("change applied", "servers", pool.CountServers(t.goal.Pools), "generation", t.goal.Generation)
	}
	t.published.probes.Set(t.hostsToProbe())
	t.published.setBalancer(t.balancer, o, delays)
	t.router.Wake()
}

var errStopped = errors.New("the load balancer is not running")

// prepareStart puts the goal in place for the next start of the balancer. There is nothing to reload.
func (t *target) prepareStart(context.Context) phase {
	if t.file.Err() != nil || !t.file.Has(t.goal.Text) || t.file.isInterrupted {
		return t.check
	}
	t.wanted.markApplied(time.Now())
	t.confirmSettings()
	t.inFile.Confirm(t.balancer.Latest())
	return t.waitFor(StepRuntime, errStopped)
}

// delayWrite collects changes that the balancer has already before the file is checked and written.
func (t *target) delayWrite(context.Context) phase {
	at := t.schedule.writeAt(t.balancer.FileIsAwaited())
	switch {
	case t.file.Has(t.goal.Text) && !t.file.isInterrupted:
		return t.inSync()
	case t.file.candidate.IsChecked():
		return t.afterRound // Newer changes wait for the next candidate.
	case t.afterRound == nil || !time.Now().Before(at):
		return t.check
	}
	t.schedule.writeDue = at
	return t.afterRound
}

// delayReload waits until the balancer may reload; other rounds continue meanwhile. While an address is missing, only the file is replaced.
func (t *target) delayReload(ctx context.Context) phase {
	now := time.Now()
	at, err := t.balancer.ReloadAt(now)
	switch {
	case err != nil && t.file.Has(t.goal.Text):
		return t.waitFor(StepReload, err)
	case err != nil:
		return t.check
	case t.afterRound == nil:
		sleep.For(ctx, at.Sub(now))
		return t.check
	case !now.Before(at) && !t.inFile.IsAwaited():
		at = t.balancer.BatchUntil(ctx, now, t.schedule.BatchUntil(t.schedule.firstChange, t.schedule.lastChange))
	}
	if !now.Before(at) {
		return t.check
	}
	t.schedule.wakeAt = at
	return t.afterRound
}

// inSync records a successful round.
func (t *target) inSync() phase {
	if t.schedule.failures > 0 {
		t.log.Info("in sync again", "failures", t.schedule.failures)
	}
	t.file.Remember(t.goal.Text, t.goal.Pools)
	t.inFile.Confirm(t.balancer.Latest())
	t.end("", nil)
	return t.afterRound
}

// fail records a failure; the round is retried after a pause. For a stalled disk the pause does not grow: rounds also poll the balancer.
func (t *target) fail(step Step, err error) phase {
	if state, _ := t.balancer.State(); state == live.NeedsReload {
		t.noteReload(err)
	}
	if step == StepWrite && errors.Is(err, stall.ErrStalled) {
		t.file.isInterrupted, t.schedule.wakeAt = true, time.Now().Add(max(t.schedule.RetryMin, t.balancer.PollGap()))
		return t.waitFor(step, err)
	}
	failures := t.schedule.failures + 1
	t.end(step, err)
	t.schedule.failures = failures
	t.log.Error("failed to apply change", "step", string(step), "failures", failures, "error", err)
	return t.afterRound
}

// waitFor ends a round that cannot continue before something has changed outside of lbsync. It logs the reason once.
func (t *target) waitFor(step Step, err error) phase {
	if t.published.status.Error != err.Error() { // Only this goroutine changes it.
		t.log.Error("failed to apply change", "step", string(step), "error", err)
	}
	t.end(step, err)
	return t.afterRound
}

// end records the end of a round, with the step that has failed.
func (t *target) end(step Step, err error) {
	t.schedule.failures = 0
	t.schedule.isRebuilt = false
	if err != nil {
		t.lastErr = fmt.Errorf("%s: %s: %w", t.conf.Config, step, err)
	}
	written := t.goal.Generation
	if !t.file.Has(t.goal.Text) {
		written = generation(t.file.Text())
	}
	t.reportSettingsError(step)
	t.published.setRound(step, err, t.goal.Generation, written, t.balancer.Generation())
}
