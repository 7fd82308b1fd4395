package live

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/follow"
)

// Each reload of nginx closes the idle connections of its clients, and a request that is on its way then is lost. So in churn, a reload waits
// for more changes. It does so only while the running file does no harm: a failing host costs more requests than a reload.

const (
	// probeTimeout is how long a host has to answer. A host that is slower only makes the reload come sooner.
	probeTimeout = 200 * time.Millisecond
	// probeInterval is how often hosts are probed while a reload waits.
	probeInterval = 250 * time.Millisecond
)

// backlogs returns the pending changes, if there are several and all of them can wait. A single one may be the step of a rolling deploy,
// whose next step comes only after the reload.
func backlogs(applied, goal Goal, services []*follow.Service, h *hosts) (all []backlog, canWait bool) {
	changes := 0
	for i, wanted := range goal.Pools {
		if wanted.Equal(applied.Pools[i]) {
			continue
		}
		b := newBacklog(applied.Pools[i], wanted, goal.Snapshots[i].Removed)
		if b.urgent || h.isAsked(i, goal.Snapshots[i]) {
			return nil, false
		}
		b.service, changes = services[i], changes+b.changes
		all = append(all, b)
	}
	return all, changes > 1
}

// A backlog is how the wanted pool of a service differs from the running one.
type backlog struct {
	service *follow.Service
	changes int
	urgent  bool
	// probes must work: the hosts that leave and still get requests, and one that stays.
	probes []netip.AddrPort
}

// newBacklog compares two pools. removed are the hosts that have left on purpose, sorted.
func newBacklog(running, wanted pool.Pool, removed []netip.AddrPort) backlog {
	b := backlog{changes: len(pool.NotIn(wanted.Servers, running.Servers))}
	var staying netip.AddrPort
	for _, was := range running.Servers {
		var is pool.Server
		at, listed := slices.BinarySearchFunc(wanted.Servers, was, pool.Server.Compare)
		if listed {
			is = wanted.Servers[at]
		}
		if is != was {
			b.changes++
		}
		_, onPurpose := slices.BinarySearchFunc(removed, was.Addr, netip.AddrPort.Compare)
		switch {
		case was.State != pool.Up:
		case !listed && onPurpose, is.State == pool.Drain && !is.Ended:
			b.probes = append(b.probes, was.Addr)
		case is.State != pool.Up, is.Backup != was.Backup:
			b.urgent = true
		case !is.Backup:
			staying = is.Addr
		}
	}
	b.urgent, b.probes = b.urgent || !staying.IsValid(), append(b.probes, staying)
	return b
}

var errProbe = errors.New("probe failed")

// allWork probes the hosts of the backlogs at the same time.
func allWork(ctx context.Context, all []backlog) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	for _, b := range all {
		for _, addr := range b.probes {
			group.Go(func() error {
				if !b.service.Works(ctx, addr) {
					return errProbe
				}
				return nil
			})
		}
	}
	return group.Wait() == nil
}
