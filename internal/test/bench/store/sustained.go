package store

import (
	"context"
	"fmt"
	"sync"
	"time"

	"rollcall/internal/test/bench/measure"
)

const (
	// A cluster gets more connections until its rate grows by less than a part.
	firstConnections = 16
	lastConnections  = 512
	worthwhile       = 1.05
	// ladderTurn is the time on each step of that ladder.
	ladderTurn = 4 * time.Second
	// samplePeriod is how often the memory of all servers is read.
	samplePeriod = 200 * time.Millisecond
	// nameAllWatched is the registry, all of whose changes are watched.
	nameAllWatched = "registry, all watched"
)

const (
	changeRate = "changes/s"
	growth     = "memory, last quarter by third" // of the node whose resident set grew most
)

// runSustained is the row of the changes at one node, as many as it takes.
func (b *bench) runSustained(ctx context.Context, report *measure.Report) error {
	clusters, err := b.startClusters(ctx)
	if err != nil {
		return err
	}
	defer stopClusters(clusters)
	ours := clusters[0]
	rounds := measure.Rounds{
		Row: "sustained", Work: "changes at one node, at the maximum rate",
		Columns: []string{
			"connections", changeRate, "answered p50 ms", "answered p99 ms", seenP50, seenP99, "seen max ms", "seen %", growth, "memory MiB",
			perChange, measure.Others,
		},
	}
	add := func(name string, c *cluster, dir string, connections int) {
		rounds.Systems = append(rounds.Systems, measure.System{
			Name: name,
			Turn: func(ctx context.Context, round int) (measure.Turn, error) {
				return b.profiled(ctx, round, c.profiles("sustained"), func() (measure.Turn, error) {
					return b.sustainedOnce(ctx, c, dir, connections, b.duration)
				})
			},
		})
	}
	connections := map[*cluster]int{}
	for _, c := range clusters {
		if connections[c], err = b.climb(ctx, c); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		if c.name == measure.Released {
			connections[c] = connections[ours] // Both get the same load, so its climb was only a warm-up.
		}
		add(c.name, c, watchedDir, connections[c])
	}
	// Once more, while the others send every change to a watcher and not a part. etcd's watches would not bear it.
	add(nameAllWatched, ours, allDir, connections[ours])
	compared := []measure.Figure{{Name: changeRate, HigherIsBetter: true}, {Name: seenP99}, {Name: perChange}}
	if err := rounds.RunAndCompare(ctx, b.Bench, b.rounds, report, compared...); err != nil {
		return err
	}
	beside(report, &rounds, changeRate, measure.AtLeast(10_000))
	addFigure(report, rounds.Work, "changes/s, times etcd's", measure.AtLeast(3), rounds.Ratios(nameRegistry, nameEtcd, changeRate))
	beside(report, &rounds, seenP99, measure.AtMost(250))
	beside(report, &rounds, growth, measure.AtMost(1.05))
	for _, figure := range []string{changeRate, seenP99} {
		addFigure(report, "the same, each change sent to a watcher at both others", figure, measure.Target{}, rounds.Of(nameAllWatched, figure))
	}
	report.Details = append(report.Details, rounds.Each())
	return nil
}

// climb finds the number of connections from which on more do not help. It warms the cluster up as well.
func (b *bench) climb(ctx context.Context, c *cluster) (int, error) {
	best, rate := 0, 0.0
	for n := firstConnections; n <= lastConnections; n *= 2 {
		t, err := b.Calmly(ctx, func() (measure.Turn, error) { return b.sustainedOnce(ctx, c, watchedDir, n, ladderTurn) })
		if err != nil {
			return 0, err
		}
		b.Say("sustained: %s with %d connections: %.0f/s, seen p99 %.1f ms", c.name, n, t[changeRate], t[seenP99])
		if best > 0 && t[changeRate] < rate*worthwhile {
			break
		}
		best, rate = n, t[changeRate]
	}
	return best, nil
}

// sustainedOnce is the turn of one cluster.
func (b *bench) sustainedOnce(ctx context.Context, c *cluster, dir string, connections int, d time.Duration) (measure.Turn, error) {
	// One thread is enough: it makes more requests than three nodes can take.
	load := wrkLoad{requests: make([]request, changedEntries), connections: connections, threads: 1, timed: true}
	for i := range load.requests {
		load.requests[i] = b.change(i)
	}
	var result wrkResult
	var memory readings
	lags, cpu, err := b.watchChanges(ctx, c, dir, func() (err error) {
		stop := c.sampleMemory(ctx)
		result, err = b.runWrk(ctx, c.writer(), load, d)
		memory = stop()
		return err
	})
	if err != nil {
		return nil, err
	}
	share := float64(len(lags)) / float64(result.requests) / float64(len(c.others()))
	if dir == watchedDir {
		share *= watchedPart
	}
	if share < 0.99 {
		return nil, fmt.Errorf("only %.1f %% of the changes were seen", 100*share)
	}
	worst, last := memory.growth()
	t := measure.Turn{
		"connections": float64(connections), changeRate: result.rate(),
		"answered p50 ms": 1000 * result.p50.Seconds(), "answered p99 ms": 1000 * result.p99.Seconds(),
		"seen %": 100 * share, growth: worst, "memory MiB": last / (1 << 20),
		perChange: 1e6 * cpu / float64(result.requests),
	}
	t.AddTimes("seen", lags)
	return t, nil
}

// readings are the resident sets of some servers over time: one series per server.
type readings [][]float64

// sampleMemory reads the memory of a cluster until stop is called.
func (c *cluster) sampleMemory(ctx context.Context) (stop func() readings) {
	ctx, cancel := context.WithCancel(ctx)
	found := make(readings, len(c.servers))
	var group sync.WaitGroup
	group.Go(func() {
		for measure.Pause(ctx, samplePeriod) == nil {
			for i, s := range c.servers {
				if now, _, err := s.Memory(); err == nil { // A server that ended is found out elsewhere.
					found[i] = append(found[i], now)
				}
			}
		}
	})
	return func() readings {
		cancel()
		group.Wait()
		return found
	}
}

// growth compares the mean of the last quarter of the time with the mean of the third, of the server where it is worst;
// last is the largest of these means.
func (r readings) growth() (worst, last float64) {
	for _, one := range r {
		if len(one) < 4 {
			continue
		}
		half, late := measure.Mean(one[len(one)/2:len(one)*3/4]), measure.Mean(one[len(one)*3/4:])
		worst, last = max(worst, late/half), max(last, late)
	}
	return worst, last
}
