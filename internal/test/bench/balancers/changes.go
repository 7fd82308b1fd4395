package balancers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
)

const (
	// changePeriod is the time between two changes.
	changePeriod = 200 * time.Millisecond
	// postFailures bounds the percentage of POSTs on kept connections that nginx's reloads lose on the loopback, and
	// distantPostFailures that with a round trip.
	postFailures, distantPostFailures = 0.5, 3
	// planSeed makes all kinds of clients see the same changes.
	planSeed = 1
)

// A result is what one balancer did during the changes.
type result struct {
	balancer

	outcome  outcome
	reloaded float64
	joins    []time.Duration // from a PUT to the host's first request
	leaves   []time.Duration // from a DELETE to the host's last request
}

// changeCells are the reloads, and p50 and p99 of the joins and of the leaves.
func (r result) changeCells() []string {
	return []string{
		measure.Number(r.reloaded),
		measure.Number(measure.Percentile(r.joins, 50)), measure.Number(measure.Percentile(r.joins, 99)),
		measure.Number(measure.Percentile(r.leaves, 50)), measure.Number(measure.Percentile(r.leaves, 99)),
	}
}

func newResults(all []balancer) []result {
	results := make([]result, len(all))
	for i, one := range all {
		results[i].balancer = one
	}
	return results
}

// runChanges is the row of changes under load: for each kind of client, hosts come and go while four balancers are asked.
func (b *bench) runChanges(ctx context.Context, report *measure.Report) error {
	r, err := b.newRig(ctx, setting{name: "changes", hosts: changeHosts})
	if err != nil {
		return err
	}
	defer r.stop()
	h, n, err := r.startBalancers(ctx, b, "confd", false)
	if err != nil {
		return err
	}
	confds := []confd{
		{r.registry, h.render, h.conf.Config, h.conf.Check, h.conf.Reload},
		{r.registry, n.render, n.conf.Config, n.conf.Check, n.conf.Reload},
	}
	all := append(slices.Clone(r.ours), balancer{nameConfdHAProxy, h.conf.Bind, h.reloads, nil}, balancer{nameConfdNginx, n.addr, n.reloads, nil})
	details := measure.Table{
		Title: "Changes under load, by clients and balancer",
		Head: []string{
			"clients", "balancer", "requests", "failed", "sent again", "why", "reloads",
			"join p50, ms", "p99", "leave p50, ms", "p99",
		},
	}
	for _, k := range kinds()[:b.kinds] {
		b.Say("changes: %s", k.name)
		results, err := r.changesFor(ctx, b, k, all, confds)
		if err != nil {
			return err
		}
		for _, one := range results {
			details.Add(slices.Concat([]string{
				k.name, one.name, strconv.Itoa(one.outcome.requests), strconv.Itoa(one.outcome.failures()),
				strconv.Itoa(one.outcome.retried), reasons(one.outcome.failed),
			}, one.changeCells())...)
			reportChanges(report, b.changes, k, one)
		}
	}
	report.Details = append(report.Details, details)
	return nil
}

// reportChanges reports the figures with a target: those of the balancers that lbsync keeps.
func reportChanges(report *measure.Report, changes int, k kind, r result) {
	work := fmt.Sprintf("%d changes, 5/s: %s", changes, k.name)
	failed := float64(r.outcome.failures())
	switch {
	case r.name == nameHAProxy:
		requireNone(report, work, r.name, "failed requests", failed)
		requireNone(report, work, r.name, "reloads", r.reloaded)
	case r.name == nameNginx && k.body != "":
		reportLostPosts(report, work, r, postFailures)
	case r.name == nameNginx:
		requireNone(report, work, r.name, "failed requests", failed)
	}
}

// reportLostPosts reports the POSTs that nginx loses in its reloads. Some are unavoidable, so the bound is a goal.
func reportLostPosts(report *measure.Report, work string, r result, bound float64) {
	percent := 100 * float64(r.outcome.failures()) / float64(r.outcome.requests)
	addFigure(report, work, r.name, "failed requests, %", measure.AtMost(bound), percent)
	report.Track(r.name+": "+work+", failed %", percent, percentSlack)
}

// changesFor does all changes under the load of one kind of client. All hosts are in at the beginning.
func (r *rig) changesFor(ctx context.Context, b *bench, k kind, all []balancer, confds []confd) ([]result, error) {
	for _, h := range r.hosts {
		if err := r.apply(ctx, h, true); err != nil {
			return nil, err
		}
	}
	polls, stop := context.WithCancel(ctx)
	defer stop()
	var group errgroup.Group
	for _, c := range confds {
		group.Go(func() error { return c.run(polls) })
	}
	err := r.converge(ctx)
	if err == nil {
		err = measure.Pause(ctx, b.calm) // For confd's way.
	}
	var results []result
	if err == nil {
		results, err = r.underLoad(ctx, b, k, all, func(results []result) error { return r.doChanges(ctx, b.changes, results) })
	}
	stop()
	return results, errors.Join(err, group.Wait())
}

// underLoad does some work while clients ask all balancers, and returns what each of these did.
func (r *rig) underLoad(ctx context.Context, b *bench, k kind, all []balancer, work func([]result) error) ([]result, error) {
	results := newResults(all)
	load, stop := context.WithCancel(ctx)
	defer stop()
	var clients sync.WaitGroup
	for i, one := range all {
		before, err := one.reloads(ctx)
		if err != nil {
			return nil, err
		}
		results[i].reloaded = -before
		clients.Go(func() { results[i].outcome = k.run(load, one) })
	}
	err := measure.Pause(ctx, b.warmUp)
	if err == nil {
		err = work(results)
	}
	if err == nil {
		err = measure.Pause(ctx, b.warmUp)
	}
	stop()
	clients.Wait()
	for i := range results {
		after, reloadsErr := results[i].reloads(ctx)
		err = errors.Join(err, reloadsErr)
		results[i].reloaded += after
	}
	return results, err
}

// A lastChange is when a host has changed last, and how.
type lastChange struct {
	at time.Time
	in bool
}

// doChanges takes hosts out and in, and notes at the next change of each, or some time after the last one, what came of it.
func (r *rig) doChanges(ctx context.Context, n int, results []result) error {
	last := map[int]lastChange{}
	start := time.Now()
	for i, c := range planChanges(n, planSeed) {
		if err := measure.Pause(ctx, time.Until(start.Add(time.Duration(i)*changePeriod))); err != nil {
			return err
		}
		visits := r.witness.turn(r.hosts[c.host].addr)
		if then, changed := last[c.host]; changed {
			note(results, then, visits)
		}
		last[c.host] = lastChange{time.Now(), c.in}
		if err := r.apply(ctx, r.hosts[c.host], c.in); err != nil {
			return err
		}
	}
	if err := measure.Pause(ctx, reuseAfter); err != nil {
		return err
	}
	for i, then := range last {
		note(results, then, r.witness.turn(r.hosts[i].addr))
	}
	return nil
}

// apply changes the registry. A host is up before it registers, and long enough after it has gone.
func (r *rig) apply(ctx context.Context, h *host, in bool) error {
	if !in {
		h.leave(ctx)
		return r.registry.remove(ctx, h.addr)
	}
	if err := h.enter(ctx); err != nil {
		return err
	}
	return r.registry.put(ctx, h.addr, 0)
}

// note adds the time from a change to its effect, by balancer. A host without a request has left at once, or has not been
// seen to join before it left again, which counts for nothing.
func note(results []result, change lastChange, visits map[string]visit) {
	for i := range results {
		r := &results[i]
		v, seen := visits[r.name]
		switch {
		case change.in && seen:
			r.joins = append(r.joins, v.first.Sub(change.at))
		case !change.in && seen:
			r.leaves = append(r.leaves, max(v.last.Sub(change.at), 0))
		case !change.in:
			r.leaves = append(r.leaves, 0)
		}
	}
}

// reasons lists why requests failed.
func reasons(failed map[string]int) string {
	var all []string
	for _, why := range slices.Sorted(maps.Keys(failed)) {
		all = append(all, fmt.Sprintf("%d × %s", failed[why], why))
	}
	return strings.Join(all, ", ")
}

const (
	// changeHosts is the size of the set of hosts that come and go, and leastUp how many are always in.
	changeHosts, leastUp = 10, 5
	// restSteps is for how many changes a host stays as it is: 1.6 s, so that nearly every change can be seen in traffic.
	restSteps = 8
)

// A change takes a host out, or back in.
type change struct {
	host int
	in   bool
}

// planChanges makes the same n changes for the same seed. All hosts are in at the beginning.
func planChanges(n int, seed uint64) []change {
	random := rand.New(rand.NewPCG(seed, 0))
	in := slices.Repeat([]bool{true}, changeHosts)
	last := slices.Repeat([]int{-restSteps}, changeHosts)
	up := changeHosts
	plan := make([]change, 0, n)
	for step := range n {
		var rested []int
		for i := range in {
			if step-last[i] >= restSteps && (up > leastUp || !in[i]) {
				rested = append(rested, i)
			}
		}
		if len(rested) == 0 {
			rested = []int{oldest(last, in, up)}
		}
		i := rested[random.IntN(len(rested))]
		in[i], last[i] = !in[i], step
		up += map[bool]int{true: 1, false: -1}[in[i]]
		plan = append(plan, change{i, in[i]})
	}
	return plan
}

// oldest is the host that may change and has not for the longest time.
func oldest(last []int, in []bool, up int) int {
	found := -1
	for i := range last {
		if (up > leastUp || !in[i]) && (found < 0 || last[i] < last[found]) {
			found = i
		}
	}
	return found
}
