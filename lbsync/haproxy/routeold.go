package haproxy

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/route"
	"rollcall/lbsync/pool"
)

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
	now, err := readProcesses(ctx, m.master)
	if err != nil {
		return nil, false
	}
	all := slices.Concat(now.workers, now.old)
	runs := func(pid int) bool { return slices.ContainsFunc(all, func(p process) bool { return p.pid == pid }) }
	maps.DeleteFunc(m.workers, func(pid int, _ *workerMap) bool { return !runs(pid) })
	areAll = runs(m.pid)
	return m.old.poll(ctx, slices.DeleteFunc(all, func(p process) bool { return p.pid == m.pid })), areAll
}

// syncOldWorker returns the routes that a worker may still send to a previous target. It leaves a route as it is if the worker has no
// servers for the new one: they have come after its time.
func (m *routeMap) syncOldWorker(ctx context.Context, old oldWorker, w *workerMap, table route.Table) (behind []mapChange, err error) {
	if w.onlyTunnels || old.sealed {
		return nil, nil
	}
	behind, err = m.syncWorker(ctx, old.to, w, table, old.canServe)
	behind = slices.DeleteFunc(behind, func(c mapChange) bool { return w.closed[c.key] && w.values[c.key] == Unavailable })
	if len(behind) == 0 && err == nil {
		return nil, nil
	}
	clients, streams, isKnown := lastClients(ctx, old.to, old.sessions())
	if w.onlyTunnels = isKnown && countTunnels(streams) >= clients; w.onlyTunnels {
		return nil, nil
	}
	if busy, backends := busyClients(streams); err == nil && isKnown && busy >= clients {
		return m.closeRoutes(ctx, old.to, w, behind, backends)
	}
	return behind, err
}

// canServe reports whether the worker has a server for each side with a share.
func (w oldWorker) canServe(t route.Target) bool {
	for side := range t.Sides {
		if side.Share > 0 && !slices.ContainsFunc(w.servers, func(s *runningServer) bool { return s.backend == side.Service && s.state == pool.Up }) {
			return false
		}
	}
	return true
}

// closeRoutes is for a worker whose clients all receive a response, which may last for hours. Each can send one more request afterwards.
// That one gets the answer of [Unavailable], so that nobody has to wait for it. Where this is 503 and no retry, a route stays open unless
// the responses are those of other sites. closeRoutes returns the routes that stay open.
func (m *routeMap) closeRoutes(ctx context.Context, to commandSender, w *workerMap, behind []mapChange, backends []string) (open []mapChange, err error) {
	var changes []mapChange
	for _, c := range behind {
		if m.rules().HasRetry(Unavailable) || w.areOfOtherSites(backends, route.Name(c.key).Host()) {
			changes = append(changes, mapChange{key: c.key, value: Unavailable, isNew: c.isNew})
		} else {
			open = append(open, c)
		}
	}
	if err := m.change(ctx, to, w, changes); err != nil {
		return behind, err
	}
	for _, c := range changes {
		w.closed[c.key] = true
	}
	return open, nil
}

// areOfOtherSites reports whether only the routes of other host names lead to these backends.
func (w *workerMap) areOfOtherSites(backends []string, host string) bool {
	others := map[string]bool{}
	for key, value := range w.values {
		for backend := range strings.SplitSeq(value, ":") {
			if route.Name(key).Host() == host && slices.Contains(backends, backend) {
				return false
			}
			others[backend] = true
		}
	}
	return !slices.ContainsFunc(backends, func(backend string) bool { return !others[backend] })
}

var (
	streamConnection = regexp.MustCompile(`\bco0=(\S+) ctrl=`)
	streamBackend    = regexp.MustCompile(`\n +backend=(\S+) \(id=[1-9]`)
)

// busyClients counts the client connections that have a stream at a backend; with HTTP/2 one has many. It also returns the backends of
// those that can bring another request.
func busyClients(reply string) (n int, backends []string) {
	connections, names := map[string]bool{}, map[string]bool{}
	for stream := range strings.SplitSeq(reply, "\n0x") {
		connection, backend := streamConnection.FindStringSubmatch(stream), streamBackend.FindStringSubmatch(stream)
		if connection == nil || backend == nil {
			continue
		}
		if connections[connection[1]] = true; countTunnels(stream) == 0 {
			names[backend[1]] = true
		}
	}
	return len(connections), slices.Collect(maps.Keys(names))
}
