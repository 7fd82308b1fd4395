package lbsync

import (
	"context"
	"errors"
	"time"

	"rollcall/lbsync/pool"
)

// The phases from a desired file to the file in its place, and the way back.

// delayWrite collects changes that the balancer has already before the file is checked and written.
func (t *target) delayWrite(context.Context) phase {
	now := time.Now()
	if t.schedule.fileStaleSince.IsZero() {
		t.schedule.fileStaleSince = now
	}
	switch {
	case t.candidate.IsChecked():
		return t.afterRound // Newer changes wait for the next candidate.
	case t.afterRound == nil || !t.schedule.delaysFile(now):
		return t.check
	}
	return t.afterRound
}

// writeFirst writes a file without servers where there is none, so that the balancer can start. A balancer that runs does not load
// it.
func (t *target) writeFirst(ctx context.Context, pools []pool.Pool) phase {
	text, err := t.conf.Driver.Render(pools)
	if err != nil {
		return t.fail(StepRender, err)
	}
	first, err := t.file.Stage(text)
	if err != nil {
		return t.fail(StepWrite, err)
	}
	if err := first.Check(ctx); err != nil {
		first.Remove()
		return t.fail(StepCheck, err)
	}
	if err := t.file.Put(&first); err != nil {
		return t.fail(StepWrite, err)
	}
	t.file.Accept()
	t.log.Info("wrote initial file without servers so that the load balancer can start")
	return t.afterRound
}

// check writes the candidate and has the balancer check it. If the running balancer has the change already, the check
// runs in the background, so that the next change does not wait for it.
func (t *target) check(ctx context.Context) phase {
	t.candidate.Drop()
	t.wanted.refused.DropTrial()
	if err := t.file.Err(); err != nil {
		return t.fail(StepWrite, err)
	}
	text := t.desired.text
	if t.conf.ForReload != nil && t.reloadFollows() {
		text = t.conf.ForReload(text)
	}
	t.stagedFor = t.desired.generation
	var err error
	if t.candidate, err = t.file.Stage(text); err != nil {
		return t.fail(StepWrite, err)
	}
	t.file.Remember(text, t.desired.pools)
	if t.running.reloads.reason != "" || t.afterRound == nil {
		return t.checked(ctx, t.candidate.Check(ctx))
	}
	t.candidate.CheckLater(ctx)
	return t.afterRound
}

// reloadFollows reports whether the balancer loads the next candidate as soon as it is in place.
func (t *target) reloadFollows() bool {
	return t.running.reloads.reason != "" && t.running.reloads.addresses.Err == nil && !t.running.latest.Stopped
}

// putDesired replaces a file that was made for one reload, see [Target].ForReload.
func (t *target) putDesired(ctx context.Context) error {
	if t.file.Has(t.desired.text) {
		return nil
	}
	c, err := t.file.Stage(t.desired.text)
	if err != nil {
		return err
	}
	if err := c.Check(ctx); err != nil {
		c.Remove()
		return err
	}
	return t.file.Put(&c)
}

// checked continues after the check of a candidate. If the balancer refuses it because of single entries, the others go on.
func (t *target) checked(ctx context.Context, err error) phase {
	if err == nil {
		t.log.Debug("candidate accepted")
		return t.replace
	}
	t.candidate.Remove()
	isFound := ctx.Err() == nil && t.wanted.refused.Find(ctx, err, t.wanted.snapshots, t.wanted.pools)
	switch {
	case ctx.Err() != nil:
		return nil
	case isFound:
		return t.build // Without them.
	}
	return t.fail(StepCheck, err)
}

// replace puts the candidate in place. From here to the end of the round, the end of ctx is ignored: stopped halfway,
// the balancer would run another file than the one in place. The commands have their own time limits.
func (t *target) replace(ctx context.Context) phase {
	if err := t.file.Put(&t.candidate); err != nil {
		return t.fail(StepWrite, err)
	}
	t.running.replacedAt = time.Now()
	if err := t.conf.Driver.CheckInstalled(context.WithoutCancel(ctx)); err != nil {
		return t.fail(StepCheck, errors.Join(err, t.file.Undo()))
	}
	switch {
	case t.stagedFor != t.desired.generation: // Changes have come since.
		t.file.Accept()
		t.schedule.fileStaleSince = time.Now()
		return t.delayWrite
	case t.running.latest.Stopped:
		t.saveState()
		return t.syncServers // It may have started before the file was replaced.
	case t.running.reloads.reason == "":
		return t.commit()
	case t.running.reloads.addresses.Err != nil:
		return t.waitFor(StepReload, t.running.reloads.addresses.Err)
	}
	return t.reload
}

// restoreLastGood puts the last good file back. The new file stays if no balancer runs: it has passed its check, and the balancer needs a file
// to start with.
func (t *target) restoreLastGood() error {
	if !t.running.latest.FileUnknown && !t.running.latest.Running {
		return nil
	}
	return t.file.Restore()
}

// commit records that the desired file is written and applied, and saves the state.
func (t *target) commit() phase {
	t.saveState()
	t.schedule.fileStaleSince = time.Time{}
	return t.inSync()
}

// saveState saves the file and the pools, for restarts and failed reloads.
func (t *target) saveState() {
	if err := t.file.Save(t.wanted.save()); err != nil {
		t.log.Warn("failed to save last good state", "error", err)
	}
}
