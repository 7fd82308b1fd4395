package follow

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"rollcall/internal/base/knock"
	"rollcall/internal/base/sleep"
	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/pageprobe"
)

const (
	// A host counts as dead if probeFailures of probeTries tries fail and none succeeds. A single lost packet proves nothing.
	probeTries    = 3
	probeFailures = 2
	// probePause is the time between the starts of two tries, and the time limit of each.
	probePause = time.Second
	// probeParallel limits the tries at the same time: after a loss of the registry, thousands of hosts may be held.
	probeParallel = 64
	// routeParallel is that for [Service.Accepts], so that it never delays the guard. One service gets probeParallel of them.
	routeParallel = 8 * probeParallel
)

// A prober checks whether hosts accept connections. It is safe for concurrent use.
type prober struct {
	dial              pageprobe.DialFunc
	slots, routeSlots chan struct{}
	leases            *rate.Limiter // see [Service.readLease]
}

// newProber returns a prober. A nil dial uses the network.
func newProber(dial pageprobe.DialFunc) *prober {
	if dial == nil {
		dial = knock.NewDialer().DialContext
	}
	return &prober{
		dial: dial, slots: make(chan struct{}, probeParallel), routeSlots: make(chan struct{}, routeParallel),
		leases: rate.NewLimiter(leasesPerSecond, leasesPerSecond),
	}
}

// alive returns false if two of three tries, one second apart, show that the host is dead. It returns true as soon as one is answered, or
// when ctx ends.
func (p *prober) alive(ctx context.Context, addr netip.AddrPort) bool {
	for tries, failures := 1, 0; ; tries++ {
		begun, answered, dead := p.try(ctx, addr, p.slots)
		if dead {
			failures++
		}
		if answered || failures == probeFailures || tries == probeTries {
			return failures < probeFailures
		}
		if !sleep.For(ctx, time.Until(begun.Add(probePause))) {
			return true
		}
	}
}

// try waits for a slot and makes one try. It returns when the try began, and whether it was answered or shows that the host is dead. An
// error of this machine says neither.
func (p *prober) try(ctx context.Context, addr netip.AddrPort, slots chan struct{}) (begun time.Time, answered, dead bool) {
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return time.Now(), false, false
	}
	begun = time.Now()
	short, cancel := context.WithTimeout(ctx, probePause)
	defer cancel()
	conn, err := p.dial(short, "tcp", addr.String())
	if err == nil {
		_ = conn.Close() // It was opened, which is the answer.
		return begun, true, false
	}
	return begun, false, ctx.Err() == nil && provesDeath(err)
}

// Works reports whether a host answers a request before ctx ends. It is false for a service whose hosts are not to be probed.
func (s *Service) Works(ctx context.Context, addr netip.AddrPort) bool {
	return s.conf.Probe != config.ProbeNone && pageprobe.Request(ctx, s.prober.dial, addr, s.balancing()) == guard.AnswerGood
}

// provesDeath tells whether an error shows that the host is dead. Local errors, such as too many open files or no route
// to the network, do not.
func provesDeath(err error) bool {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno == syscall.ECONNREFUSED || errno == syscall.EHOSTUNREACH || errno == syscall.ETIMEDOUT
	}
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}

// Accepts reports whether one of some hosts accepts connections. It is true for a service whose hosts are not to be probed.
func (s *Service) Accepts(ctx context.Context, hosts []netip.AddrPort) bool {
	if s.conf.Probe == config.ProbeNone || len(hosts) == 0 {
		return len(hosts) > 0
	}
	if _, answered, _ := s.prober.try(ctx, hosts[rand.N(len(hosts))], s.prober.routeSlots); answered {
		return true
	}
	search, found := context.WithCancel(ctx)
	defer found()
	var group errgroup.Group
	group.SetLimit(probeParallel)
	for _, addr := range hosts {
		group.Go(func() error {
			if s.prober.accepts(search, addr) {
				found()
			}
			return nil
		})
	}
	_ = group.Wait() // None fails.
	return search.Err() != nil
}

// accepts reports whether one of two tries is answered. Unlike for [prober.alive], an error of this machine counts against the host: the
// load balancer cannot reach it either.
func (p *prober) accepts(ctx context.Context, addr netip.AddrPort) bool {
	begun, answered, _ := p.try(ctx, addr, p.routeSlots)
	if !answered {
		sleep.For(ctx, time.Until(begun.Add(probePause)))
		_, answered, _ = p.try(ctx, addr, p.routeSlots)
	}
	return answered
}
