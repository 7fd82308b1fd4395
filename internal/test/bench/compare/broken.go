package compare

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/base/sleep"
	"rollcall/internal/test/bench/measure"
	"rollcall/internal/test/testsite"
)

const (
	// firstPort is the port of the first shared host in the peers' files.
	firstPort = 8081
	// A day is invalid if its requests fall behind by more than maxStall.
	maxStall = 1500 * ms
)

// A brokenBench counts what visitors lose on each of badDays. All sides balance the same hosts at the same time.
type brokenBench struct {
	*measure.Bench
	days, systems *regexp.Regexp
	rounds        int

	hosts   []*sharedHost // in the order of the current day
	seen    *hostLog
	sides   []*side
	stalled time.Duration // on the current day
	starved []string      // the keys of the days beyond maxStall
}

func (b *brokenBench) row(kinds []sideKind, days []badDay) func(context.Context, *measure.Report) error {
	return func(ctx context.Context, report *measure.Report) error { return b.run(ctx, report, kinds, days) }
}

func (b *brokenBench) run(ctx context.Context, report *measure.Report, kinds []sideKind, days []badDay) error {
	days = slices.DeleteFunc(slices.Clone(days), func(d badDay) bool { return !b.days.MatchString(d.key) && !b.days.MatchString(d.name) })
	kinds = slices.DeleteFunc(slices.Clone(kinds), func(k sideKind) bool { return !b.systems.MatchString(k.name) })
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
	b.seen.reset() // The checks during the start do not count.
	began := time.Now()
	for _, d := range slices.Repeat(days, b.rounds) {
		if err := b.runDay(ctx, d); err != nil {
			return fmt.Errorf("%s: %w", d.name, err)
		}
	}
	report.Details = append(report.Details, b.table(days, time.Since(began)))
	if misses := b.misses(days); len(misses) > 0 {
		return errors.New(strings.Join(misses, "; "))
	}
	return nil
}

func (b *brokenBench) startHosts(ctx context.Context, cluster *testsite.Site) error {
	b.seen = newHostLog()
	for _, i := range allHosts {
		h := &sharedHost{port: firstPort + i, seen: b.seen, freeAt: map[string]time.Time{}}
		b.hosts = append(b.hosts, h)
		joined, err := cluster.JoinHost(ctx, testsite.HostOptions{Name: fmt.Sprint("fe", i), Address: h.addr(), Check: healthPath})
		if err != nil {
			return err
		}
		h.agent = joined.Agent
		if err := errors.Join(h.set(ctx, fault{}), h.agent.Start()); err != nil {
			return err
		}
	}
	return nil
}

func (b *brokenBench) startSides(ctx context.Context, cluster *testsite.Site, kinds []sideKind) error {
	for i, k := range kinds {
		s := &side{net: fmt.Sprint("127.", 20+i), name: k.name, lost: map[string][]float64{}}
		s.transport = &http.Transport{MaxIdleConnsPerHost: 1000, IdleConnTimeout: 5 * time.Second, DisableCompression: true}
		b.sides = append(b.sides, s)
		if err := s.writeConfigs(b.Dir); err != nil {
			return err
		}
		if err := k.start(ctx, s, cluster); err != nil {
			return fmt.Errorf("%s: %w", k.name, err)
		}
		err := measure.Until(ctx, 100*ms, patience, k.name+": the first answer", func() error {
			_, err := s.ask(ctx, visit{method: http.MethodGet, path: "/"})
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *brokenBench) stop() {
	for _, s := range b.sides {
		s.stop()
	}
	for _, h := range b.hosts {
		h.stop()
	}
	b.sides = nil
	b.hosts = nil
}

// side returns nil if the side is not selected.
func (b *brokenBench) side(name string) *side {
	for _, s := range b.sides {
		if s.name == name {
			return s
		}
	}
	return nil
}

// settle sends requests until the agents have forgotten the failed checks, and each side uses all hosts. The time is random, so that the
// next fault falls anywhere between two checks.
func (b *brokenBench) settle(ctx context.Context) error {
	isBehind := func(s *side) bool { return s != nil && !b.seen.of(s.net).usesAllHosts() }
	b.send(ctx, traffic{seconds: 5 + rand.Float64(), rate: 30})
	for i := 0; i < 20 && slices.ContainsFunc(b.sides, isBehind); i++ {
		b.send(ctx, traffic{seconds: 0.5, rate: 60})
	}
	if ctx.Err() == nil && isBehind(b.side(judgedSide)) {
		return errors.New("a host gets too few requests from Rollcall 15 s after the previous day")
	}
	return ctx.Err()
}

// runDay adds a loss to each side, and leaves the hosts healthy.
func (b *brokenBench) runDay(ctx context.Context, d badDay) (err error) {
	if err := b.settle(ctx); err != nil {
		return err
	}
	b.hosts = []*sharedHost{b.hosts[2], b.hosts[3], b.hosts[1], b.hosts[0]} // They take turns: one that leaves too often is held back.
	b.stalled = 0
	var lost []atomic.Int32
	for _, p := range d.phases {
		lost, err = b.runPhase(ctx, p)
		if err != nil {
			return err
		}
	}
	var counts []int32
	for i, s := range b.sides {
		s.closeWebSockets()
		s.lost[d.key] = append(s.lost[d.key], float64(lost[i].Load()))
		counts = append(counts, lost[i].Load())
	}
	b.Say("%-8s lost %4d, stalled %.1f s", d.key, counts, b.stalled.Seconds())
	if b.stalled > maxStall {
		b.starved = append(b.starved, d.key)
	}
	return errors.Join(b.apply(ctx, change{hosts: allHosts}), b.setSticky(ctx, false))
}

func (b *brokenBench) runPhase(ctx context.Context, p phase) ([]atomic.Int32, error) {
	if err := b.setSticky(ctx, p.traffic.isSticky); err != nil {
		return nil, err
	}
	for _, s := range b.sides {
		if err := s.openWebSockets(ctx, p.traffic.webSockets); err != nil {
			return nil, err
		}
	}
	var err error
	var later errgroup.Group
	for _, c := range p.changes {
		if c.at == 0 {
			err = errors.Join(err, b.apply(ctx, c))
			continue
		}
		later.Go(func() error {
			sleep.For(ctx, c.at)
			return b.apply(ctx, c)
		})
	}
	lost := b.send(ctx, p.traffic)
	return lost, errors.Join(err, later.Wait(), ctx.Err())
}

func (b *brokenBench) apply(ctx context.Context, c change) (err error) {
	for _, i := range c.hosts {
		err = errors.Join(err, b.hosts[i].set(ctx, c.fault))
	}
	return err
}

// setSticky turns the sticky sessions of judgedSide on or off, and gives its crawler the cookie.
func (b *brokenBench) setSticky(ctx context.Context, isSticky bool) error {
	s := b.side(judgedSide)
	if s == nil || isSticky == (s.cookie != "") {
		return nil
	}
	name := "null"
	if isSticky {
		name = "session"
	}
	if err := s.joined.Configure("services: {web: {cookie: " + name + "}}"); err != nil {
		return err
	}
	s.joined.Lbsync.Reload()
	b.send(ctx, traffic{seconds: 7, rate: 10})
	header, err := s.ask(ctx, visit{method: http.MethodGet, path: "/"})
	s.cookie, _, _ = strings.Cut(header.Get("Set-Cookie"), ";")
	if err == nil && isSticky != (s.cookie != "") {
		return fmt.Errorf("HAProxy sets the cookie %q, but lbsync.yaml has %s", s.cookie, name)
	}
	return err
}
