package balancers

import (
	"context"
	"errors"
	"fmt"
	"time"

	"rollcall/internal/test/bench/measure"
)

const (
	// joinHosts are always in, so that a new one gets a good share of the requests.
	joinHosts = 3

	joinBoundHAProxy = 50
	joinBoundNginx   = 1000
	// streamBoundNginx is higher, because reloads are batched in churn.
	streamBoundNginx = 2000
)

// runJoins is the row of new hosts: how long until they get their first request, after calm and within a stream of
// changes.
func (b *bench) runJoins(ctx context.Context, report *measure.Report) error {
	r, err := b.newRig(ctx, setting{name: "joins", hosts: joinHosts, crowd: true})
	if err != nil {
		return err
	}
	defer r.stop()
	for _, part := range []struct {
		work       string
		do         func(context.Context, *bench, []string, []result) error
		join       []string
		boundNginx float64
	}{
		{"a host joins after calm", r.joinOneByOne, addresses(2, b.joins, r.port), joinBoundNginx},
		{"a host joins in a stream of 5 changes/s", r.joinInStream, addresses(3, b.joins, r.port), streamBoundNginx},
	} {
		b.Say("joins: %s", part.work)
		results, err := r.underLoad(ctx, b, kinds()[0], r.ours, func(results []result) error {
			return part.do(ctx, b, part.join, results)
		})
		if err != nil {
			return err
		}
		for i, bound := range []float64{joinBoundHAProxy, part.boundNginx} {
			one, target := results[i], measure.AtMost(bound)
			addFigure(report, part.work, one.name, fmt.Sprintf("p50 of %d, ms", len(one.joins)), target, measure.Percentile(one.joins, 50))
			addFigure(report, part.work, one.name, "p99, ms", target, measure.Percentile(one.joins, 99))
			trackDelay(report, one.name, part.work, one.joins)
			requireNone(report, part.work, one.name, "failed requests", float64(one.outcome.failures()))
		}
	}
	return nil
}

// joinOneByOne has each host join alone, and takes it out again.
func (r *rig) joinOneByOne(ctx context.Context, b *bench, hosts []string, results []result) error {
	for _, addr := range hosts {
		if err := measure.Pause(ctx, b.calm); err != nil {
			return err
		}
		at := time.Now()
		if err := r.registry.put(ctx, addr, 0); err != nil {
			return err
		}
		if err := r.awaitFirst(ctx, addr, at, results); err != nil {
			return err
		}
		if err := r.registry.remove(ctx, addr); err != nil {
			return err
		}
	}
	return nil
}

// awaitFirst waits for a host's first request from every balancer.
func (r *rig) awaitFirst(ctx context.Context, addr string, at time.Time, results []result) error {
	return r.untilBoth(ctx, time.Millisecond, "the first request from ", func(i int) error {
		first := r.witness.first(addr, results[i].name)
		if first.IsZero() {
			return errors.New("not found")
		}
		results[i].joins = append(results[i].joins, first.Sub(at))
		return nil
	})
}

// joinInStream has a host join and another one leave in turn.
func (r *rig) joinInStream(ctx context.Context, b *bench, hosts []string, results []result) error {
	joined := map[string]time.Time{}
	start := time.Now()
	for i := range len(hosts) + b.stay {
		due := start.Add(time.Duration(i) * 2 * changePeriod)
		if err := measure.Pause(ctx, time.Until(due)); err != nil {
			return err
		}
		if i < len(hosts) {
			joined[hosts[i]] = time.Now()
			if err := r.registry.put(ctx, hosts[i], 0); err != nil {
				return err
			}
		}
		if err := measure.Pause(ctx, time.Until(due.Add(changePeriod))); err != nil {
			return err
		}
		if leaves := i - b.stay; leaves >= 0 {
			if err := r.registry.remove(ctx, hosts[leaves]); err != nil {
				return err
			}
			if err := r.awaitFirst(ctx, hosts[leaves], joined[hosts[leaves]], results); err != nil {
				return err
			}
		}
	}
	return nil
}
