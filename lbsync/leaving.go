package lbsync

import (
	"context"
	"time"
)

// How long lbsync waits at its end for a balancer in another container, which may have got its stop signal at the same time.
const (
	// signalWait is for one that takes requests. It delays a restart of lbsync alone.
	signalWait = 3 * time.Second
	// finishWait is for one that only finishes its requests.
	finishWait = time.Minute
	// endPoll is the pause between two polls.
	endPoll = 100 * time.Millisecond
)

// A HiddenWatcher is a [Driver] that can tell the end of a balancer whose processes it does not see.
type HiddenWatcher interface {
	// HiddenMaster reports whether the balancer has answered from another PID namespace, and whether its master process may still run.
	HiddenMaster(ctx context.Context) (watched, runs bool)
}

// hasEnded reports whether the balancer ends with lbsync, whose own end began at some time. With endsForGood, it is enough that the
// balancer shows no sign of life.
func (t *target) hasEnded(ctx context.Context, began time.Time, endsForGood bool) bool {
	if t.desired.text == nil { // The driver has not looked at it yet.
		_, masterRuns := t.hiddenMaster(ctx)
		return endsForGood && !masterRuns
	}
	for ; ; time.Sleep(endPoll) {
		serves, stopped := t.lastPoll(ctx)
		watched, masterRuns := t.hiddenMaster(ctx)
		wait := signalWait
		switch {
		case stopped:
			return true
		case !watched && !endsForGood:
			return false
		case !serves && !masterRuns:
			return true
		case !serves:
			wait = finishWait
		}
		if time.Since(began) >= wait {
			t.log.Info("load balancer still running; keeping its membership")
			return false
		}
	}
}

// lastPoll reports whether the balancer may take requests, and whether it provably does not run.
func (t *target) lastPoll(ctx context.Context) (serves, stopped bool) {
	brief, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if plan, err := t.conf.Driver.Plan(brief, t.desired.text); err != nil || plan.Running { // A Sync would change it, or may hang.
		return true, false
	}
	result, _ := t.sync(ctx)
	return result.Running, result.Stopped
}

func (t *target) hiddenMaster(ctx context.Context) (watched, runs bool) {
	w, can := t.conf.Driver.(HiddenWatcher)
	if !can {
		return false, false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return w.HiddenMaster(ctx)
}
