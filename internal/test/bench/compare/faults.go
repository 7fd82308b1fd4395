package compare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
)

var faults = []day{
	{"200 hosts replaced", underLoad((*site).turnOver)},
	{"rolling deploy", underLoad((*site).deploy)},
	{"a machine dies", underLoad((*site).death)},
	{"all health checks fail for a minute", underLoad((*site).sickness)},
	{"the primary changes three times", (*site).switchovers},
	{"one node hangs", underLoad((*site).hangs)},
	{"two of three nodes die for two minutes", underLoad(func(s *site, ctx context.Context) (string, error) {
		return s.without(ctx, 2*time.Minute, s.nodes[:2]...)
	})},
	{"all nodes restart together", underLoad(func(s *site, ctx context.Context) (string, error) { return s.without(ctx, 0, s.nodes...) })},
	{"load balancer's sidecar down for a minute", underLoad(func(s *site, ctx context.Context) (string, error) {
		return s.without(ctx, time.Minute, s.beside)
	})},
	{"invalid address registered", underLoad((*site).nonsense)},
}

// underLoad has a day begin with a site in good order, and counts its failed requests.
func underLoad(run func(*site, context.Context) (string, error)) func(*site, context.Context) (string, error) {
	return func(s *site, ctx context.Context) (found string, err error) {
		if err := s.settle(ctx); err != nil {
			return "", err
		}
		failed, err := s.visited(ctx, func() (err error) {
			found, err = run(s, ctx)
			return err
		})
		return strings.TrimSuffix(failed+"; "+found, "; "), err
	}
}

// turnOver replaces hosts on half of the machines, each every four seconds at most.
func (s *site) turnOver(ctx context.Context) (string, error) {
	const machines, period = poolSize / 2, 4 * time.Second
	before, times := s.reloads(), make([]time.Duration, 200)
	var group errgroup.Group
	for machine := range machines {
		group.Go(func() (err error) {
			for i, began := machine, time.Now(); i < len(times) && err == nil; i += machines {
				if err = measure.Pause(ctx, time.Until(began.Add(time.Duration(i)*period/machines))); err == nil {
					times[i], err = s.replace(ctx, machine, patience)
				}
			}
			return err
		})
	}
	err := group.Wait()
	return fmt.Sprintf("%d reloads; served after %.0f ms", s.reloads()-before, measure.Percentile(times, 50)), err
}

func (s *site) deploy(ctx context.Context) (_ string, err error) {
	began := time.Now()
	for machine := 0; machine < poolSize && err == nil; machine++ {
		_, err = s.replace(ctx, machine, patience)
	}
	return fmt.Sprintf("%.0f s", time.Since(began).Seconds()), err
}

// death says how long the load balancer has the address of a dead machine. Its own checks take it out earlier.
func (s *site) death(ctx context.Context) (string, error) {
	h, began := s.hosts[0], time.Now()
	h.crash()
	h.server.Close()
	err := measure.Until(ctx, 100*time.Millisecond, patience, "the end of "+h.addr(), func() error {
		pools, err := s.system.pools(ctx)
		if strings.Contains(pools, h.addr()) {
			return errors.New("the load balancer has it")
		}
		return err
	})
	return fmt.Sprintf("out after %.0f s", time.Since(began).Seconds()), errors.Join(err, s.add(ctx, 0))
}

func (s *site) sickness(ctx context.Context) (string, error) {
	s.failsChecks.Store(true)
	defer s.failsChecks.Store(false)
	return "", measure.Pause(ctx, time.Minute)
}

// switchovers has the check select one primary among standbys, as Patroni's does. Requests count from the first switchover on.
func (s *site) switchovers(ctx context.Context) (string, error) {
	// The loss depends on the time until the next check, so the three switchovers are spread evenly over the checks' period.
	const termLength = 12*time.Second + checkPeriod/3
	defer s.primary.Store(nil)
	term := func(primary int) error {
		s.primary.Store(&primary)
		return measure.Pause(ctx, termLength)
	}
	if err := errors.Join(s.settle(ctx), term(0)); err != nil {
		return "", err
	}
	return s.visited(ctx, func() error { return errors.Join(term(1), term(2), term(3)) })
}

// hangs stops each node in turn, so that every system loses its leader and the node that its load balancer follows. Meanwhile three hosts
// are replaced. The slowest replacement includes the old host's departure, in which a system may wait out the hang.
func (s *site) hangs(ctx context.Context) (string, error) {
	const perNode = 3
	var late atomic.Int32
	times := make([]time.Duration, perNode*len(s.nodes))
	for n, node := range s.nodes {
		if err := node.Signal(syscall.SIGSTOP); err != nil {
			return "", err
		}
		var group errgroup.Group
		for machine := n * perNode; machine < (n+1)*perNode; machine++ {
			group.Go(func() error {
				began := time.Now()
				served, err := s.replace(ctx, machine, patience)
				if times[machine] = time.Since(began); served > lateAfter {
					late.Add(1)
				}
				if errors.Is(err, errNotServed) { // It counts with the time so far.
					return nil
				}
				return err
			})
			_ = measure.Pause(ctx, replacePeriod) // The last pause has the error, too.
		}
		if err := errors.Join(node.Signal(syscall.SIGCONT), group.Wait(), measure.Pause(ctx, rejoinTime)); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%d of %d new hosts late; slowest replacement %.0f s", late.Load(), len(times), slices.Max(times).Seconds()), nil
}

// without kills some programs for a time. Every 15 seconds a host is replaced, until half a minute after they are back.
func (s *site) without(ctx context.Context, d time.Duration, programs ...*measure.Process) (string, error) {
	for _, p := range programs {
		p.Kill()
	}
	var group errgroup.Group
	for _, p := range programs {
		group.Go(func() error {
			if err := measure.Pause(ctx, d); err != nil {
				return err
			}
			return p.Restart(ctx)
		})
	}
	found, err := s.replaceSome(ctx, int(d/replacePeriod)+2)
	return found, errors.Join(err, group.Wait())
}

const (
	replacePeriod = 15 * time.Second
	// rejoinTime lets a node become a full member again before the next one hangs.
	rejoinTime = 30 * time.Second
	// lateAfter is from when on a pool without a new host counts as wrong.
	lateAfter = 10 * time.Second
)

// replaceSome replaces so many hosts, and says how many of the new ones were late.
func (s *site) replaceSome(ctx context.Context, n int) (string, error) {
	var late atomic.Int32
	var group errgroup.Group
	for machine := range n {
		group.Go(func() error {
			_, err := s.replace(ctx, machine, lateAfter)
			if errors.Is(err, errNotServed) {
				late.Add(1)
				return nil
			}
			return err
		})
		_ = measure.Pause(ctx, replacePeriod) // The group has the error, too.
	}
	err := group.Wait()
	return fmt.Sprintf("%d of %d new hosts late", late.Load(), n), err
}

// nonsense registers what "hostname -I" prints on a machine with two addresses.
func (s *site) nonsense(ctx context.Context) (string, error) {
	beating, stop := context.WithCancel(ctx)
	var group errgroup.Group
	group.Go(func() (err error) {
		for isFirst := true; err == nil && beating.Err() == nil; isFirst = false {
			err = s.system.beat(ctx, 0, "web", s.fill("NET.9.1 NET.9.2"), isFirst)
			_ = measure.Pause(beating, ttl/3) // It ends the loop.
		}
		return err
	})
	found, err := s.replaceSome(ctx, 2)
	stop()
	return found, errors.Join(err, group.Wait())
}
