package store

import (
	"context"
	"fmt"
	"time"

	"rollcall/internal/test/bench/measure"
)

const (
	// beatPeriod is how often each host heartbeats.
	beatPeriod = 5 * time.Second
	// leaseTTL is so long that the hosts may be silent for a count of the idle cluster.
	leaseTTL  = 2 * time.Minute
	maxWindow = time.Minute
	// gossipSettle lets what registering has begun come to its end.
	gossipSettle = 5 * time.Second

	wireRate = 500 // changes a second
	wireTime = 20 * time.Second
)

// runHeartbeats is the row of the hosts that only say that they are still there: it counts gossip with all hosts silent
// and with all heartbeating, in turn, in the same cluster with the same entries.
func (b *bench) runHeartbeats(ctx context.Context, report *measure.Report) error {
	c, err := b.startThree(ctx, b.registryLauncher())
	if err != nil {
		return err
	}
	defer c.stop()
	conns, err := dialAll(ctx, c.servers, pacedWires/nodes)
	if err != nil {
		return err
	}
	defer func() { _ = conns.Close() }() // All answers are here.
	// A multiple of the nodes, so that host i is always at node i modulo their number.
	hosts := (b.hosts + nodes - 1) / nodes * nodes
	heartbeat := func(i int) request { return hostBeat(i % hosts) }
	if err := conns.doAll(ctx, hosts, heartbeat); err != nil {
		return err
	}
	beatFor := func(ctx context.Context, d time.Duration) error {
		_, err := conns.paceFor(ctx, d, int(float64(hosts)/beatPeriod.Seconds()), heartbeat)
		return err
	}
	const bytes, idle, busy = "bytes/s of gossip, all nodes", "idle", "with heartbeats"
	rounds := measure.Rounds{
		Row: "heartbeats", Work: fmt.Sprintf("%d hosts, a heartbeat each %s", hosts, beatPeriod), Columns: []string{bytes},
		Systems: []measure.System{
			{Name: idle, Turn: func(ctx context.Context, _ int) (measure.Turn, error) {
				if err := measure.Pause(ctx, gossipSettle); err != nil {
					return nil, err
				}
				rate, err := c.gossipRate(ctx, func() error { return measure.Pause(ctx, b.window) })
				return measure.Turn{bytes: rate}, err
			}},
			{Name: busy, Turn: func(ctx context.Context, _ int) (measure.Turn, error) {
				if err := beatFor(ctx, beatPeriod); err != nil {
					return nil, err
				}
				rate, err := c.gossipRate(ctx, func() error { return beatFor(ctx, b.window) })
				return measure.Turn{bytes: rate}, err
			}},
		},
	}
	if err := rounds.Run(ctx, b.Bench, b.rounds); err != nil {
		return err
	}
	if err := c.checkBeats(ctx, hosts); err != nil {
		return err
	}
	with, without := rounds.Of(busy, bytes), rounds.Of(idle, bytes)
	report.Track(bytes, measure.Mean(with), 0)
	addFigure(report, rounds.Work, bytes, measure.Target{}, with)
	addFigure(report, rounds.Work, "the same of the idle cluster", measure.Target{}, without)
	addFigure(report, rounds.Work, "times the idle cluster's, all rounds", measure.AtMost(1.1),
		[]float64{measure.Mean(with) / measure.Mean(without)})
	addFigure(report, rounds.Work, "times the idle cluster's, by round", measure.Target{}, rounds.Ratios(busy, idle, bytes))
	return nil
}

// hostBeat registers a host, or says that it is still there.
func hostBeat(host int) request {
	return putRequest(fmt.Sprintf("/v2/keys/frontends/fe%05d", host),
		fmt.Sprintf("value=10.0.%d.%d&ttl=%d", host/250, 1+host%250, int(leaseTTL.Seconds())))
}

// gossipRate returns the bytes a second that all nodes have sent to each other during some work.
func (c *cluster) gossipRate(ctx context.Context, work func() error) (float64, error) {
	start := time.Now()
	sent, err := measure.During(work, func() (float64, error) { return c.sum(ctx, metricSent) })
	return sent[0] / time.Since(start).Seconds(), err
}

// checkBeats makes sure that the heartbeats were heartbeats: all entries are there, and none was taken over, expired or
// passed on.
func (c *cluster) checkBeats(ctx context.Context, hosts int) error {
	if err := c.waitMetric(ctx, metricEntries, float64(hosts)); err != nil {
		return err
	}
	for _, name := range []string{
		"rollcall_expirations_total", "rollcall_lease_takeovers_total", "rollcall_renewals_forwarded_total",
	} {
		sum, err := c.sum(ctx, name)
		if err != nil {
			return err
		}
		if sum != 0 {
			return fmt.Errorf("not all heartbeats were renewals: %s is %g", name, sum)
		}
	}
	return nil
}

// runWire is the row that holds the metric of gossip against the counters of the kernel: the nodes are in network
// namespaces of their own, and what clients say to them goes over another interface than gossip. It is done once.
func (b *bench) runWire(ctx context.Context, report *measure.Report) error {
	l, err := b.newLab(ctx)
	defer l.close(ctx)
	if err != nil {
		return fmt.Errorf("make network namespaces, which needs root and ip: %w", err)
	}
	c, err := b.startAt(ctx, b.registryLauncher(), l.sites)
	if err != nil {
		return err
	}
	defer c.stop()
	conns, err := dialAll(ctx, c.servers[:1], pacedWires/nodes)
	if err != nil {
		return err
	}
	defer func() { _ = conns.Close() }() // All answers are here.
	if err := measure.Pause(ctx, gossipSettle); err != nil {
		return err
	}
	var changes []measure.Timing
	sent, err := measure.During(func() error {
		changes, err = conns.paceFor(ctx, wireTime, wireRate, b.change)
		return err
	}, func() (float64, error) { return c.sum(ctx, metricSent) }, func() (float64, error) { return l.sent(ctx) })
	if err != nil {
		return err
	}
	metric, interfaces, n := sent[0], sent[1], float64(len(changes))
	report.Track("bytes/change", interfaces/n, 0)
	work := fmt.Sprintf("%d changes/s for %s between network namespaces", wireRate, wireTime)
	for _, f := range []struct {
		what  string
		found float64
	}{
		{"bytes of gossip by the metric", metric},
		{"bytes by the interfaces", interfaces},
		{"interfaces, times the metric", interfaces / metric},
		{"bytes a change by the metric", metric / n},
		{"bytes a change by the interfaces", interfaces / n},
	} {
		addFigure(report, work, f.what, measure.Target{}, []float64{f.found})
	}
	return nil
}
