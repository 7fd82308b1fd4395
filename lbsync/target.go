package lbsync

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lint"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/refused"
	"rollcall/lbsync/serving"
	"rollcall/lbsync/timing"
)

// A phase does one step to bring a target to its pools, and returns the next step; nil ends the run.
//
//	wait -> debounce -> build -> render -> syncServers -+-> check -> replace -+-> reload -> verify -> wait
//	                                                    +-> wait              +-> wait
//
// syncServers changes the running balancer without a reload, as far as possible. Then the file is checked and replaced,
// and the balancer reloads it if syncServers has found a reason. If the balancer has the change already, the check runs
// in the background while the target waits for the next change.
//
// Each phase from render on may fail. Then the last good file is put back if the new one is in place already. The
// target tries again after a pause, or as soon as a pool changes.
type phase func(context.Context) phase

// A target keeps one file up to date. It knows three versions: desired is what the pools ask for, file has what is on the disk, and running
// has what the balancer runs, as far as known.
type target struct {
	conf        Target
	log         *slog.Logger
	poolChanged chan struct{} // one slot: some pool has changed
	published   published
	traffic     *targetTraffic
	createdAt   time.Time
	router      *router     // nil without routes
	inFile      *fileOutlet // its outlet, if the routes are in the target's file

	// Only the goroutine that runs the phases uses what follows.
	wanted     wanted
	desired    rendering
	file       *configfile.File
	candidate  configfile.Candidate
	stagedFor  string // the generation of desired when the candidate was made
	running    running
	schedule   schedule
	afterRound phase // where a round ends: wait, or nil for a single round
	lastErr    error // of the latest round
}

// A rendering is the file for some pools. The zero value is none.
type rendering struct {
	text       []byte
	pools      []pool.Pool
	generation string
}

func newTarget(conf Target, services []*follow.Service, o Options) *target {
	kind := conf.Driver.Kind()
	t := &target{
		conf: conf, log: o.Logger.With("balancer", kind, "config", conf.Config), poolChanged: make(chan struct{}, 1), createdAt: time.Now(),
		published: published{
			changed: o.servedChanged, stats: newTargetStats(conf.Config, kind), delays: newHistogram(changeBuckets),
			status: TargetStatus{Config: conf.Config, Kind: kind, Services: conf.Services, Since: time.Now()},
		},
		wanted:   wanted{services: services, zone: conf.Zone, applied: make([]uint64, len(services))},
		running:  running{view: serving.View{Refs: make([]follow.Refs, len(services))}, reloads: reloads{pace: conf.Pace.WithDefaults()}},
		schedule: schedule{Delays: o.Timing},
		traffic:  &targetTraffic{},
	}
	t.file = configfile.Open(configfile.Options{
		Path: conf.Config, StateDir: o.StateDir, Adopt: o.Adopt, Signature: conf.Signature,
		Check: conf.Driver.CheckCandidate, Render: t.renderSaved, Log: t.log,
	})
	t.wanted.refused = refused.New(refused.Options{
		File: t.file, Render: conf.Driver.Render, Services: services, Retry: o.Timing.Retry, Publish: t.published.setRefused, Log: t.log,
	})
	for _, s := range services {
		s.Watch(t.poolChanged)
	}
	t.informServices()
	return t
}

// renderSaved renders the pools of an earlier run.
func (t *target) renderSaved(saved map[string]configfile.SavedPool) []byte {
	var pools []pool.Pool
	for _, name := range t.conf.Services {
		p := pool.Pool{Name: name}
		for _, host := range saved[name].Hosts {
			p.Servers = append(p.Servers, host.Server)
		}
		pools = append(pools, p.InZone(t.conf.Zone))
	}
	text, err := t.conf.Driver.Render(pools)
	if err != nil {
		return nil
	}
	return text
}

// checkOwner returns an error that says what to do if the file may not be replaced.
func (t *target) checkOwner() error {
	err := t.file.CheckOwner()
	if errors.Is(err, ErrForeign) {
		return fmt.Errorf("%s: %w, and leaves it and the load balancer unchanged. To keep it, set a different file in lbsync.yaml and %s. "+
			"To replace it, run \"registry lbsync\" with --adopt, which keeps a backup copy", t.conf.Config, err, t.conf.IncludeHint)
	}
	return err
}

// run goes through the phases until ctx ends.
func (t *target) run(ctx context.Context) {
	t.afterRound = t.wait
	for next := t.wait; next != nil; {
		next = next(ctx)
	}
	t.candidate.Drop()
	t.wanted.refused.DropTrial()
}

// once runs the phases a single time with the present pools.
func (t *target) once(ctx context.Context) error {
	t.wanted.started = true
	if t.inFile != nil {
		t.router.decide(ctx, nil, false)
	}
	for next := phase(t.build); next != nil; {
		next = next(ctx)
	}
	if t.router != nil && t.inFile == nil { // After the backends.
		return errors.Join(t.lastErr, t.router.round(ctx))
	}
	return t.lastErr
}

// wait blocks until a pool changes, a background check ends, or the time of the next round has come.
func (t *target) wait(ctx context.Context) phase {
	pause := t.running.pause(t.schedule.Delays)
	if t.wanted.waitsForOthers() || t.lacksFileForRoutes() {
		pause = min(pause, t.schedule.StartWait)
	}
	if t.routesAreAwaited() && len(t.inFile.unsettled) > 0 {
		pause = min(pause, t.schedule.LeavingCheck)
	}
	timer := time.NewTimer(time.Until(t.schedule.next(time.Now(), pause, countServers(t.wanted.pools))))
	defer timer.Stop()
	look := time.NewTicker(t.schedule.RestartCheck)
	defer look.Stop()
	for {
		select {
		case <-t.poolChanged:
			return t.debounce
		case err := <-t.candidate.Result:
			t.candidate.Result = nil
			return t.checked(ctx, err)
		case err := <-t.wanted.refused.Trial():
			if t.wanted.refused.Tried(err) {
				return t.build
			}
		case <-timer.C:
			return t.build
		case <-look.C:
			if t.restarted(ctx) || t.running.reloads.addresses.End() || !t.forgetFormerFile(ctx) || t.healthChanged() {
				return t.build
			}
			if !t.candidate.IsChecked() {
				t.wanted.refused.Try(ctx, t.wanted.pools)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// debounce joins a burst of changes into one. If changes need no reload, it only keeps a short gap between rounds.
func (t *target) debounce(ctx context.Context) phase {
	first := time.Now()
	for last := first; ; {
		t.schedule.poolChanged(last)
		at := t.schedule.ApplyAt(first, last, t.schedule.changedAt)
		if t.running.latest.Dynamic {
			at = timing.Later(first, t.schedule.changedAt.Add(t.schedule.LiveGap))
		}
		timer := time.NewTimer(time.Until(at))
		select {
		case <-t.poolChanged:
			last = time.Now()
			timer.Stop()
		case <-timer.C:
			return t.build
		case <-ctx.Done():
			timer.Stop()
			return nil
		}
	}
}

// build collects the pools, when enough of them are known.
func (t *target) build(ctx context.Context) phase {
	t.lastErr, t.schedule.wakeAt = nil, time.Time{}
	w := &t.wanted
	if t.lacksFileForRoutes() && time.Since(t.createdAt) >= t.schedule.StartWait { // Until then, services may still be found.
		t.takeRoutes()
		return t.writeFirst(ctx, nil)
	}
	snapshots, known := w.collect()
	if !w.mayStart(known, t.schedule.StartWait) {
		return t.afterRound
	}
	pools := w.poolsOf(snapshots)
	if !anyServer(pools) && !anyServer(w.pools) && !mayBeEmpty(snapshots) {
		t.lastErr = ErrNoServers
		t.takeRoutes()
		if t.conf.NeededAtStart && t.file.LastGood() == nil {
			return t.writeFirst(ctx, pools)
		}
		t.log.Info("waiting for the first server, nothing written")
		return t.afterRound
	}
	w.snapshots, w.pools = snapshots, w.inTurns(pools, !t.running.latest.Dynamic || t.afterRound == nil)
	if w.delayed != nil {
		t.schedule.wakeAt = time.Now()
	}
	return t.render
}

// render makes the desired file. It keeps the present one if the pools are the same.
func (t *target) render(context.Context) phase {
	pools := t.wanted.pools
	t.takeRoutes()
	if t.desired.text == nil || !slices.EqualFunc(pools, t.desired.pools, pool.Pool.Equal) {
		text, err := t.conf.Driver.Render(pools)
		if err == nil {
			err = cmp.Or(lint.Text(text), lint.Servers(text, pools))
		}
		if err != nil {
			return t.fail(StepRender, err)
		}
		t.desired = rendering{text, pools, generation(text)}
	}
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

var errNoAnswer = errors.New("the load balancer is not responding")

// syncServers changes the running balancer as far as possible without a reload, and decides what else has to be done.
func (t *target) syncServers(ctx context.Context) phase {
	defer follow.Wake(t.published.changed)
	wasStopped := t.running.latest.Stopped
	result, err := t.sync(ctx)
	if result.Stopped {
		return t.prepareStart
	}
	same, reason := t.hasApplied(), ""
	t.running.reloads.reason = ""
	switch {
	case err != nil && !same && !t.running.isBusy():
		reason = "failed to query the load balancer: " + err.Error()
	case err != nil:
		return t.fail(StepRuntime, err)
	case result.FileUnknown && t.running.applied == nil && t.file.Has(t.desired.text):
		reason = "lbsync cannot verify that the load balancer has loaded the file"
	case result.FileUnknown && !same:
		reason = "the file has changed"
	case result.FileUnknown:
		t.recordApplied() // The same file may come from other entries now.
	case !result.Running && (same || wasStopped):
		return t.fail(StepRuntime, errNoAnswer) // It may be starting or stopping; loading the same file again would not help.
	case !result.Running:
		reason = errNoAnswer.Error()
	case result.ReloadReason != "":
		reason = result.ReloadReason
	default:
		t.recordApplied()
	}
	if t.running.reloads.reason = reason; reason != "" {
		return t.delayReload(ctx)
	}
	t.running.reloads.cancel()
	if t.file.Has(t.desired.text) {
		return t.inSync()
	}
	return t.delayWrite
}

// recordApplied records that the balancer runs the desired file.
func (t *target) recordApplied() {
	now, isNew := time.Now(), !t.hasApplied()
	t.schedule.inBurst, t.running.pools = false, t.desired.pools
	t.schedule.firstChange = time.Time{}
	if isNew {
		t.schedule.changed(now)
		t.running.applied = t.desired.text
		t.log.Info("change applied", "servers", countServers(t.wanted.pools), "generation", t.desired.generation)
	}
	delays := t.wanted.markApplied(now)
	t.running.view.UpdateRefs(t.wanted.snapshots)
	if t.running.latest.Servers == nil { // Otherwise the look has shown them.
		t.view()
	}
	t.published.setApplied(t.desired.generation, isNew, delays, t.running.view)
	t.wakeRouter()
}

// inSync records a successful round.
func (t *target) inSync() phase {
	if t.schedule.failures > 0 {
		t.log.Info("in sync again", "failures", t.schedule.failures)
	}
	t.file.Remember(t.desired.text, t.desired.pools)
	t.confirmRoutes()
	t.end("", nil)
	return t.afterRound
}

// fail records a failure; the round is tried again after a pause.
func (t *target) fail(step Step, err error) phase {
	failures := t.schedule.failures + 1
	t.end(step, err)
	t.schedule.failures = failures
	t.log.Error("failed to apply change", "step", string(step), "failures", failures, "error", err)
	return t.afterRound
}

// waitFor ends a round that cannot go on before something has changed outside of lbsync. It logs the reason once.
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
	if err != nil {
		t.lastErr = fmt.Errorf("%s: %s: %w", t.conf.Config, step, err)
	}
	t.published.setRound(step, err, t.desired.generation, t.generationOf(t.file.Text()), t.generationOf(t.running.applied))
}

// generationOf names a file, which mostly is the desired one.
func (t *target) generationOf(file []byte) string {
	if bytes.Equal(file, t.desired.text) {
		return t.desired.generation
	}
	return generation(file)
}
