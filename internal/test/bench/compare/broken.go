package compare

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"time"

	"rollcall/internal/test/bench/measure"
	"rollcall/internal/test/testsite"
)

const (
	// Each side gets dayVisits requests in the dayLength after a fault.
	dayVisits, dayLength = 180, 9 * time.Second
	// restLength is the least time that the hosts are well before a fault.
	restLength = 9 * time.Second
)

// A badDay is a fault of the shared hosts.
type badDay struct {
	name string
	fault
	inSum bool
	// hasBadPath sends four of seven GETs to badPath.
	hasBadPath bool
}

var badDays = []badDay{
	{name: "two answer 503, and so do their checks", fault: fault{hosts: 2, page: 503, check: 503}, inSum: true},
	{name: "two answer 500, and so do their checks", fault: fault{hosts: 2, page: 500, check: 500}, inSum: true},
	{name: "two close connections without an answer", fault: fault{hosts: 2, page: closes, check: closes}, inSum: true},
	{name: "two hang", fault: fault{hosts: 2, page: hangs, check: hangs}, inSum: true},
	{name: "one answers 503, but its check passes", fault: fault{hosts: 1, page: 503}, inSum: true},
	{name: "two refuse connections", fault: fault{hosts: 2, refuses: true}},
	{name: "none broken: one URL gives 500 everywhere", hasBadPath: true},
	{name: "none broken: pages and checks take 1.5 s", fault: fault{hosts: sharedHosts, delay: 1500 * time.Millisecond}},
	{name: "none broken: all pause once for 1.5 s", fault: fault{hosts: sharedHosts, pause: 1500 * time.Millisecond}},
	{name: "none broken: all checks fail", fault: fault{hosts: sharedHosts, check: 500}},
}

// visits returns the requests of a day, a third of them POSTs. They are shuffled, because a fixed order would fall in step with round robin.
func (d badDay) visits() (all []visit) {
	for _, id := range rand.Perm(dayVisits) {
		v := visit{id, http.MethodGet, "/"}
		if id%3 == 0 {
			v.method = http.MethodPost
		} else if d.hasBadPath && id%7 < 4 {
			v.path = badPath
		}
		all = append(all, v)
	}
	return all
}

// A brokenBench counts what visitors lose between a host's fault and its removal. All sides balance the same hosts at the same time.
type brokenBench struct {
	*measure.Bench
	days, systems *regexp.Regexp
	rounds        int

	hosts hostPool
	sides []*side
}

func (b *brokenBench) run(ctx context.Context, report *measure.Report) error {
	days := slices.DeleteFunc(slices.Clone(badDays), func(d badDay) bool { return !b.days.MatchString(d.name) })
	kinds := slices.DeleteFunc(slices.Clone(sideKinds), func(k sideKind) bool { return !b.systems.MatchString(k.name) })
	if len(days) == 0 || len(kinds) == 0 || b.rounds < 1 {
		return nil
	}
	cluster, err := testsite.Start(ctx, testsite.Options{Program: b.Registry, Dir: b.Dir})
	if err != nil {
		return err
	}
	defer cluster.Close()
	defer b.stop()
	if err := b.startHosts(ctx, cluster); err != nil {
		return err
	}
	if err := b.startSides(ctx, cluster, kinds); err != nil {
		return err
	}
	for _, d := range slices.Repeat(days, b.rounds) {
		if err := b.runDay(ctx, d); err != nil {
			return fmt.Errorf("%s: %w", d.name, err)
		}
	}
	report.Details = append(report.Details, brokenTable(b.sides, days, b.rounds))
	return nil
}

func (b *brokenBench) startHosts(ctx context.Context, cluster *testsite.Site) error {
	_, err := b.hosts.set(ctx, fault{})
	for i := 0; i < sharedHosts && err == nil; i++ {
		var h *testsite.Host
		if h, err = cluster.JoinHost(ctx, testsite.HostOptions{Name: fmt.Sprint("fe", i), Address: sharedAddr(i), Check: healthPath}); err == nil {
			err = h.Agent.Start()
		}
	}
	return err
}

func (b *brokenBench) startSides(ctx context.Context, cluster *testsite.Site, kinds []sideKind) error {
	for i, k := range kinds {
		s := &side{site: site{net: fmt.Sprint("127.", 20+i)}, name: k.name, results: map[string][]result{}}
		b.sides = append(b.sides, s)
		if err := s.writeConfigs(b.Dir); err != nil {
			return err
		}
		if err := k.start(ctx, s, cluster); err != nil {
			return fmt.Errorf("%s: %w", k.name, err)
		}
	}
	return nil
}

func (b *brokenBench) stop() {
	for _, s := range b.sides {
		s.stop()
	}
	b.hosts.stop()
	b.sides = nil
}

// rest leaves the hosts well until all sides use them all, and for a random time more, so that a fault falls anywhere between two checks.
func (b *brokenBench) rest(ctx context.Context) error {
	_, err := b.hosts.set(ctx, fault{})
	if err := errors.Join(err, measure.Pause(ctx, restLength)); err != nil {
		return err
	}
	for _, s := range b.sides {
		err := measure.Until(ctx, 5*time.Millisecond, patience, s.name+": a visitor at each host", func() error {
			if err := s.ask(ctx, visit{method: http.MethodGet, path: "/"}); err != nil || b.hosts.reachedBy(s) {
				return err
			}
			return errNotServed
		})
		if err != nil {
			return err
		}
	}
	return measure.Pause(ctx, rand.N(checkPeriod))
}

// runDay adds a result to each side.
func (b *brokenBench) runDay(ctx context.Context, d badDay) error {
	began := time.Now()
	if err := b.rest(ctx); err != nil {
		return err
	}
	rested := time.Since(began)
	before, err := b.hosts.set(ctx, d.fault)
	if err != nil {
		return err
	}
	losses := b.send(ctx, d.visits())
	during, err := b.hosts.set(ctx, fault{})
	for i, s := range b.sides {
		checkRate := float64(before[s.checker].checks) / sharedHosts / rested.Seconds()
		s.results[d.name] = append(s.results[d.name], result{losses[i], during[s.net], checkRate})
		b.Say("%s: %s: %s", s.name, d.name, losses[i])
	}
	return errors.Join(err, ctx.Err())
}

// send gives all sides the same visits at the same time.
func (b *brokenBench) send(ctx context.Context, visits []visit) []loss {
	losses := make([]loss, len(b.sides))
	var group sync.WaitGroup
	for i, s := range b.sides {
		group.Go(func() { losses[i] = s.send(ctx, visits) })
	}
	group.Wait()
	return losses
}
