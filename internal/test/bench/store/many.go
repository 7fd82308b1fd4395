package store

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"rollcall/internal/test/bench/measure"
)

// The row "many" has so many nodes, and changes a second.
const manyNodes, manyRate = 30, 50

// runMany is the row of a large cluster: changes, restarts and a death.
func (b *bench) runMany(ctx context.Context, report *measure.Report) error {
	names := make([]string, manyNodes)
	for i := range names {
		names[i] = "n" + strconv.Itoa(i+1)
	}
	sites, err := newSites(ctx, b.Dir, names...)
	if err != nil {
		return err
	}
	c, err := b.startAt(ctx, b.registryLauncher(), sites)
	if err != nil {
		return err
	}
	defer c.stop()
	var turn measure.Turn
	sent, err := measure.During(func() (err error) {
		turn, err = b.latencyOnce(ctx, c, b.duration, manyRate)
		return err
	}, func() (float64, error) { return c.sum(ctx, metricSent) })
	if err != nil {
		return err
	}
	add := func(figure string, values ...float64) {
		addFigure(report, fmt.Sprintf("%d nodes, %d changes/s", manyNodes, manyRate), figure, measure.Target{}, values)
	}
	add(seenP50, turn[seenP50])
	add("seen max ms", turn["seen max ms"])
	bytes := sent[0] / b.duration.Seconds() / manyRate
	add("bytes/change", bytes)
	report.Track(seenP50, turn[seenP50], 0)
	report.Track("bytes/change", bytes, 0)
	var restarts []float64
	for _, s := range c.servers[:min(b.rounds, manyNodes)] {
		began := time.Now()
		s.Stop()
		if err := errors.Join(s.Restart(ctx), s.waitReady(ctx), c.waitMetric(ctx, metricMembers, manyNodes)); err != nil {
			return err
		}
		restarts = append(restarts, time.Since(began).Seconds())
	}
	add("restart of a node, s", restarts...)
	began := time.Now()
	c.writer().Kill()
	err = (&cluster{servers: c.others()}).waitMetric(ctx, `rollcall_gossip_members{status="dead"}`, 1)
	add("until all know of a death, s", time.Since(began).Seconds())
	return err
}
