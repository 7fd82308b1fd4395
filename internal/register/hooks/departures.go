package hooks

import (
	"context"
	"log/slog"
	"sync"
)

// departures are machines that this process takes out of service in the background.
type departures struct {
	log   *slog.Logger
	group sync.WaitGroup
	stops sync.Map // functions that stop the work, by the ids of the machines
}

// start works on the departure of a machine, unless that goes on already. drain returns who may still use the machine.
func (d *departures) start(ctx context.Context, id string, drain func(context.Context) (users string, err error)) {
	ctx, stop := context.WithCancel(ctx)
	if _, runs := d.stops.LoadOrStore(id, stop); runs {
		stop()
		return
	}
	d.group.Go(func() {
		defer d.stops.Delete(id)
		defer stop()
		if users, err := drain(ctx); err != nil {
			d.log.DebugContext(ctx, "machine not drained yet", "instance_id", id, "error", err)
		} else {
			logGone(ctx, d.log, id, users)
		}
	})
}

// stop ends the work on a machine that is back.
func (d *departures) stop(id string) {
	if stop, runs := d.stops.Load(id); runs {
		stop.(context.CancelFunc)()
	}
}

// logGone tells who may still use a machine that is out of service.
func logGone(ctx context.Context, log *slog.Logger, id, users string) {
	if users != "" {
		log.WarnContext(ctx, "machine out of service, but load balancers may still use it", "instance_id", id, "cause", users)
		return
	}
	log.InfoContext(ctx, "machine out of service; no load balancer uses it", "instance_id", id)
}
