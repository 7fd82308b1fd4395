package follow

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
	"rollcall/registry/client"
)

// leases is a registry in which each host sends a heartbeat at the start, and then once in an interval.
type leases struct {
	listOnly
	began         time.Time
	interval, ttl time.Duration
	reads         atomic.Int64
}

func (l *leases) Lease(context.Context, string) (client.Lease, error) {
	l.reads.Add(1)
	return client.Lease{TTL: l.ttl, Age: time.Since(l.began) % l.interval}, nil
}

var firstHost = netip.MustParseAddrPort("10.0.0.1:80")

// runWithLeases decides the pools of some services with ten hosts each, none of which accepts connections.
func runWithLeases(t *testing.T, services int, interval, ttl time.Duration) ([]*Service, *leases) {
	t.Helper()
	source := &leases{began: time.Now(), interval: interval, ttl: ttl}
	for n := 1; n <= 10; n++ {
		source.listing.Entries = append(source.listing.Entries, pool.Entry{Key: fmt.Sprint("h", n), Value: fmt.Sprint("10.0.0.", n)})
	}
	cfg := &config.Config{Services: map[string]config.Service{}}
	for n := range services {
		cfg.Services[fmt.Sprint("s", n)] = config.Service{Prefix: fmt.Sprint("/s", n), Port: 80}
	}
	f, err := New(cfg, Options{Source: source})
	if err != nil {
		t.Fatal(err)
	}
	var group sync.WaitGroup
	t.Cleanup(group.Wait)
	f.Services[0].prober.dial = func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	f.Services[0].drains.edit(nil, nil)
	f.Services[0].settings.hasAnswered.Store(true)
	for _, s := range f.Services {
		if err := s.mirror.once(t.Context()); err != nil {
			t.Fatal(err)
		}
		group.Go(func() { s.run(t.Context()) })
	}
	return f.Services, source
}

func hasFirstHostAfter(s *Service, d time.Duration) bool {
	<-time.After(d)
	synctest.Wait()
	return s.Snapshot().Pool.Has(firstHost)
}

func TestAllBalancersMustFailToConnect(t *testing.T) {
	t.Parallel()
	for name, other := range map[string]guard.Failure{"agrees": guard.FailsToConnect, "passes it, or has no checks": 0, "can connect": guard.FailsNow} {
		synctest.Test(t, func(t *testing.T) {
			services, source := runWithLeases(t, 1, time.Hour, 15*time.Second)
			s, agree := services[0], other == guard.FailsToConnect
			s.SetBalancer("one", guard.Backend{}, guard.Failing{firstHost: guard.FailsToConnect})
			s.SetBalancer("other", guard.Backend{}, guard.Failing{firstHost: other})
			if !hasFirstHostAfter(s, 5900*time.Millisecond) || hasFirstHostAfter(s, 100*time.Millisecond) == agree || (source.reads.Load() > 0) != agree {
				t.Errorf("the other balancer %s: %d leases read, %+v", name, source.reads.Load(), s.Status().Hosts[0])
			}
		})
	}
}

func TestHostReturnsWithALateHeartbeat(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		services, _ := runWithLeases(t, 1, 50*time.Second, time.Minute)
		s := services[0]
		s.SetBalancer("one", guard.Backend{}, guard.Failing{firstHost: guard.FailsToConnect})
		if !hasFirstHostAfter(s, 20*time.Second) || hasFirstHostAfter(s, 29*time.Second) || !hasFirstHostAfter(s, 2*time.Second) {
			t.Errorf("%+v", s.Status().Hosts[0])
		}
	})
}

func TestLeasesAreReadAtABoundedRate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		services, source := runWithLeases(t, 200, time.Hour, 15*time.Second)
		for _, s := range services {
			s.SetBalancer("one", guard.Backend{}, guard.Failing{firstHost: guard.FailsToConnect})
		}
		hasFirstHostAfter(services[0], 9*time.Second)
		if reads := source.reads.Load(); reads == 0 || reads > 10*leasesPerSecond {
			t.Errorf("%d leases read in 9 seconds", reads)
		}
	})
}
