package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
)

const (
	// warmUp is a turn before the first round that is not counted: caches, pools and heaps find their size.
	warmUp = time.Second
	// busyRate is how many heartbeats a second change a directory while it is listed.
	busyRate = 200
)

// The figures of a load.
const (
	perSecond  = "requests/s"
	perRequest = "CPU µs/request"
)

// loadRow has servers do the same work in turn.
func (b *bench) loadRow(l load) measure.Row {
	return measure.Row{Name: l.name, Run: func(ctx context.Context, report *measure.Report) error {
		servers, err := b.startRivals(ctx, l)
		defer func() { (&cluster{servers: servers}).stop() }()
		if err != nil {
			return err
		}
		rounds := measure.Rounds{Row: l.name, Work: l.title, Columns: []string{perSecond, "p50 ms", "p99 ms", perRequest}}
		for _, s := range servers {
			if _, err := b.loadOnce(ctx, s, l, warmUp); err != nil {
				return err
			}
			rounds.Systems = append(rounds.Systems, measure.System{
				Name: s.launcher.name,
				Turn: func(ctx context.Context, round int) (measure.Turn, error) {
					return b.profiled(ctx, round, map[string]*server{l.name: s}, func() (measure.Turn, error) {
						return b.loadOnce(ctx, s, l, b.duration)
					})
				},
			})
		}
		compared := []measure.Figure{{Name: perSecond, HigherIsBetter: true}, {Name: perRequest}}
		if err := rounds.RunAndCompare(ctx, b.Bench, b.rounds, report, compared...); err != nil {
			return err
		}
		for _, s := range rounds.Systems[len(b.ourLaunchers()):] {
			target := l.etcd
			switch s.Name {
			case nameBare:
				target = l.bare
			case nameMemoryOnly:
				target = measure.AtLeast(0.95)
			}
			cpu := "× " + measure.Number(measure.Median(rounds.Ratios(nameRegistry, s.Name, perRequest)))
			compare(report, &rounds, s.Name, perSecond, target, cpu)
		}
		report.Details = append(report.Details, rounds.Medians())
		return nil
	}}
}

// compare reports a figure of the registry divided by that of another system.
func compare(report *measure.Report, rounds *measure.Rounds, against, figure string, target measure.Target, cpu string) {
	ratios := rounds.Ratios(nameRegistry, against, figure)
	report.Figures.Add(slices.Concat([]string{rounds.Work, against, figure}, target.Judge(ratios), []string{cpu})...)
}

// startRivals starts the registry first. The bare server comes last, since it needs the registry's answers.
func (b *bench) startRivals(ctx context.Context, l load) ([]*server, error) {
	launchers := append(b.ourLaunchers(), b.etcdLaunchers()...)
	if l.writes {
		launchers = append(launchers, b.memoryOnlyLauncher())
	} else {
		launchers = launchers[:len(b.ourLaunchers())+1]
	}
	var servers []*server
	for _, one := range launchers {
		s, err := b.start(ctx, one)
		if err != nil {
			return servers, err
		}
		servers = append(servers, s)
	}
	if l.durable {
		return servers, nil
	}
	bare, err := b.bareLauncher(ctx, servers[0], l)
	if err != nil {
		return servers, err
	}
	s, err := b.start(ctx, bare)
	if err != nil {
		return servers, err
	}
	return append(servers, s), nil
}

// loadOnce is the turn of one server: fill it, load it, look at what it answers.
func (b *bench) loadOnce(ctx context.Context, s *server, l load, d time.Duration) (measure.Turn, error) {
	if err := fill(ctx, []*server{s}, directorySize, l.in.put); err != nil {
		return nil, err
	}
	result, turn, err := s.underLoad(func() (wrkResult, error) { return b.wrkAndBeats(ctx, s, l, d) })
	if err != nil {
		return nil, err
	}
	return turn, verify(ctx, s, l, result)
}

// underLoad returns the figures of a server while wrk runs.
func (s *server) underLoad(wrk func() (wrkResult, error)) (result wrkResult, turn measure.Turn, err error) {
	cpu, err := measure.During(func() (err error) { result, err = wrk(); return err }, s.CPU)
	if err != nil {
		return result, nil, err
	}
	return result, measure.Turn{
		perSecond: result.rate(), "p50 ms": 1000 * result.p50.Seconds(), "p99 ms": 1000 * result.p99.Seconds(),
		perRequest: 1e6 * cpu[0] / float64(result.requests),
	}, nil
}

// wrkAndBeats runs wrk, and beside it the heartbeats of a load that has some.
func (b *bench) wrkAndBeats(ctx context.Context, s *server, l load, d time.Duration) (result wrkResult, err error) {
	var group errgroup.Group
	beats, stop := context.WithCancel(ctx)
	if l.busy {
		conns, err := dialAll(ctx, []*server{s}, writers)
		if err != nil {
			stop()
			return result, err
		}
		defer func() { _ = conns.Close() }() // All answers are here.
		group.Go(func() error {
			_, err := conns.pace(beats, busyRate, l.in.put)
			if errors.Is(err, measure.ErrDisturbed) {
				return nil // A loaded server may be slow to answer.
			}
			return err
		})
	}
	result, err = b.runWrk(ctx, s, wrkLoad{requests: l.requests(), connections: l.connections, threads: 2}, d)
	stop()
	return result, errors.Join(err, group.Wait())
}

// verify makes sure that wrk was answered with what it asked for: it counts bytes, and one answer is read in full.
func verify(ctx context.Context, s *server, l load, result wrkResult) error {
	body, err := s.send(ctx, l.sample())
	if err != nil {
		return err
	}
	// Indexes and ttls may be some digits shorter; heads are not counted, so this is lenient.
	if size := result.bytes / result.requests; size < int64(len(body))*9/10 {
		return fmt.Errorf("answers had %d bytes, one has %d", size, len(body))
	}
	a, err := parseAnswer(body)
	if err != nil {
		return err
	}
	return l.check(a)
}
