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

// awaitEnd is [Balancer.HasEnded] for a load balancer that can be polled.
func awaitEnd(ctx context.Context, o Options, poll func() (serves, stopped bool), began time.Time, together bool) bool {
	for ; ; time.Sleep(endPoll) {
		serves, stopped := poll()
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

func hiddenMaster(ctx context.Context, d Driver) (watched, runs bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return d.HiddenMaster(ctx)
}
