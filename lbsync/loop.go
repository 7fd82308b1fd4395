package lbsync

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/base/sleep"
	"rollcall/internal/base/stall"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/internal/live"
	"rollcall/lbsync/internal/routes"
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
// A target without hosts leaves build by writeFirst or reloadWithoutHosts, and a stopped balancer gets only its file, by prepareStart.
//
// Each phase from build on may fail. Then the last good file is put back if the new one is in place already. The
// target retries after a pause, or as soon as a pool changes.
type phase func(context.Context) phase

// A loop moves changes from wanted, through the renderer, to the running balancer and into its file. One goroutine runs its phases, which
// follow here in their order.
type loop struct {
	conf           *Target
	log            *slog.Logger
	poolChanged    chan struct{}       // one slot: some pool has changed
	serviceChanges chan *serviceChange // one slot

	wanted   *wanted
	renderer *renderer
	balancer *live.Balancer
	file     *targetFile

	// The topics take part in its rounds.
	settings *targetSettings
	certs    *targetCerts
	router   *routes.Router     // nil without routes
	inFile   *routes.FileOutlet // the router's outlet, if the routes are in the target's file

	// Other goroutines learn the results from these.
	published *published
	readiness *readiness
	disks     *disks

	schedule   *schedule
	watch      <-chan time.Time // when to watch the balancer between rounds
	afterRound phase            // where a round ends: wait, or nil for a single round
	lastErr    error            // of the latest round
}

// inherit takes over what the loop of the previous configuration knows.
func (l *loop) inherit(previous *loop) {
	if slices.Equal(l.conf.Services, namesOf(previous.wanted.services)) {
		l.file.Succeed(previous.file.File)
	}
	l.schedule.changedAt = previous.schedule.changedAt
	l.router.Succeed(previous.router)
	l.settings.inherit(previous.settings)
	l.wanted.succeed(previous.wanted)
	l.balancer.Succeed(previous.balancer)
	l.published.succeed(previous.published, l.balancer.View(), l.conf.Services)
}

// run goes through the phases until ctx ends. Then it writes the changes that the balancer has and its file lacks.
func (l *loop) run(ctx context.Context) {
	watch := time.NewTicker(l.schedule.RestartCheck)
	defer watch.Stop()
	l.watch = watch.C
	l.afterRound = l.wait
	runPhases(ctx, l.wait)
	l.file.candidate.Drop()
	l.wanted.refused.DropTrial()
	if state, _ := l.balancer.State(); state == live.Current && l.goal().Generation == l.balancer.Generation() && !l.file.Has(l.goal().Text) {
		l.afterRound = nil
		runPhases(context.WithoutCancel(ctx), l.writeLast)
		for deadline := flushDeadline(ctx); errors.Is(l.lastErr, stall.ErrStalled) && stall.Await(deadline, l.disks.directories()...); {
			l.lastErr = nil
			l.file.Read()
			runPhases(context.WithoutCancel(ctx), l.writeLast)
		}
	}
}

func runPhases(ctx context.Context, next phase) {
	for next != nil {
		next = next(ctx)
	}
}

// isLastRound reports whether no round follows, so that nothing may be left for later.
func (l *loop) isLastRound() bool { return l.afterRound == nil }

func (l *loop) goal() live.Goal { return l.renderer.goal }

// once runs the phases a single time with the present pools.
func (l *loop) once(ctx context.Context) error {
	l.wanted.started = true
	if l.inFile != nil {
		l.router.Plan()
	}
	runPhases(ctx, l.build)
	if l.router != nil && l.inFile == nil { // After the backends.
		return errors.Join(l.lastErr, l.router.Round(ctx, true))
	}
	return l.lastErr
}

// wait blocks until a pool changes, a background check ends, or the time of the next round or of the next write has come.
func (l *loop) wait(ctx context.Context) phase {
	now := time.Now()
	pause := l.balancer.Pause(now)
	if l.wanted.waitsForOthers() || l.lacksFileForRoutes() {
		pause = min(pause, l.schedule.StartWait)
	}
	if l.inFile.AwaitsOldWorkers() {
		pause = min(pause, max(l.schedule.LeavingCheck, l.balancer.PollGap()))
	}
	round := time.After(l.schedule.next(now, pause).Sub(now))
	var write <-chan time.Time
	if !l.schedule.writeDue.IsZero() {
		write = time.After(l.schedule.writeDue.Sub(now))
	}
	for {
		select {
		case <-l.poolChanged:
			return l.debounce
		case c := <-l.serviceChanges:
			c.done <- l.changeServices(ctx, c)
			return l.build
		case err := <-l.file.candidate.Result:
			l.file.candidate.Result = nil
			return l.checked(ctx, err)
		case err := <-l.wanted.refused.Trial():
			if l.wanted.refused.Tried(err) {
				return l.build
			}
		case <-round:
			return l.build
		case <-write:
			return l.check
		case <-l.watch:
			if l.watchBalancer(ctx) {
				return l.build
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// watchBalancer reports whether the balancer needs a round although no pool has changed.
func (l *loop) watchBalancer(ctx context.Context) bool {
	roundIsDue, viewChanged := l.balancer.Watch(ctx)
	if roundIsDue {
		l.certs.wake()
	}
	if viewChanged {
		l.published.setView(l.balancer.View())
	}
	if roundIsDue || l.file.candidate.IsChecked() {
		return roundIsDue
	}
	if l.schedule.failures == 0 && l.inFile.RetryRefused(ctx, l.wanted.pools) {
		return true
	}
	l.wanted.refused.Try(ctx, l.wanted.pools)
	return false
}

// changeServices gives a target other services between two rounds.
func (l *loop) changeServices(ctx context.Context, c *serviceChange) error {
	if slices.Equal(c.servicesOf(c.names), l.wanted.services) {
		return nil
	}
	names, err := l.renderer.setServices(ctx, c)
	if err != nil {
		return fmt.Errorf("%s: %w", l.conf.Config, err)
	}
	services := c.servicesOf(names)
	l.file.candidate.Drop()
	l.file.ForgetPools()
	l.renderer.reset()
	l.readiness.loading.setApplied(nil)
	l.wanted.setServices(services)
	l.settings.planner.SetServices(names, c.cfg)
	l.balancer.SetServices(services)
	for _, s := range services {
		s.Watch(l.poolChanged)
	}
	l.wanted.inform(*l.conf)
	l.published.setServices(services, l.balancer.View())
	l.router.SetServices(services, c.clashes)
	return nil
}

// debounce joins a burst of changes into one. If changes need no reload, or a failover hurries, it only keeps a short gap between rounds.
func (l *loop) debounce(ctx context.Context) phase {
	first := time.Now()
	for last := first; ; {
		l.schedule.poolChanged(last)
		at := l.schedule.ApplyAt(first, last, l.schedule.changedAt)
		if l.balancer.Latest().Dynamic || l.conf.Pace.Hurry && l.wanted.missesFailover() {
			at = timing.Later(first, l.schedule.changedAt.Add(l.schedule.LiveGap))
		}
		select {
		case <-l.poolChanged:
			last = time.Now()
		case <-time.After(time.Until(at)):
			return l.build
		case <-ctx.Done():
			return nil
		}
	}
}

// build collects the pools, when enough of them are known.
func (l *loop) build(ctx context.Context) phase {
	l.lastErr = nil
	l.schedule.beginRound()
	w := l.wanted
	snapshots, known := w.collect()
	if !l.isLastRound() { // A single round has its own plan.
		l.inFile.Replan()
	}
	if err := l.renderer.takeSettings(); err != nil {
		return l.failUnlessSetting(ctx, w.poolsOf(snapshots), StepRender, err)
	}
	if len(w.services) == 0 {
		l.settings.confirmWithoutHosts(l.file.Text())
	}
	if l.lacksFileForRoutes() && time.Since(w.since) >= l.schedule.StartWait { // Until then, services may still be found.
		l.renderer.takeRoutes()
		return l.writeFirst(ctx, nil)
	}
	if !w.mayStart(known, l.schedule.StartWait) {
		if len(w.services) == 0 {
			return l.reloadWithoutHosts
		}
		return l.afterRound
	}
	pools := w.poolsOf(snapshots)
	if !anyServer(pools) && !anyServer(w.pools) && !mayBeEmpty(snapshots) {
		l.lastErr = ErrNoServers
		l.settings.confirmWithoutHosts(l.file.Text())
		l.renderer.takeRoutes()
		if l.conf.NeededAtStart && l.file.LastGood() == nil {
			return l.writeFirst(ctx, pools)
		}
		l.log.Info("waiting for the first server, nothing written")
		return l.reloadWithoutHosts
	}
	w.snapshots = snapshots
	w.pools = w.inTurns(pools, !l.balancer.Latest().Dynamic || l.isLastRound())
	if w.delayed != nil {
		l.schedule.wakeAt = time.Now()
	}
	return l.render
}

// lacksFileForRoutes reports whether the balancer cannot start with its route rules, and has no service to bring the file, as with an
// empty /services/*.
func (l *loop) lacksFileForRoutes() bool {
	return l.router != nil && len(l.wanted.services) == 0 && l.conf.NeededAtStart && l.file.LastGood() == nil
}

// writeFirst creates a missing file without servers, so that the balancer can start. A running balancer does not load it.
func (l *loop) writeFirst(ctx context.Context, pools []pool.Pool) phase {
	text, err := l.conf.Driver.Render(pools)
	if err != nil {
		return l.fail(StepRender, err)
	}
	if step, err := l.file.install(ctx, text); err != nil {
		if step == StepCheck && (l.renderer.avoid(err) || l.inFile.FindRefused(ctx, pools, routes.AsCandidate)) {
			return l.build
		}
		return l.failUnlessSetting(ctx, pools, step, err)
	}
	l.file.Accept()
	l.log.Info("wrote initial file without servers so that the load balancer can start")
	return l.afterRound
}

// render makes the goal.
func (l *loop) render(context.Context) phase {
	if err := l.renderer.render(); err != nil {
		return l.fail(StepRender, err)
	}
	// If the file cannot be read, the running balancer still gets its changes. The phase check reports the error.
	l.file.Read()
	return l.syncServers
}

// reloadWithoutHosts has the installed file loaded again if the certificates need that.
func (l *loop) reloadWithoutHosts(ctx context.Context) phase {
	isRequired := l.certs.requireReload(ctx, l.isLastRound())
	if isRequired {
		l.certs.reloadInstalled(ctx)
	}
	return l.afterRound
}

// syncServers changes the running balancer as far as possible without a reload. Its state says what else has to be done.
func (l *loop) syncServers(ctx context.Context) phase {
	defer notify.Wake(l.published.changed)
	l.record(l.balancer.Sync(ctx, l.goal()))
	switch state, cause := l.balancer.State(); state {
	case live.Stopped:
		return l.prepareStart
	case live.Unreachable:
		return l.fail(StepRuntime, cause)
	case live.NeedsReload:
		return l.delayReload(ctx)
	default:
		isRequired := l.certs.requireReload(ctx, l.isLastRound())
		if isRequired {
			return l.check
		}
		return l.delayWrite(ctx)
	}
}

// record passes on what a Sync has found.
func (l *loop) record(o live.Outcome) {
	l.wanted.inform(*l.conf)
	now := time.Now()
	var delays []time.Duration
	if o.Applied {
		l.schedule.firstChange = time.Time{}
		delays = l.wanted.markApplied(now)
		l.readiness.noteApplied(l.goal().Snapshots)
		l.settings.confirm(l.balancer.Latest())
	}
	if o.New {
		l.schedule.changed(now)
		l.log.Info("change applied", "servers", pool.CountServers(l.goal().Pools), "generation", l.goal().Generation)
	}
	l.published.probes.Set(hostsToProbe(l.conf, l.balancer.View(), l.goal()))
	l.published.setBalancer(l.balancer, o, delays)
	l.router.Wake()
}

var errStopped = errors.New("the load balancer is not running")

// prepareStart puts the goal in place for the next start of the balancer. There is nothing to reload.
func (l *loop) prepareStart(context.Context) phase {
	if l.file.Err() != nil || !l.file.Has(l.goal().Text) || l.file.isInterrupted {
		return l.check
	}
	l.wanted.markApplied(time.Now())
	l.settings.confirm(l.balancer.Latest())
	l.inFile.Confirm(l.balancer.Latest())
	return l.waitFor(StepRuntime, errStopped)
}

// delayWrite collects changes that the balancer has already before the file is checked and written.
func (l *loop) delayWrite(context.Context) phase {
	at := l.schedule.writeAt(l.balancer.FileIsAwaited())
	switch {
	case l.file.Has(l.goal().Text) && !l.file.isInterrupted:
		return l.inSync()
	case l.file.candidate.IsChecked():
		return l.afterRound // Newer changes wait for the next candidate.
	case l.isLastRound() || !time.Now().Before(at):
		return l.check
	}
	l.schedule.writeDue = at
	return l.afterRound
}

// delayReload waits until the balancer may reload; other rounds continue meanwhile. While an address is missing, only the file is replaced.
func (l *loop) delayReload(ctx context.Context) phase {
	now := time.Now()
	at, err := l.balancer.ReloadAt(now)
	switch {
	case err != nil && l.file.Has(l.goal().Text):
		return l.waitFor(StepReload, err)
	case err != nil:
		return l.check
	case l.isLastRound():
		sleep.For(ctx, at.Sub(now))
		return l.check
	case !now.Before(at) && !l.inFile.IsAwaited():
		at = l.balancer.BatchUntil(ctx, now, l.schedule.BatchUntil(l.schedule.firstChange, l.schedule.lastChange))
	}
	if !now.Before(at) {
		return l.check
	}
	l.schedule.wakeAt = at
	return l.afterRound
}

// check writes the candidate and has the balancer check it. If the running balancer has the change already, the check
// runs in the background, so that the next change does not wait for it.
func (l *loop) check(ctx context.Context) phase {
	l.file.candidate.Drop()
	l.wanted.refused.DropTrial()
	l.schedule.beginCheck(time.Now())
	if seen := l.balancer.Latest().State; seen == live.Current || seen == live.NeedsReload { // It shows which file it runs.
		l.file.acceptInherited(ctx)
	}
	state, _ := l.balancer.State()
	if err := l.file.stage(l.goal(), state == live.NeedsReload && l.balancer.CannotBind() == nil); err != nil {
		return l.fail(StepWrite, err)
	}
	if state == live.NeedsReload || state == live.Stopped || l.isLastRound() {
		return l.checked(ctx, l.file.candidate.Check(ctx))
	}
	l.file.candidate.CheckLater(ctx)
	return l.afterRound
}

// checked continues after the check of a candidate. If the balancer refuses it because of a setting, route or entry, the others continue.
func (l *loop) checked(ctx context.Context, err error) phase {
	if err == nil {
		l.log.Debug("candidate accepted")
		return l.replace
	}
	l.file.candidate.Remove()
	isFound := ctx.Err() == nil && l.renderer.findRefused(ctx, err)
	switch {
	case ctx.Err() != nil:
		return nil
	case isFound:
		return l.build // Without them.
	}
	return l.fail(StepCheck, err)
}

// replace puts the candidate in place. From here to the end of the round, the end of ctx is ignored: stopped halfway,
// the balancer would run another file than the one in place. The commands have their own time limits.
func (l *loop) replace(ctx context.Context) phase {
	if l.reloadMissesFailover(ctx) {
		l.file.candidate.Remove()
		return l.rebuild
	}
	if err := l.file.Put(&l.file.candidate); err != nil {
		return l.fail(StepWrite, err)
	}
	l.file.isInterrupted = false
	l.balancer.FileReplaced()
	if err := l.conf.Driver.CheckInstalled(context.WithoutCancel(ctx)); err != nil {
		undoErr := l.file.takeBack(l.file.Undo)
		if undoErr == nil && l.inFile.FindRefused(ctx, l.goal().Pools, routes.InPlace) {
			return l.build // Without them.
		}
		return l.fail(StepCheck, errors.Join(err, undoErr))
	}
	switch state, _ := l.balancer.State(); {
	case l.file.stagedFor != l.goal().Generation: // Changes have come since.
		l.file.Accept()
		return l.delayWrite
	case state == live.Stopped || state == live.Unreachable:
		l.saveState()
		return l.syncServers // It may have started before the file was replaced.
	case state != live.NeedsReload:
		l.saveState()
		return l.inSync()
	case l.balancer.CannotBind() != nil:
		return l.waitFor(StepReload, l.balancer.CannotBind())
	case l.reloadMissesFailover(ctx):
		return l.rebuild
	}
	return l.reload
}

// reloadMissesFailover reports whether the pending reload would leave a service without a host that has come during the checks. Its
// requests would fail until the next reload.
func (l *loop) reloadMissesFailover(ctx context.Context) bool {
	state, _ := l.balancer.State()
	return state == live.NeedsReload && ctx.Err() == nil && !l.schedule.isRebuilt && l.wanted.missesFailover()
}

// rebuild starts the round again. That happens once for each reload, so that flapping hosts cannot prevent it.
func (l *loop) rebuild(context.Context) phase {
	l.log.Debug("a service without hosts got one during the check; rendering again")
	l.schedule.isRebuilt = true
	return l.build
}

// reload has the balancer load the file. If that fails, it gets the last good file again.
func (l *loop) reload(ctx context.Context) phase {
	r := l.balancer.Reload(ctx)
	l.schedule.changed(time.Now())
	l.published.setReload(r)
	if r.Err == nil {
		l.certs.noteReload(nil)
		return l.confirm
	}
	step := StepReload
	if r.Accepted {
		step = StepVerify
	}
	if l.inFile != nil && !l.renderer.avoid(r.Err) && strings.Contains(r.Err.Error(), " in "+l.conf.Config+":") {
		l.inFile.HoldUnloaded(ctx, r.Err)
	}
	restore := func() error { return l.file.takeBack(l.file.Restore) }
	return l.fail(step, errors.Join(r.Err, l.balancer.RollBack(ctx, r, restore)))
}

// confirm compares the balancer with the file after a reload, and replaces a file that was made for that reload only. If the servers still
// differ, the file is kept, and the round is retried.
func (l *loop) confirm(ctx context.Context) phase {
	outcome, err := l.balancer.Confirm(ctx)
	l.record(outcome)
	if _, err := l.file.install(context.WithoutCancel(ctx), l.goal().Text); err != nil {
		return l.fail(StepWrite, err)
	}
	l.saveState()
	if err != nil {
		return l.fail(StepVerify, err)
	}
	return l.inSync()
}

// writeLast installs the goal when lbsync ends, so that a restart of the balancer finds the servers that it has now.
func (l *loop) writeLast(ctx context.Context) phase {
	if l.file.Err() != nil || l.schedule.failures > 0 {
		return nil
	}
	if err := l.file.stage(l.goal(), false); err != nil {
		return l.fail(StepWrite, err)
	}
	if err := l.file.candidate.Check(ctx); err != nil {
		l.file.candidate.Remove()
		return l.fail(StepCheck, err)
	}
	return l.replace
}

// saveState saves the file and the pools, for restarts and failed reloads.
func (l *loop) saveState() {
	pools := l.wanted.save()
	l.settings.addTo(pools)
	if err := l.file.Save(pools); err != nil && !errors.Is(err, stall.ErrStalled) { // That is logged once.
		l.log.Warn("failed to save last good state", "error", err)
	}
}

// inSync records a successful round.
func (l *loop) inSync() phase {
	if l.schedule.failures > 0 {
		l.log.Info("in sync again", "failures", l.schedule.failures)
	}
	l.file.Remember(l.goal().Text, l.goal().Pools)
	l.inFile.Confirm(l.balancer.Latest())
	l.end("", nil)
	return l.afterRound
}

// failUnlessSetting repeats a failed round if that was the fault of some settings.
func (l *loop) failUnlessSetting(ctx context.Context, pools []pool.Pool, step Step, err error) phase {
	if step == StepWrite {
		return l.fail(step, err)
	}
	isFound := l.renderer.findRefusedSettings(ctx, pools, err)
	if isFound {
		return l.build
	}
	return l.fail(step, err)
}

// fail records a failure; the round is retried after a pause. For a stalled disk the pause does not grow: rounds also poll the balancer.
func (l *loop) fail(step Step, err error) phase {
	if state, _ := l.balancer.State(); state == live.NeedsReload {
		l.certs.noteReload(err)
	}
	if step == StepWrite && errors.Is(err, stall.ErrStalled) {
		l.file.isInterrupted = true
		l.schedule.wakeAt = time.Now().Add(max(l.schedule.RetryMin, l.balancer.PollGap()))
		return l.waitFor(step, err)
	}
	failures := l.schedule.failures + 1
	l.end(step, err)
	l.schedule.failures = failures
	l.log.Error("failed to apply change", "step", string(step), "failures", failures, "error", err)
	return l.afterRound
}

// waitFor ends a round that cannot continue before something has changed outside of lbsync. It logs the reason once.
func (l *loop) waitFor(step Step, err error) phase {
	if l.published.status.Error != err.Error() { // Only this goroutine changes it.
		l.log.Error("failed to apply change", "step", string(step), "error", err)
	}
	l.end(step, err)
	return l.afterRound
}

// end records the end of a round, with the step that has failed.
func (l *loop) end(step Step, err error) {
	l.schedule.failures = 0
	l.schedule.isRebuilt = false
	if err != nil {
		l.lastErr = fmt.Errorf("%s: %s: %w", l.conf.Config, step, err)
	}
	written := l.goal().Generation
	if !l.file.Has(l.goal().Text) {
		written = generation(l.file.Text())
	}
	rejected := l.conf.OperatorFiles.Find(err, l.conf.Config)
	l.settings.reportError(step, rejected.Describe(l.conf.Driver.Kind()), l.balancer.Latest())
	l.published.setRound(step, err, rejected, l.goal().Generation, written, l.balancer.Generation())
}
