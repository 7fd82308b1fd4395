package lbsync

import (
	"context"
	"errors"
	"strings"
	"time"

	"rollcall/internal/base/stall"
	"rollcall/lbsync/internal/live"
	"rollcall/lbsync/internal/routes"
)

// The phases that check a target's file, put it in place and have the balancer load it, see [phase].

// check writes the candidate and has the balancer check it. If the running balancer has the change already, the check
// runs in the background, so that the next change does not wait for it.
func (t *target) check(ctx context.Context) phase {
	t.file.candidate.Drop()
	t.wanted.refused.DropTrial()
	t.schedule.checkedAt, t.schedule.writeDue = time.Now(), time.Time{}
	if seen := t.balancer.Latest().State; seen == live.Current || seen == live.NeedsReload { // It shows which file it runs.
		t.file.acceptInherited(ctx)
	}
	state, _ := t.balancer.State()
	if err := t.file.stage(t.goal, state == live.NeedsReload && t.balancer.CannotBind() == nil); err != nil {
		return t.fail(StepWrite, err)
	}
	if state == live.NeedsReload || state == live.Stopped || t.afterRound == nil {
		return t.checked(ctx, t.file.candidate.Check(ctx))
	}
	t.file.candidate.CheckLater(ctx)
	return t.afterRound
}

// checked continues after the check of a candidate. If the balancer refuses it because of a setting, route or entry, the others continue.
func (t *target) checked(ctx context.Context, err error) phase {
	if err == nil {
		t.log.Debug("candidate accepted")
		return t.replace
	}
	t.file.candidate.Remove()
	isFound := ctx.Err() == nil && t.findRefused(ctx, err)
	switch {
	case ctx.Err() != nil:
		return nil
	case isFound:
		return t.build // Without them.
	}
	return t.fail(StepCheck, err)
}

// findRefused reports whether the next rendering lacks what the balancer has rejected.
func (t *target) findRefused(ctx context.Context, cause error) bool {
	return t.avoid(cause) ||
		t.findRefusedSettings(ctx, t.wanted.pools, cause) ||
		t.inFile.FindRefused(ctx, t.wanted.pools, routes.AsCandidate) ||
		t.findRefusedEntries(ctx, cause)
}

// findRefusedEntries reports whether the file can be written without some entries. The routes are left out of the search: they may be refused, too.
func (t *target) findRefusedEntries(ctx context.Context, cause error) bool {
	return t.inFile.Without(func() bool { return t.wanted.refused.Find(ctx, cause, t.wanted.snapshots, t.wanted.pools) })
}

// replace puts the candidate in place. From here to the end of the round, the end of ctx is ignored: stopped halfway,
// the balancer would run another file than the one in place. The commands have their own time limits.
func (t *target) replace(ctx context.Context) phase {
	if t.reloadMissesFailover(ctx) {
		t.file.candidate.Remove()
		return t.rebuild
	}
	if err := t.file.Put(&t.file.candidate); err != nil {
		return t.fail(StepWrite, err)
	}
	t.file.isInterrupted = false
	t.balancer.FileReplaced()
	if err := t.conf.Driver.CheckInstalled(context.WithoutCancel(ctx)); err != nil {
		undoErr := t.file.takeBack(t.file.Undo)
		if undoErr == nil && t.inFile.FindRefused(ctx, t.goal.Pools, routes.InPlace) {
			return t.build // Without them.
		}
		return t.fail(StepCheck, errors.Join(err, undoErr))
	}
	switch state, _ := t.balancer.State(); {
	case t.file.stagedFor != t.goal.Generation: // Changes have come since.
		t.file.Accept()
		return t.delayWrite
	case state == live.Stopped || state == live.Unreachable:
		t.saveState()
		return t.syncServers // It may have started before the file was replaced.
	case state != live.NeedsReload:
		t.saveState()
		return t.inSync()
	case t.balancer.CannotBind() != nil:
		return t.waitFor(StepReload, t.balancer.CannotBind())
	case t.reloadMissesFailover(ctx):
		return t.rebuild
	}
	return t.reload
}

// reloadMissesFailover reports whether the pending reload would leave a service without a host that has come during the checks. Its
// requests would fail until the next reload.
func (t *target) reloadMissesFailover(ctx context.Context) bool {
	state, _ := t.balancer.State()
	return state == live.NeedsReload && ctx.Err() == nil && !t.schedule.isRebuilt && t.wanted.missesFailover()
}

// rebuild starts the round again. That happens once for each reload, so that flapping hosts cannot prevent it.
func (t *target) rebuild(context.Context) phase {
	t.log.Debug("a service without hosts got one during the check; rendering again")
	t.schedule.isRebuilt = true
	return t.build
}

// writeLast installs the goal when lbsync ends, so that a restart of the balancer finds the servers that it has now.
func (t *target) writeLast(ctx context.Context) phase {
	if t.file.Err() != nil || t.schedule.failures > 0 {
		return nil
	}
	if err := t.file.stage(t.goal, false); err != nil {
		return t.fail(StepWrite, err)
	}
	if err := t.file.candidate.Check(ctx); err != nil {
		t.file.candidate.Remove()
		return t.fail(StepCheck, err)
	}
	return t.replace
}

// reload has the balancer load the file. If that fails, it gets the last good file again.
func (t *target) reload(ctx context.Context) phase {
	r := t.balancer.Reload(ctx)
	t.schedule.changed(time.Now())
	t.published.setReload(r)
	if r.Err == nil {
		t.noteReload(nil)
		return t.confirm
	}
	step := StepReload
	if r.Accepted {
		step = StepVerify
	}
	if t.inFile != nil && !t.avoid(r.Err) && strings.Contains(r.Err.Error(), " in "+t.conf.Config+":") {
		t.inFile.HoldUnloaded(ctx, r.Err)
	}
	restore := func() error { return t.file.takeBack(t.file.Restore) }
	return t.fail(step, errors.Join(r.Err, t.balancer.RollBack(ctx, r, restore)))
}

// confirm compares the balancer with the file after a reload, and replaces a file that was made for that reload only. If the servers still
// differ, the file is kept, and the round is retried.
func (t *target) confirm(ctx context.Context) phase {
	outcome, err := t.balancer.Confirm(ctx)
	t.record(outcome)
	if _, err := t.file.install(context.WithoutCancel(ctx), t.goal.Text); err != nil {
		return t.fail(StepWrite, err)
	}
	t.saveState()
	if err != nil {
		return t.fail(StepVerify, err)
	}
	return t.inSync()
}

// saveState saves the file and the pools, for restarts and failed reloads.
func (t *target) saveState() {
	pools := t.wanted.save()
	t.settings.addTo(pools)
	if err := t.file.Save(pools); err != nil && !errors.Is(err, stall.ErrStalled) { // That is logged once.
		t.log.Warn("failed to save last good state", "error", err)
	}
}
