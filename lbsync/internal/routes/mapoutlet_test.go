package routes_test

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/routes"
	"rollcall/lbsync/serving"
)

func TestMapAndItsFile(t *testing.T) {
	t.Parallel()
	clearMap := inHAProxy(func(h *haproxy) { h.table = nil })
	deleteFile := func(s *site) { s.must(os.Remove(s.path())) }
	stories{
		"both get a change":  {set("green"), wantTo("green"), wantInFile("green")},
		"both get a removal": {remove, wantTo(noRoute), wantInFile(noRoute)},
		"a change by hand is reverted within five seconds": {
			clearMap, deleteFile, after(7 * time.Second / 2), wantTo("blue"), wantInFile("blue"),
		},
		"an answer is read back from both":     {clearMap, deleteFile, ask, wantAnswer(confirmed), wantInFile("blue"), wantTo("blue")},
		"a new worker is compared immediately": {clearMap, loads("blue", "green"), wantTo("blue")},
		"the file does not wait for the socket": {
			socketFails, set("green"), wantInFile("green"), ask, wantAnswer(none), socketRecovers, wantAnswer(confirmed),
		},
		"a failed change is repeated": {socketFails, set("green"), socketRecovers, wantTo("green")},
		"the map does not wait for the disk": {
			diskFails, set("green"), wantTo("green"), ask, wantAnswer(none), diskRecovers, wantAnswer(confirmed), wantInFile("green"),
		},
		"HAProxy gets a file to start with, even without a registry": {stop, deleteFile, routesAreUnreadable, start, wantInFile(noRoute)},
		"a stopped HAProxy confirms what its file has":               {haproxyStops, ask, wantAnswer(confirmed)},
		"a stopped HAProxy confirms nothing without its file":        {haproxyStops, diskFails, set("green"), ask, wantAnswer(none)},
	}.run(t, withHAProxy, set("blue"), start)
}

// A haproxy is the model of a load balancer with a map and with health checks.
type haproxy struct {
	path string

	mu       sync.Mutex // guards what follows
	table    route.Table
	lastRead route.Table // what the driver believes the table to be
	backends map[string]bool
	seen     map[string]bool // the backends that the driver has seen last
	checks   map[string]check
	findings route.Findings
	direct   map[string]bool

	isNew, isAway, isStopped, hasOldWorker bool
}

func withHAProxy(s *site) {
	s.balancer = &haproxy{path: s.path(), checks: map[string]check{"blue": passes, "green": passes}}
	loads("blue", "green")(s)
}

func inHAProxy(change func(*haproxy)) step {
	return func(s *site) {
		h := s.balancer.(*haproxy)
		h.mu.Lock()
		defer h.mu.Unlock()
		change(h)
	}
}

var (
	socketFails    = inHAProxy(func(h *haproxy) { h.isAway = true })
	socketRecovers = inHAProxy(func(h *haproxy) { h.isAway = false })
	haproxyStops   = inHAProxy(func(h *haproxy) { h.isStopped = true })
)

// loads is a reload after which HAProxy has exactly these backends.
func loads(backends ...string) step {
	return inHAProxy(func(h *haproxy) {
		h.backends = setOf(backends)
		h.lastRead = nil
		h.isNew = true
	})
}

func setOf(names []string) map[string]bool {
	all := map[string]bool{}
	for _, name := range names {
		all[name] = true
	}
	return all
}

func (h *haproxy) newRouter(s *site, o routes.Options) *routes.Router {
	h.seen = nil
	h.lastRead = nil
	o.Observe = func() (serving.View, bool) {
		h.mu.Lock()
		defer h.mu.Unlock()
		view := serving.View{Stale: h.isAway}
		for service, c := range h.checks {
			view.Hosts = append(view.Hosts, serving.Host{Service: service, Addr: s.hosts[service], State: pool.Up, Health: c.health, Role: c.role})
		}
		return view, h.isStopped
	}
	o.Failing = func() map[string]guard.Failing {
		h.mu.Lock()
		defer h.mu.Unlock()
		failing := map[string]guard.Failing{}
		for service, c := range h.checks {
			failing[service] = guard.Failing{s.hosts[service]: c.failure}
		}
		return failing
	}
	return routes.ForMap(o, h, configfile.Options{Log: o.Log})
}

func (h *haproxy) routes() route.Table {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.table
}

func (h *haproxy) Path() string { return h.path }

func (h *haproxy) Succeed(routes.Map) {}

func (h *haproxy) Render(table route.Table) []byte {
	return table.AppendComments([]byte("# Written by registry lbsync.\n"))
}

func (h *haproxy) Backends(context.Context) (names map[string]bool, isNew bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.isAway && !h.isStopped {
		h.seen = h.backends
	}
	isNew = h.isNew
	h.isNew = false
	return h.seen, isNew
}

func (h *haproxy) Sync(_ context.Context, table route.Table, asked []route.Name, reread bool) (func(route.Name) bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.isAway || h.isStopped {
		return nil, errors.New("connection refused")
	}
	if reread || len(asked) > 0 || h.lastRead == nil || !slices.Equal(table, h.lastRead) {
		h.table = table
		h.lastRead = table
	}
	isBehind := h.hasOldWorker
	return func(route.Name) bool { return isBehind }, nil
}

func (h *haproxy) Review(route.Table) route.Findings {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.findings)
}

func (h *haproxy) DirectServices() map[string]bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.direct
}
