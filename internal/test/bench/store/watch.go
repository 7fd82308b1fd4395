package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
)

const (
	// changesPerTurn is how often the watched key changes while a server has its turn.
	changesPerTurn = 3
	// watchSettle lets a server finish what accepting the watchers has begun, before its memory is read.
	watchSettle = 2 * time.Second
	watchedPath = "/v2/keys/watched"
)

// runWatch is the row of the idle watchers: each server in turn is started anew, gets its watchers, and is changed.
func (b *bench) runWatch(ctx context.Context, report *measure.Report) error {
	rounds := measure.Rounds{
		Row: "watch", Work: fmt.Sprintf("%d idle watchers, one change to all", b.watchers),
		Columns: []string{"first ms", "median ms", "last ms", "idle KiB/watcher", "KiB/watcher after changes"},
	}
	for _, l := range append(b.ourLaunchers(), b.etcdLaunchers()...) {
		rounds.Systems = append(rounds.Systems, measure.System{
			Name: l.name, Turn: func(ctx context.Context, _ int) (measure.Turn, error) { return b.watchOnce(ctx, l) },
		})
	}
	compared := []measure.Figure{{Name: "last ms"}, {Name: "idle KiB/watcher"}, {Name: "KiB/watcher after changes"}}
	if err := rounds.RunAndCompare(ctx, b.Bench, b.rounds, report, compared...); err != nil {
		return err
	}
	for _, s := range rounds.Systems[len(b.ourLaunchers()):] {
		for _, figure := range rounds.Columns {
			compare(report, &rounds, s.Name, figure, measure.AtMost(1), "")
		}
	}
	report.Details = append(report.Details, rounds.Medians())
	return nil
}

// watchOnce is the turn of one server.
func (b *bench) watchOnce(ctx context.Context, l launcher) (measure.Turn, error) {
	s, err := b.start(ctx, l)
	if err != nil {
		return nil, err
	}
	defer s.stop()
	if _, err := s.send(ctx, putRequest(watchedPath, "value=0")); err != nil {
		return nil, err
	}
	empty, err := settledMemory(ctx, s)
	if err != nil {
		return nil, err
	}
	conns, err := dialAll(ctx, []*server{s}, b.watchers)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conns.Close() }() // All answers are here.
	if err := conns.poll(ctx, s); err != nil {
		return nil, err
	}
	idle, err := settledMemory(ctx, s)
	if err != nil {
		return nil, err
	}
	var first, middle, last []float64
	for i := range changesPerTurn {
		took, err := conns.change(ctx, s, strconv.Itoa(i+1))
		if err != nil {
			return nil, err
		}
		first = append(first, measure.Percentile(took, 0))
		middle = append(middle, measure.Percentile(took, 50))
		last = append(last, measure.Percentile(took, 100))
		if err := conns.poll(ctx, s); err != nil {
			return nil, err
		}
	}
	used, err := settledMemory(ctx, s)
	kib := 1024 * float64(b.watchers)
	return measure.Turn{
		"first ms": measure.Median(first), "median ms": measure.Median(middle), "last ms": measure.Median(last),
		"idle KiB/watcher": (idle - empty) / kib, "KiB/watcher after changes": (used - empty) / kib,
	}, err
}

// settledMemory is the resident set after a pause.
func settledMemory(ctx context.Context, s *server) (float64, error) {
	if err := measure.Pause(ctx, watchSettle); err != nil {
		return 0, err
	}
	resident, _, err := s.Memory()
	return resident, err
}

// poll sends a long poll on each connection and waits until the server has registered all of them.
func (all wires) poll(ctx context.Context, s *server) error {
	for _, w := range all {
		if err := w.write(getRequest(watchedPath + "?wait=true")); err != nil {
			return err
		}
	}
	return measure.Until(ctx, 10*time.Millisecond, requestTimeout, "register all watchers", func() error {
		body, err := s.send(ctx, getRequest("/v2/stats/store"))
		if err != nil {
			return err
		}
		var stats struct {
			Watchers int `json:"watchers"`
		}
		if err := json.Unmarshal(body, &stats); err != nil {
			return fmt.Errorf("parse /v2/stats/store: %w", err)
		}
		if stats.Watchers < len(all) {
			return fmt.Errorf("there are %d of %d", stats.Watchers, len(all))
		}
		return nil
	})
}

// change writes the value and returns how much later each watcher had its whole answer.
func (all wires) change(ctx context.Context, s *server, value string) ([]time.Duration, error) {
	answered := make([]time.Time, len(all))
	var readers errgroup.Group
	for i, w := range all {
		readers.Go(func() error {
			body, err := w.read()
			answered[i] = time.Now()
			if err != nil {
				return err
			}
			if a, err := parseAnswer(body); err != nil || a.Node.Value != value {
				return errors.Join(err, fmt.Errorf("a watcher was told %s", body))
			}
			return nil
		})
	}
	start := time.Now()
	if _, err := s.send(ctx, putRequest(watchedPath, "value="+value)); err != nil {
		return nil, errors.Join(err, all.Close(), readers.Wait())
	}
	if err := readers.Wait(); err != nil {
		return nil, err
	}
	took := make([]time.Duration, len(answered))
	for i, at := range answered {
		took[i] = at.Sub(start)
	}
	return took, nil
}
