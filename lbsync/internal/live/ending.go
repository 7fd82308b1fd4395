package live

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

// hasEnded is [Balancer.HasEnded].
func hasEnded(ctx context.Context, o Options, goal Goal, began time.Time, together bool) bool {
	if goal.Text == nil { // The driver has not observed it yet.
		_, masterRuns := hiddenMaster(ctx, o.Driver)
		return together && !masterRuns
	}
	for ; ; time.Sleep(endPoll) {
		serves, stopped := lastPoll(ctx, o.Driver, goal)
		watched, masterRuns := hiddenMaster(ctx, o.Driver)
		wait := signalWait
		switch {
		case stopped:
			return true
		case !watched && !together:
			return false
		case !serves && !masterRuns:
			return true
		case !serves:
			wait = finishWait
		}
		if time.Since(began) >= wait {
			o.Log.Info("load balancer still running; keeping its membership")
			return false
		}
	}
}

// lastPoll reports whether the balancer may take requests, and whether it provably does not run.
func lastPoll(ctx context.Context, d Driver, goal Goal) (serves, stopped bool) {
	brief, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if d.MayServe(brief, goal) { // A Sync would change it, or may hang.
		return true, false
	}
	seen := d.Sync(ctx, goal, nil)
	return seen.answers(), seen.State == Stopped
}

func hiddenMaster(ctx context.Context, d Driver) (watched, runs bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return d.HiddenMaster(ctx)
}
