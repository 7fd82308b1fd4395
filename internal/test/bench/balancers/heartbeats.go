package balancers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
)

const (
	// beatPeriod is how often each host heartbeats, and beatTTL its lease.
	beatPeriod = 5 * time.Second
	beatTTL    = 15 * time.Second
	// firstTTL is the lease that lasts until the heartbeats begin.
	firstTTL = time.Minute
)

// runHeartbeats is the row of hosts that only say that they are still there, which is to cost lbsync next to nothing.
func (b *bench) runHeartbeats(ctx context.Context, report *measure.Report) error {
	r, err := b.newRig(ctx, setting{name: "heartbeats", hosts: b.beating, ttl: firstTTL, crowd: true})
	if err != nil {
		return err
	}
	defer r.stop()
	beats, end := context.WithCancel(ctx)
	defer end()
	var group errgroup.Group
	group.Go(func() error {
		return r.registry.heartbeat(beats, r.addrs, beatTTL, beatPeriod, func(string) bool { return false })
	})
	idle := func() error { return measure.Pause(ctx, time.Duration(b.idle)*time.Second) }
	var grown []float64
	if err = measure.Pause(ctx, b.calm); err == nil { // The start of lbsync comes to its end.
		grown, err = measure.During(idle, written(r.haproxy.conf.Config), written(r.nginx.conf.Config), r.lbsync.CPU,
			func() (float64, error) { return r.haproxy.reloads(ctx) }, func() (float64, error) { return r.nginx.reloads(ctx) })
	}
	end()
	if err := errors.Join(err, group.Wait()); err != nil {
		return err
	}
	files := 0.0
	for _, later := range grown[:2] {
		if later != 0 {
			files++
		}
	}
	work := fmt.Sprintf("%d hosts heartbeat each %s, %d s", b.beating, beatPeriod, b.idle)
	requireNone(report, work, "lbsync", "files written", files)
	requireNone(report, work, nameHAProxy, "reloads", grown[3])
	requireNone(report, work, nameNginx, "reloads", grown[4])
	load := 100 * grown[2] / float64(b.idle)
	addFigure(report, work, "lbsync", "% of a core", measure.AtMost(1), load)
	report.Track("% of a core", load, percentSlack)
	return nil
}

// written is when a file was written last, in seconds.
func written(path string) func() (float64, error) {
	return func() (float64, error) {
		info, err := os.Stat(path)
		if err != nil {
			return 0, err
		}
		return float64(info.ModTime().UnixMicro()) / 1e6, nil
	}
}
