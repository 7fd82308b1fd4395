package store

import (
	"context"
	"fmt"
	"slices"
	"time"

	"rollcall/internal/test/bench/measure"
)

const (
	// latencyWarmUp is a turn before the first round that is not counted: caches, pools and heaps find their size.
	latencyWarmUp = 3 * time.Second
	// pacedWires is how many connections share a steady load; etcd needs some, since each write waits for its disk.
	pacedWires = 64
)

// The figures of changes at one node that are watched at the others.
const (
	seenP50   = "seen p50 ms" // from sending a change to a watcher of another node having it
	seenP99   = "seen p99 ms"
	perChange = "CPU µs/change, 3 nodes"
)

// runLatency is the row of the steady changes at one node.
func (b *bench) runLatency(ctx context.Context, report *measure.Report) error {
	clusters, err := b.startClusters(ctx)
	if err != nil {
		return err
	}
	defer stopClusters(clusters)
	rounds := measure.Rounds{
		Row: "latency", Work: fmt.Sprintf("%d changes/s at one node, seen at the others", b.rate),
		Columns: []string{seenP50, seenP99, "seen max ms", "answered p50 ms", "answered p99 ms", perChange, measure.Others},
	}
	for _, c := range clusters {
		if _, err := b.Calmly(ctx, func() (measure.Turn, error) { return b.latencyOnce(ctx, c, latencyWarmUp, b.rate) }); err != nil {
			return fmt.Errorf("warm up %s: %w", c.name, err)
		}
		rounds.Systems = append(rounds.Systems, measure.System{
			Name: c.name,
			Turn: func(ctx context.Context, round int) (measure.Turn, error) {
				return b.profiled(ctx, round, c.profiles("latency"), func() (measure.Turn, error) {
					return b.latencyOnce(ctx, c, b.duration, b.rate)
				})
			},
		})
	}
	compared := []measure.Figure{{Name: seenP50}, {Name: seenP99}, {Name: perChange}}
	if err := rounds.RunAndCompare(ctx, b.Bench, b.rounds, report, compared...); err != nil {
		return err
	}
	beside(report, &rounds, seenP50, measure.AtMost(3))
	beside(report, &rounds, seenP99, measure.AtMost(20))
	report.Details = append(report.Details, rounds.Each())
	return nil
}

// profiles names the server that takes the changes and one that receives them.
func (c *cluster) profiles(row string) map[string]*server {
	return map[string]*server{row + "-writer": c.writer(), row + "-receiver": c.others()[0]}
}

// beside reports a figure of the registry beside that of etcd.
func beside(report *measure.Report, rounds *measure.Rounds, figure string, target measure.Target) {
	addFigure(report, rounds.Work, figure, target, rounds.Of(nameRegistry, figure), rounds.Of(nameEtcd, figure)...)
}

func addFigure(report *measure.Report, work, figure string, target measure.Target, ours []float64, etcd ...float64) {
	report.Figures.Add(slices.Concat([]string{work, figure}, target.Judge(ours), measure.Middle(etcd))...)
}

// latencyOnce is the turn of one cluster.
func (b *bench) latencyOnce(ctx context.Context, c *cluster, d time.Duration, rate int) (measure.Turn, error) {
	conns, err := dialAll(ctx, c.servers[:1], pacedWires)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conns.Close() }() // All answers are here.
	var answers []measure.Timing
	lags, cpu, err := b.watchChanges(ctx, c, watchedDir, func() error {
		answers, err = conns.paceFor(ctx, d, rate, b.change)
		return err
	})
	if err != nil {
		return nil, err
	}
	if want := countWatched(answers) * len(c.others()); len(lags) != want {
		return nil, fmt.Errorf("%d changes were seen of %d", len(lags), want)
	}
	t := measure.Turn{perChange: 1e6 * cpu / float64(len(answers))}
	t.AddTimes("seen", lags)
	t.AddTimes("answered", between(answers, time.Time{}, time.Now()))
	return t, nil
}

func countWatched(timings []measure.Timing) int {
	n := 0
	for _, t := range timings {
		if isWatched(t.I) {
			n++
		}
	}
	return n
}
