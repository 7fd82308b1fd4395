package lbsync

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/lbsync/follow"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/timing"
)

// Each reload of nginx closes the idle connections of its clients, and a request that is on its way then is lost. So in churn, a reload waits
// for more changes. It does so only while the running file does no harm: a failing host costs more requests than a reload.

const (
	// probeTimeout is how long a host has to answer. A host that is slower only makes the reload come sooner.
	probeTimeout = 200 * time.Millisecond
	// probeInterval is how often hosts are probed while a reload waits.
	probeInterval = 250 * time.Millisecond
)

// batchUntil returns when to decide again on a reload that waits for more changes, or zero if it does not wait.
func (t *target) batchUntil(ctx context.Context, now time.Time) time.Time {
	r := &t.running
	if t.afterRound == nil || r.applied == nil || !r.reloads.pace.InChurn(now, r.reloads.ends) || len(r.pools) != len(t.wanted.pools) {
		return time.Time{}
	}
	until := t.schedule.BatchUntil(t.schedule.firstChange, t.schedule.lastChange)
	backlogs, canWait := t.backlogs()
	if !canWait || t.routesAreAwaited() || !now.Before(until) {
		return time.Time{}
	}
	if now.Sub(r.reloads.probedAt) >= probeInterval {
		if !allWork(ctx, backlogs) {
			return time.Time{}
		}
		r.reloads.probedAt = now
	}
	return timing.Earlier(until, r.reloads.probedAt.Add(probeInterval))
}

// backlogs returns the pending changes, if there are several and all of them can wait. A single one may be the step of a rolling deploy,
// whose next step comes only after the reload.
func (t *target) backlogs() (all []backlog, canWait bool) {
	changes := 0
	for i, wanted := range t.wanted.pools {
		if wanted.Equal(t.running.pools[i]) {
			continue
		}
		b := newBacklog(t.running.pools[i], wanted, t.wanted.snapshots[i].Removed)
		if b.urgent || t.isAwaited(i) {
			return nil, false
		}
		b.service, changes = t.wanted.services[i], changes+b.changes
		all = append(all, b)
	}
	return all, changes > 1
}

// isAwaited reports whether a service has a new drain mark or question: somebody waits for the balancer.
func (t *target) isAwaited(service int) bool {
	confirmed := t.running.view.Confirmed
	return service >= len(confirmed) ||
		slices.ContainsFunc(t.wanted.snapshots[service].Confirms, func(id string) bool { return !slices.Contains(confirmed[service], id) })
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
