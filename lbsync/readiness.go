package lbsync

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/procs"
)

const (
	// verdictAge is how long the answer to a probe is reused. Anybody may send probes.
	verdictAge = 200 * time.Millisecond
	// sampleSize and sampleTimeout bound the connections that test whether a load balancer has a live host.
	sampleSize    = 16
	sampleTimeout = 500 * time.Millisecond
	// settleTime is how long a new load balancer waits after its first hosts: other services and their routes follow with a reload.
	settleTime = 3 * time.Second
	// routesTime is how long it waits for routes with a problem, which the other load balancers may have too.
	routesTime = 15 * time.Second
)

var (
	errNoHostsYet   = errors.New("the load balancer has not loaded its hosts and routes yet")
	errNotListening = errors.New("the load balancer is not listening")
)

// CheckServing returns why this machine should get no visitors, in words that a stranger may read.
//
// It ignores the faults that hit all load balancers together: a lost registry, a refused change, a stalled disk and failing hosts.
// They go on serving then, as one with a static configuration would.
func (s *Syncer) CheckServing(ctx context.Context) error {
	hasRegistry := s.follower.RegistryStats().Reachable
	for _, t := range s.targets {
		if err := t.readiness.check(context.WithoutCancel(ctx), t, hasRegistry); err != nil {
			return err
		}
	}
	return nil
}

// readiness remembers what probes have found out about a target. It outlasts reloads of lbsync.
type readiness struct {
	mu       sync.Mutex // guards what follows
	verdict  error
	judgedAt time.Time
	// isExtra is true for a target that a reload has added beside others, until it first serves.
	isExtra bool
	// isLoaded is true once the load balancer has got its hosts.
	isLoaded bool
	// syncedAt is when a probe first found it in sync while the registry answered.
	syncedAt time.Time
	// listeners are its addresses that were last seen open. Its files may have others by now, for the next reload.
	listeners []netip.AddrPort
}

func (r *readiness) check(ctx context.Context, t *target, hasRegistry bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.judgedAt) >= verdictAge {
		r.verdict = r.judge(ctx, t, hasRegistry)
		r.judgedAt = time.Now()
	}
	if r.verdict == nil {
		r.isExtra = false
	}
	if r.isExtra {
		return nil
	}
	return r.verdict
}

func (r *readiness) judge(ctx context.Context, t *target, hasRegistry bool) error {
	if t.published.latestStatus().Stopped {
		return errStopped
	}
	r.isLoaded = r.isLoaded || r.hasHosts(ctx, t, hasRegistry)
	if !r.isLoaded {
		return errNoHostsYet
	}
	if t.conf.Listeners != nil && r.listens(ctx, t.conf.Listeners) {
		return nil
	}
	if r.listeners == nil && t.published.wasInSync() { // It works, but in another network namespace, or at addresses from variables.
		return nil
	}
	return errNotListening
}

// hasHosts reports whether the load balancer has got its hosts. Those in the file at the start count only if one is alive: they may be
// from a moment ago, or from an old image.
func (r *readiness) hasHosts(ctx context.Context, t *target, hasRegistry bool) bool {
	if first := t.file.first.Load(); first != nil && anyAccepts(ctx, serversOf(*first)) {
		return true
	}
	if r.syncedAt.IsZero() && hasRegistry && t.published.latestStatus().InSync {
		r.syncedAt = time.Now()
	}
	delay := settleTime
	if !t.hasRoutes() {
		delay = routesTime
	}
	return !r.syncedAt.IsZero() && time.Since(r.syncedAt) >= delay
}

// serversOf returns the hosts in a file of lbsync.
func serversOf(file []byte) (all []netip.AddrPort) {
	for _, match := range serverAddress.FindAllSubmatch(file, -1) {
		address, err := netip.ParseAddrPort(string(match[1]))
		if err == nil && address.String() != placeholderServer {
			all = append(all, address)
		}
	}
	return all
}

// anyAccepts reports whether one of a random sample of hosts accepts a connection.
func anyAccepts(ctx context.Context, hosts []netip.AddrPort) bool {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	sample := rand.Perm(len(hosts))[:min(len(hosts), sampleSize)]
	accepted := make(chan bool, len(sample))
	for _, i := range sample {
		go func() {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", hosts[i].String())
			if err == nil {
				conn.Close()
			}
			accepted <- err == nil
		}()
	}
	for range sample {
		if <-accepted {
			return true
		}
	}
	return false
}

// listens asks the kernel, because a connection would show in the load balancer's log.
func (r *readiness) listens(ctx context.Context, configured func() []string) bool {
	open := procs.Listeners()
	if slices.ContainsFunc(open, func(a netip.AddrPort) bool { return slices.Contains(r.listeners, a) }) {
		return true
	}
	isConfigured := follow.Listening(ctx, nil, configured())
	open = slices.DeleteFunc(open, func(a netip.AddrPort) bool {
		if a.Addr().IsUnspecified() {
			a = netip.AddrPortFrom(netip.IPv6Loopback(), a.Port())
		}
		return !isConfigured(a)
	})
	if len(open) > 0 {
		r.listeners = open
	}
	return len(open) > 0
}

// hasRoutes reports whether the load balancer runs all routes, or takes none.
func (t *target) hasRoutes() bool {
	routes := t.router.Status()
	return t.router == nil || routes != nil && routes.Error == "" && len(routes.Problems) == 0
}
