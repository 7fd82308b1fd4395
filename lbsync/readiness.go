package lbsync

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/internal/routes"
)

const (
	// verdictAge is how long the answer to a probe is reused. Anybody may send probes.
	verdictAge = 200 * time.Millisecond
	// sampleSize and sampleTimeout bound the connections that test whether a load balancer has a live host.
	sampleSize    = 16
	sampleTimeout = 500 * time.Millisecond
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
	registry := s.follower.RegistryStats()
	isCutOff := !registry.Reachable && registry.Failures > 0
	for _, t := range s.targets {
		if err := t.readiness.check(context.WithoutCancel(ctx), isCutOff); err != nil {
			return err
		}
	}
	return nil
}

// IsLoading reports whether some load balancer is still getting its first hosts and routes. That is one of the faults of
// [Syncer.CheckServing]. Ask only while the registry answers.
func (s *Syncer) IsLoading(ctx context.Context) bool {
	return slices.ContainsFunc(s.targets, func(t *target) bool { return !t.readiness.hasStarted(ctx, false) })
}

// readiness decides whether a target's load balancer should get visitors. Any goroutine may ask it.
type readiness struct {
	*readinessHistory
	configured func() []string                        // see [Target].Listeners
	expected   func() (names []string, unlisted bool) // see [routes.Options].Expected
	router     *routes.Router                         // nil without routes
	certs      *certs.Balancer                        // nil without certificates
	published  *published
}

// readinessHistory is what probes have found out about a target. It outlasts reloads of lbsync.
type readinessHistory struct {
	loading loading
	// firstFile is the target's file at the start of the process.
	firstFile atomic.Pointer[[]byte]
	// isRestart says whether an earlier process has saved hosts from the registry; nil before the start.
	isRestart atomic.Pointer[bool]
	// keepsServing is true once the load balancer was excused from waiting for the loading.
	keepsServing atomic.Bool

	mu       sync.Mutex // guards what follows
	verdict  error
	judgedAt time.Time
	// isExtra is true for a target that a reload has added beside others, until it first serves.
	isExtra bool
	// listeners are its addresses that were last seen open. Its files may have others by now, for the next reload.
	listeners []netip.AddrPort
}

// noteStart takes the file and the pools of an earlier run. Only the first call counts, because a reload finds those of this process.
func (r *readiness) noteStart(file []byte, saved map[string]configfile.SavedPool) {
	r.firstFile.CompareAndSwap(nil, &file)
	isRestart := false
	for _, p := range saved {
		wasRegistered := p.Prefix != "" && len(p.Hosts) > 0 // A run without the registry saves no index.
		isRestart = isRestart || p.Index > 0 || wasRegistered
	}
	r.isRestart.CompareAndSwap(nil, &isRestart)
}

// noteApplied checks immediately, because the next service may arrive before anybody asks.
func (r *readiness) noteApplied(snapshots []follow.Snapshot) {
	r.loading.setApplied(snapshots)
	r.isLoaded()
}

// isLoaded reports whether the services are listed, their backends loaded, and the routes and certificates in effect.
func (r *readiness) isLoaded() bool {
	r.loading.setInstalling(r.certs.IsInstalling())
	return r.loading.check(r.expected, func() bool { return r.router.HasFirstRoutes() && r.certs.IsLoaded() })
}

// check returns why the load balancer should get no visitors.
func (r *readiness) check(ctx context.Context, isCutOff bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.judgedAt) >= verdictAge {
		r.verdict = r.judge(ctx, isCutOff)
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

func (r *readiness) judge(ctx context.Context, isCutOff bool) error {
	if r.published.latestStatus().Stopped {
		return errStopped
	}
	if !r.hasStarted(ctx, isCutOff) {
		return errNoHostsYet
	}
	if r.configured != nil && r.listens(ctx) {
		return nil
	}
	if r.listeners == nil && r.published.wasInSync() { // It works, but in another network namespace, or at addresses from variables.
		return nil
	}
	return errNotListening
}

// hasStarted reports whether the load balancer has got its hosts and routes, or need not wait for them: a restart and a lost registry may
// hit all load balancers together. Then one of the hosts in the file at the start must be alive, since they may be from an old image.
func (r *readiness) hasStarted(ctx context.Context, isCutOff bool) bool {
	if r.keepsServing.Load() || r.isLoaded() {
		return true
	}
	isRestart := r.isRestart.Load()
	if isRestart == nil || !anyAccepts(ctx, serversOf(*r.firstFile.Load())) {
		return false
	}
	r.loading.startTimeout()
	if *isRestart || isCutOff {
		r.keepsServing.Store(true)
	}
	return r.keepsServing.Load()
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
func (r *readiness) listens(ctx context.Context) bool {
	open := procs.Listeners()
	if slices.ContainsFunc(open, func(a netip.AddrPort) bool { return slices.Contains(r.listeners, a) }) {
		return true
	}
	open = onlyConfigured(ctx, open, r.configured())
	if len(open) > 0 {
		r.listeners = open
	}
	return len(open) > 0
}

// openPorts returns the addresses of its configuration at which the load balancer listens.
func (r *readiness) openPorts(ctx context.Context) []netip.AddrPort {
	if r.configured == nil {
		return nil
	}
	return onlyConfigured(ctx, procs.Listeners(), r.configured())
}

// onlyConfigured deletes the open addresses that a load balancer's configuration does not have.
func onlyConfigured(ctx context.Context, open []netip.AddrPort, configured []string) []netip.AddrPort {
	isConfigured := follow.Listening(ctx, nil, configured)
	return slices.DeleteFunc(open, func(a netip.AddrPort) bool {
		if a.Addr().IsUnspecified() {
			a = netip.AddrPortFrom(netip.IPv6Loopback(), a.Port())
		}
		return !isConfigured(a)
	})
}
