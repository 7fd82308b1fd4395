// Package reach finds the hosts that a load balancer without health checks cannot connect to, by connecting from the same machine.
//
// The result is only reported, and takes no host out of service. Failed probes do not count while the load balancer gets new connections to
// the host: then the host is only busy, or only lbsync is shut out.
package reach

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"rollcall/internal/base/knock"
	"rollcall/internal/base/notify"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/internal/pageprobe"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/serving"
)

const (
	// minInterval is how often a host is probed. With many hosts that grows to gapPerHost for each.
	minInterval = 2 * time.Second
	gapPerHost  = 5 * time.Millisecond
	// retryInterval replaces it while a failure is not confirmed.
	retryInterval = time.Second
	probeTimeout  = time.Second
	// batchSize limits the probes at the same time.
	batchSize = 256
	// lookShare limits the reading of the machine's connections to one part of the time in so many.
	lookShare = 50
)

// A Place is a host in a service.
type Place struct {
	Service string
	Addr    netip.AddrPort
}

// A Subject is a host to probe.
type Subject struct {
	Place
	// MayDiffer is true if the load balancer may connect otherwise than lbsync. Then failures count only after a success.
	MayDiffer bool
	// MayBeBusy is true if it gets requests although its own check fails. Then timeouts do not count.
	MayBeBusy bool
	// Users are those that the load balancer connects as. If they are unknown, any connection of this machine may be its own.
	Users []uint32
}

// A Checker probes the hosts of one load balancer. It is safe for concurrent use.
type Checker struct {
	dial        pageprobe.DialFunc
	readNetwork func() (procs.Network, error)
	added       chan struct{} // one slot: there are new hosts
	nextLook    time.Time     // owned by Run

	mu    sync.Mutex // guards hosts and their fields
	hosts map[Place]*host
}

// New returns a Checker without hosts.
func New() *Checker {
	return &Checker{dial: knock.NewDialer().DialContext, readNetwork: procs.ReadNetwork, added: make(chan struct{}, 1)}
}

// Set says which hosts to probe, and forgets the others.
func (c *Checker) Set(subjects []Subject) {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous := c.hosts
	c.hosts = make(map[Place]*host, len(subjects))
	for _, s := range subjects {
		h := previous[s.Place]
		if h == nil {
			h = &host{}
			notify.Wake(c.added)
		}
		h.Subject = s
		h.verdict = h.judge()
		c.hosts[s.Place] = h
	}
}

// Mark returns a view with the results as if they were those of the load balancer's own checks. The Checker may be nil.
func (c *Checker) Mark(view serving.View) serving.View {
	if c == nil {
		return view
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.hosts) == 0 {
		return view
	}
	isCopy := false
	for i, served := range view.Hosts {
		h := c.hosts[Place{served.Service, served.Addr}]
		if h == nil || h.verdict == reachable || served.State != pool.Up {
			continue
		}
		if !isCopy {
			view.Hosts = slices.Clone(view.Hosts)
			isCopy = true
		}
		served.Unchecked = h.verdict == unchecked
		served.CheckFailed = !served.Unchecked
		if h.verdict == unreachable {
			served.Health = "down"
			served.HealthReason = "lbsync cannot connect"
		}
		view.Hosts[i] = served
	}
	return view
}

// Run probes until ctx ends. It signals new results to a channel with one slot.
func (c *Checker) Run(ctx context.Context, changed chan<- struct{}) {
	for ctx.Err() == nil {
		due := c.due(time.Now())
		var group sync.WaitGroup
		for _, at := range due {
			group.Go(func() { c.probe(ctx, at, changed) })
		}
		group.Wait()
		c.look()
		if len(due) == batchSize {
			continue
		}
		select {
		case <-c.added:
		case <-time.After(retryInterval):
		case <-ctx.Done():
		}
	}
}

// due returns the next batch. New hosts come first.
func (c *Checker) due(now time.Time) (batch []Place) {
	c.mu.Lock()
	defer c.mu.Unlock()
	interval := max(minInterval, time.Duration(len(c.hosts))*gapPerHost)
	var all []*host
	for _, h := range c.hosts {
		if !h.dueAt(interval).After(now) {
			all = append(all, h)
		}
	}
	slices.SortFunc(all, func(a, b *host) int { return a.dueAt(interval).Compare(b.dueAt(interval)) })
	for _, h := range all[:min(len(all), batchSize)] {
		batch = append(batch, h.Place)
	}
	return batch
}

func (c *Checker) probe(ctx context.Context, at Place, changed chan<- struct{}) {
	brief, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := c.dial(brief, "tcp", at.Addr.String())
	if err == nil {
		_ = conn.Close() // It was opened, which is the answer.
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.hosts[at]
	if h == nil || ctx.Err() != nil {
		return
	}
	h.record(time.Now(), err)
	if next := h.judge(); next != h.verdict {
		h.verdict = next
		notify.Wake(changed)
	}
}

// look shows the failing hosts the load balancer's connections to them, for the verdict after their next probe.
func (c *Checker) look() {
	began := time.Now()
	failing := c.failing()
	if len(failing) == 0 || began.Before(c.nextLook) {
		return
	}
	network, err := c.readNetwork()
	c.nextLook = began.Add(min(lookShare*time.Since(began), busyTime/2))
	if err != nil {
		return // The probes have to do.
	}
	open := map[netip.AddrPort][]procs.Inode{}
	for inode, conn := range network.Conns {
		if conn.Established && conn.Outgoing {
			open[conn.Remote] = append(open[conn.Remote], inode)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range failing {
		isForeign := func(inode procs.Inode) bool {
			return len(h.Users) > 0 && !slices.Contains(h.Users, network.Conns[inode].User)
		}
		h.witness(began, slices.DeleteFunc(slices.Clone(open[h.Addr]), isForeign))
	}
}

func (c *Checker) failing() (all []*host) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range c.hosts {
		if h.failures > 0 {
			all = append(all, h)
		}
	}
	return all
}
