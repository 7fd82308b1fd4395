package balancers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"rollcall/internal/test/bench/measure"
)

const (
	// maxLarge is how many active servers HAProxy's round robin takes.
	maxLarge = 4095

	largeBoundHAProxy = 100
	largeBoundNginx   = 500
)

// runLarge is the row of a large pool: how long one more host takes, from the PUT to the balancer's own word.
func (b *bench) runLarge(ctx context.Context, report *measure.Report) error {
	r, err := b.newRig(ctx, setting{name: "large", hosts: b.large, crowd: true})
	if err != nil {
		return err
	}
	defer r.stop()
	seen, own := newResults(r.ours), newResults(r.ours)
	for i, addr := range addresses(1, b.large+2*b.steps, r.port)[b.large:] {
		if err := measure.Pause(ctx, b.calm); err != nil {
			return err
		}
		if i < b.steps {
			err = r.addSeen(ctx, addr, seen)
		} else {
			err = r.addAlone(ctx, addr, own)
		}
		if err != nil {
			return err
		}
	}
	work := fmt.Sprintf("one host more than %d", b.large)
	for i, bound := range []float64{largeBoundHAProxy, largeBoundNginx} {
		of, joins, times, target := seen[i].name, seen[i].joins, own[i].joins, measure.AtMost(bound)
		addFigure(report, work, of, fmt.Sprintf("in the pool, p50 of %d, ms", len(joins)), target, measure.Percentile(joins, 50))
		addFigure(report, work, of, "p99, ms", target, measure.Percentile(joins, 99))
		addFigure(report, work, of, "lbsync's own time, p50, ms", target, measure.Percentile(times, 50))
		addFigure(report, work, of, "lbsync's own time, p99, ms", target, measure.Percentile(times, 99))
		trackDelay(report, of, "in the pool", joins)
	}
	return nil
}

// addSeen registers a host and notes when each balancer shows it. Who looks takes much of the balancers' time.
func (r *rig) addSeen(ctx context.Context, addr string, results []result) error {
	known, err := r.nginx.generation(ctx)
	if err != nil {
		return err
	}
	at := time.Now()
	if err := r.registry.put(ctx, addr, 0); err != nil {
		return err
	}
	serves := []func() (bool, error){
		func() (bool, error) { return r.haproxy.serves(ctx, service, addr) },
		func() (bool, error) { return r.nginx.serves(ctx, addr, known) },
	}
	return r.untilBoth(ctx, 5*time.Millisecond, "one more host in ", func(i int) error {
		if ok, err := serves[i](); !ok {
			return errors.Join(errors.New("it is not there"), err)
		}
		results[i].joins = append(results[i].joins, time.Since(at))
		return nil
	})
}

// addAlone registers a host that nobody looks for, and notes how long it took by lbsync's own account: from its event to the
// balancer's word.
func (r *rig) addAlone(ctx context.Context, addr string, results []result) error {
	before, err := r.ownTimes(ctx)
	if err != nil {
		return err
	}
	if err := r.registry.put(ctx, addr, 0); err != nil {
		return err
	}
	return r.untilBoth(ctx, 50*time.Millisecond, "lbsync's account of ", func(i int) error {
		now, err := r.ownTimes(ctx)
		if err != nil {
			return err
		}
		if now[i].count <= before[i].count {
			return errors.New("it has counted nothing")
		}
		took := (now[i].seconds - before[i].seconds) * float64(time.Second)
		results[i].joins = append(results[i].joins, time.Duration(took))
		return nil
	})
}

// An ownTime is lbsync's own account of one kind of balancer: how many changes it was seen to serve, and how long they took
// in all.
type ownTime struct{ count, seconds float64 }

// ownTimes asks lbsync for its own accounts, of HAProxy and of nginx.
func (r *rig) ownTimes(ctx context.Context) (own [2]ownTime, err error) {
	text, err := measure.Get(ctx, http.DefaultClient, "http://"+r.listen+"/metrics")
	if err != nil {
		return own, err
	}
	for i, kind := range []string{"haproxy", "nginx"} {
		var errs [2]error
		own[i].count, errs[0] = measure.Metric(text, `rollcall_lbsync_change_seconds_count{kind="`+kind+`"`)
		own[i].seconds, errs[1] = measure.Metric(text, `rollcall_lbsync_change_seconds_sum{kind="`+kind+`"`)
		if err := errors.Join(errs[:]...); err != nil {
			return own, err
		}
	}
	return own, nil
}
