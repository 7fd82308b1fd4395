package lbsync

import (
	"context"
	"errors"
	"slices"
	"time"

	"rollcall/lbsync/internal/bindable"
	"rollcall/lbsync/timing"
)

// The phases from a reason for a reload to a balancer that runs the new file.

// reloads are those of one balancer.
type reloads struct {
	pace      timing.Pace
	reason    string        // why one is needed; empty for none
	at        time.Time     // when the pending one may begin; zero: none is pending
	addresses bindable.Wait // of the pending one
	probedAt  time.Time     // when hosts were last found to work while one was batched
	ends      []time.Time   // of the latest
	failed    int           // in a row
}

// maxReloads is how many reloads are remembered, more than any pace needs.
const maxReloads = 1024

// cancel forgets the pending reload.
func (r *reloads) cancel() { r.at, r.addresses = time.Time{}, bindable.Wait{} }

// ended records the end of a reload.
func (r *reloads) ended(now time.Time) {
	r.ends = append(r.ends, now)
	if over := len(r.ends) - maxReloads; over > 0 {
		r.ends = slices.Delete(r.ends, 0, over)
	}
	r.at = time.Time{}
}

// delayReload waits until the pace allows a reload; other rounds go on meanwhile. After a failed reload it waits longer
// each time if the balancer takes changes without a reload: HAProxy pauses its listeners during each attempt. While an
// address is missing, only the file is replaced.
func (t *target) delayReload(ctx context.Context) phase {
	now, r := time.Now(), &t.running.reloads
	if d, can := t.conf.Driver.(Binder); can {
		r.addresses.Look(d.Unbound(), now)
	}
	switch {
	case r.addresses.Err == nil:
	case t.file.Has(t.desired.text):
		return t.waitFor(StepReload, r.addresses.Err)
	default:
		return t.check
	}
	if r.at.IsZero() {
		r.at = r.pace.Next(now, r.ends)
		if latest := t.running.latest; r.failed > 0 && !latest.FileUnknown && latest.Servers != nil {
			r.at = timing.Later(r.at, now.Add(t.schedule.ReloadRetry(r.failed)))
		}
	}
	if now.Before(r.at) {
		if t.afterRound != nil {
			t.schedule.wakeAt = r.at
			return t.afterRound
		}
		timing.Sleep(ctx, r.at.Sub(now))
	}
	if at := t.batchUntil(ctx, now); !at.IsZero() {
		t.schedule.wakeAt = at
		return t.afterRound
	}
	return t.check
}

// reload has the balancer load the file, and waits until it runs the new one. If it does not, its state is unknown, and the last good file is
// loaded again.
func (t *target) reload(ctx context.Context) phase {
	ctx, t.running.applied = context.WithoutCancel(ctx), nil
	t.log.Info("reload", "reason", t.running.reloads.reason)
	began, step := time.Now(), StepReload
	verify, err := t.conf.Driver.Reload(ctx)
	if err == nil {
		t.log.Debug("reload accepted")
		step, err = StepVerify, verify(ctx)
	}
	t.recordReload(began, err)
	if err == nil {
		t.running.reloads.failed = 0
		return t.confirm
	}
	t.running.reloads.failed++
	err = errors.Join(err, t.restoreLastGood())
	if step == StepVerify {
		_, again := t.conf.Driver.Reload(ctx)
		err = errors.Join(err, again)
	}
	return t.fail(step, err)
}

// confirm compares the balancer with the file after a reload. If its servers still differ, the file is kept, and the
// round is tried again.
func (t *target) confirm(ctx context.Context) phase {
	result, err := t.sync(ctx)
	if err == nil && result.Running && result.ReloadReason != "" {
		err = errors.New("after the reload: " + result.ReloadReason)
	}
	t.recordApplied()
	if err := t.putDesired(context.WithoutCancel(ctx)); err != nil {
		return t.fail(StepWrite, err)
	}
	if err != nil {
		t.saveState()
		return t.fail(StepVerify, err)
	}
	return t.commit()
}

// recordReload records the end of a reload.
func (t *target) recordReload(began time.Time, err error) {
	now := time.Now()
	t.running.reloads.ended(now)
	t.running.busySince = time.Time{}
	t.schedule.changedAt = now
	status := ReloadStatus{At: began, Took: now.Sub(began), Reason: t.running.reloads.reason}
	if err != nil {
		status.Error = err.Error()
	}
	t.published.setReload(status)
}
