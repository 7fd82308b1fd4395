package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
)

const (
	// lightRate is the load of the existing nodes, requests a second, while another one joins: one in ten is a change, of
	// the others half are heartbeats and half are reads.
	lightRate = 500
	// joinSettle is how long the load runs before the other node starts, and how long the figures before it are taken.
	joinSettle = 10 * time.Second
)

// joinReady is from the start of the process to its being ready.
const joinReady = "s until it is ready"

// runJoin is the row of the empty node that joins many entries.
func (b *bench) runJoin(ctx context.Context, report *measure.Report) error {
	c, err := b.startThree(ctx, b.registryLauncher())
	if err != nil {
		return err
	}
	defer c.stop()
	if err := fill(ctx, c.servers, b.entries, joinEntry); err != nil {
		return err
	}
	if err := c.waitMetric(ctx, metricEntries, float64(b.entries)); err != nil {
		return err
	}
	rounds := measure.Rounds{
		Row: "join", Work: fmt.Sprintf("an empty node joins %d entries", b.entries),
		Columns: []string{
			joinReady, "requests before p50 ms", "requests before p99 ms", "requests before max ms",
			"meanwhile p50 ms", "meanwhile p99 ms", "meanwhile max ms", measure.Others,
		},
		Systems: []measure.System{{Name: nameRegistry, Turn: func(ctx context.Context, _ int) (measure.Turn, error) {
			return b.joinOnce(ctx, c)
		}}},
	}
	if err := rounds.Run(ctx, b.Bench, b.rounds); err != nil {
		return err
	}
	report.Track(joinReady, measure.Median(rounds.Of(nameRegistry, joinReady)), 0)
	report.Track("meanwhile p99 ms", measure.Median(rounds.Of(nameRegistry, "meanwhile p99 ms")), 0)
	addFigure(report, rounds.Work, joinReady, measure.AtMost(10), rounds.Of(nameRegistry, joinReady))
	addFigure(report, rounds.Work, "p99 of requests meanwhile, times before", measure.AtMost(2), rounds.Of(nameRegistry, "slower"))
	report.Details = append(report.Details, rounds.Each())
	return nil
}

// joinEntry sets entry i: a name of 20 bytes and a value of 10, half of them with a ttl.
func joinEntry(i int) request {
	form := fmt.Sprintf("value=10.%03d.%03d", i/1000%1000, i%1000)
	if i%2 == 0 {
		form += "&ttl=3600"
	}
	return putRequest(fmt.Sprintf("/v2/keys/d%03d/frontend-host-%06d", i/1000, i), form)
}

// lightRequest is request i of the load of the existing nodes. A heartbeat goes to the node at which the entry is
// registered, since request i goes to node i modulo their number, as entry i did.
func (b *bench) lightRequest(i int) request {
	entry := joinEntry(i % b.entries)
	switch {
	case i%10 == 9:
		return putRequest(fmt.Sprintf("/v2/keys/changes/fe%02d", i%100), fmt.Sprintf("value=%d", i))
	case i%2 == 0:
		return entry // has a ttl
	default:
		return getRequest(entry.path)
	}
}

// joinOnce runs the load, starts a node in the middle of it, and stops that node again.
func (b *bench) joinOnce(ctx context.Context, c *cluster) (measure.Turn, error) {
	if err := c.waitMetric(ctx, metricMembers, nodes); err != nil {
		return nil, err
	}
	conns, err := dialAll(ctx, c.servers, pacedWires/nodes)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conns.Close() }() // All answers are here.
	load, stop := context.WithCancel(ctx)
	var group errgroup.Group
	var found []measure.Timing
	group.Go(func() (err error) {
		found, err = conns.pace(load, lightRate, b.lightRequest)
		return err
	})
	begun, ready, err := b.joinDuring(ctx, c)
	stop()
	if err := errors.Join(err, group.Wait()); err != nil {
		return nil, err
	}
	t := measure.Turn{joinReady: ready.Sub(begun).Seconds()}
	t.AddTimes("requests before", between(found, begun.Add(-joinSettle), begun))
	t.AddTimes("meanwhile", between(found, begun, ready))
	t["slower"] = t["meanwhile p99 ms"] / t["requests before p99 ms"]
	return t, nil
}

// joinDuring starts the node and returns when it did and when the node was ready.
func (b *bench) joinDuring(ctx context.Context, c *cluster) (begun, ready time.Time, err error) {
	if err := measure.Pause(ctx, joinSettle+joinSettle/5); err != nil { // the first part warms up
		return begun, ready, err
	}
	sites, err := newSites(ctx, b.Dir, "n4")
	if err != nil {
		return begun, ready, err
	}
	for _, s := range c.servers {
		sites = append(sites, s.site)
	}
	begun = time.Now()
	joiner, err := b.launch(ctx, b.registryLauncher(), sites[0], sites[1:])
	if err != nil {
		return begun, ready, err
	}
	defer joiner.stop()
	if err := joiner.waitReady(ctx); err != nil {
		return begun, ready, err
	}
	ready = time.Now()
	have, err := joiner.metric(ctx, metricEntries)
	if err == nil && int(have) < b.entries {
		err = fmt.Errorf("the node is ready with %.0f of %d entries", have, b.entries)
	}
	return begun, ready, err
}

// between is how long the answers to requests took that were sent in some time.
func between(timings []measure.Timing, from, to time.Time) []time.Duration {
	var took []time.Duration
	for _, t := range timings {
		if !t.At.Before(from) && t.At.Before(to) {
			took = append(took, t.Took)
		}
	}
	return took
}
