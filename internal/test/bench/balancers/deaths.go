package balancers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
)

const (
	// deathHosts is so many that the deaths of the row are no mass loss, which lbsync would hold.
	deathHosts = 100
	// deathTTL is the lease of each, deathBeat how often it is renewed.
	deathTTL  = 2 * time.Second
	deathBeat = 500 * time.Millisecond
	// deathPause is the time before each death; before the first, all hosts get their short lease.
	deathPause = time.Second

	deathBoundHAProxy = 3000
	deathBoundNginx   = 3500
)

// runDeaths is the row of hosts that die without a word: how long they stay in a balancer's pool, from the end of their
// last heartbeat.
func (b *bench) runDeaths(ctx context.Context, report *measure.Report) error {
	r, err := b.newRig(ctx, setting{name: "deaths", hosts: deathHosts, ttl: firstTTL})
	if err != nil {
		return err
	}
	defer r.stop()
	beats, stop := context.WithCancel(ctx)
	defer stop()
	var group errgroup.Group
	dead := &deadHosts{addrs: map[string]bool{}}
	group.Go(func() error { return r.registry.heartbeat(beats, r.addrs, deathTTL, deathBeat, dead.has) })
	results := newResults(r.ours)
	for i := 0; i < b.deaths && err == nil; i++ {
		err = r.kill(ctx, r.hosts[i], dead, results)
	}
	stop()
	if err := errors.Join(err, group.Wait()); err != nil {
		return err
	}
	work := fmt.Sprintf("a host dies, TTL %s", deathTTL)
	for i, bound := range []float64{deathBoundHAProxy, deathBoundNginx} {
		out, target := results[i].leaves, measure.AtMost(bound)
		addFigure(report, work, results[i].name, fmt.Sprintf("out of the pool, p50 of %d, ms", len(out)), target, measure.Percentile(out, 50))
		addFigure(report, work, results[i].name, "the longest, ms", target, measure.Percentile(out, 100))
		trackDelay(report, results[i].name, "out of the pool", out)
	}
	return nil
}

// deadHosts are safe for concurrent use.
type deadHosts struct {
	mu    sync.Mutex // guards addrs
	addrs map[string]bool
}

func (d *deadHosts) has(addr string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.addrs[addr]
}

func (d *deadHosts) add(addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.addrs[addr] = true
}

// kill ends a host right after a heartbeat, which is the worst moment, and waits until both balancers are without it.
func (r *rig) kill(ctx context.Context, h *host, dead *deadHosts, results []result) error {
	if err := measure.Pause(ctx, deathPause); err != nil {
		return err
	}
	dead.add(h.addr)
	if err := r.registry.put(ctx, h.addr, deathTTL); err != nil {
		return err
	}
	h.close()
	died := time.Now()
	return r.await(ctx, 10*time.Millisecond, func(i int, pool map[string]bool) error {
		if pool[h.addr] {
			return errors.New("the dead host is still in")
		}
		results[i].leaves = append(results[i].leaves, time.Since(died))
		return nil
	})
}
