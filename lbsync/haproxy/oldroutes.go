package haproxy

import (
	"context"
	"maps"
	"slices"
	"time"

	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/haproxyapi"
)

// An old worker follows the routes as far as it has hosts for them. Once it has only streams, the other routes lead to [Unavailable], which
// redirects a late request to the serving worker. So nobody has to wait for that request, and it does not fail.

// anyName is the key that matches each request without a route: the second lookup of [routeRules] begins with it.
const anyName = "*"

// oldRoutesTimeout limits the time for the maps of all old workers in one round. What is done stays done, and each round has another order.
const oldRoutesTimeout = 500 * time.Millisecond

// syncOld changes the maps of the other workers: each idle connection of theirs may bring one more request. While HAProxy reads its files,
// which may be earlier ones, the master does not answer or has another worker.
func (m *routeMap) syncOld(ctx context.Context, table route.Table) (isBehind func(route.Name) bool) {
	ctx, cancel := context.WithTimeout(ctx, oldRoutesTimeout)
	defer cancel()
	others, areKnown := m.otherWorkers(ctx)
	behind := map[string]bool{}
	for pid, old := range others {
		skipped, err := m.syncOldWorker(ctx, old, m.worker(pid), table)
		areKnown = areKnown && err == nil
		for _, c := range skipped {
			behind[c.key] = true
		}
	}
	return func(name route.Name) bool { return !areKnown || behind[mapKey(name)] }
}

// otherWorkers returns those that can be asked, and whether these are all. It forgets those that have ended.
func (m *routeMap) otherWorkers(ctx context.Context) (others map[int]oldWorker, areAll bool) {
	if m.master == nil {
		m.workers = map[int]*workerMap{m.pid: m.worker(m.pid)}
		n, visible := visibleSiblings(m.pid)
		return nil, visible && n == 0
	}
	now, err := haproxyapi.ReadProcesses(ctx, m.master)
	if err != nil {
		return nil, false
	}
	all := slices.Concat(now.Workers, now.Old)
	runs := func(pid int) bool {
		return slices.ContainsFunc(all, func(p haproxyapi.Process) bool { return p.PID == pid })
	}
	maps.DeleteFunc(m.workers, func(pid int, _ *workerMap) bool { return !runs(pid) })
	areAll = runs(m.pid)
	return m.old.poll(ctx, slices.DeleteFunc(all, func(p haproxyapi.Process) bool { return p.PID == m.pid })), areAll
}

// syncOldWorker returns the routes that a worker's idle clients may still follow to a previous target.
func (m *routeMap) syncOldWorker(ctx context.Context, old oldWorker, w *workerMap, table route.Table) (behind []mapChange, err error) {
	if old.hasOnlyStreams && old.hangs {
		return nil, nil
	}
	if w.sender != old.to {
		*w = workerMap{sender: old.to}
	}
	usable := m.old.departures().usableBackends(old)
	redirects := old.hasOnlyStreams && m.rules().HasRetry(Unavailable)
	if redirects {
		table = usable.limit(table)
	}
	all, err := m.changesFor(ctx, old.to, w, table)
	if err != nil {
		return nil, err
	}
	var changes []mapChange
	redirectsUnrouted := redirects && m.lacksDirect(usable)
	for _, c := range all {
		switch {
		case c.key == anyName && redirectsUnrouted:
		case usable.canServe(c.to):
			changes = append(changes, c)
		case !old.hasOnlyStreams:
			behind = append(behind, c)
		}
	}
	if redirectsUnrouted && w.values[anyName] == "" {
		changes = append(changes, mapChange{key: anyName, value: Unavailable, isNew: true})
	}
	return behind, m.change(ctx, old.to, w, changes)
}

// lacksDirect reports whether an old worker has no host for a service that gets requests without a route.
func (m *routeMap) lacksDirect(usable backendSet) bool {
	for name := range m.direct {
		if m.backends[name] && !usable[name] {
			return true
		}
	}
	return false
}

type backendSet map[string]bool

// canServe reports whether the set has each side with a share.
func (set backendSet) canServe(t route.Target) bool {
	for side := range t.Sides {
		if side.Share > 0 && !set[side.Service] {
			return false
		}
	}
	return true
}

// limit returns a table in which the routes that the set cannot serve have no target.
func (set backendSet) limit(table route.Table) route.Table {
	table = slices.Clone(table)
	for i, rule := range table {
		if !set.canServe(rule.To) {
			table[i].To = route.Target{}
		}
	}
	return table
}
