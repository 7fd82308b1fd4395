package agent

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/route"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

const hostLimits = `[{domains: ["*"], services: ["*"]}, {domains: [shop.test], services: [web, api, store], from_hosts: true},
  {domains: ["{service}.apps.test"], services: [web, api], from_hosts: true}]`

// A routedSite is a registry and a real HAProxy that takes routes from hosts.
type routedSite struct {
	*routetest.Balancer
	*client.Client
	t   *testing.T
	url string
	api atomic.Pointer[http.HandlerFunc]
	cut context.CancelFunc // ends the watches of that API

	reads atomic.Int64 // of single routes, which only agents make
}

func newRoutedSite(t *testing.T) *routedSite {
	t.Helper()
	s := &routedSite{t: t}
	s.loseData()
	s.url = "http://" + lbtest.Serve(t, "127.0.0.1:0", func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, dirs.Routes+"/") {
			s.reads.Add(1)
		}
		s.api.Load().ServeHTTP(w, r)
	})
	s.Client, s.Balancer = nodetest.NewClient(t, s.url), routetest.HAProxy(t, "lb1", s.url, hostLimits)
	return s
}

// loseData puts an empty store behind the URL.
func (s *routedSite) loseData() {
	store := registry.New(registry.Options{})
	var running sync.WaitGroup
	running.Go(func() { store.Run(s.t.Context()) })
	s.t.Cleanup(running.Wait)
	lost, cut := context.WithCancel(s.t.Context())
	api := httpapi.New(store, httpapi.Options{Name: "n1"})
	s.api.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { api.ServeHTTP(w, r.WithContext(lost)) })))
	if s.cut != nil {
		s.cut()
	}
	s.cut = cut
}

// host runs a host that answers with the name of its directory, and its agent.
func (s *routedSite) host(dir, routes string, changes ...func(*Settings)) (log *lbtest.Log, stop func()) {
	s.t.Helper()
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, dir) }))
	s.t.Cleanup(backend.Close)
	settings := Defaults()
	settings.Endpoints, settings.Key, settings.Value = []string{s.url}, dir+"/one", backend.Listener.Addr().String()
	settings.Routes, settings.TTL, settings.DrainTimeout = strings.Fields(routes), time.Second, 0
	for _, change := range changes {
		change(&settings)
	}
	log, logger := lbtest.NewLog(s.t)
	service, err := New(settings, logger)
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { service.Run(ctx, s.t.Context()) })
	stop = func() { cancel(); running.Wait(); backend.Close() }
	s.t.Cleanup(stop)
	return log, stop
}

// claimed returns the value of a host's route, or nothing.
func (s *routedSite) claimed(name route.Name) string {
	resp, err := s.Client.Get(s.t.Context(), name.HostKey(), client.GetOptions{})
	if err != nil || resp.Node.TTL != 0 {
		return ""
	}
	return resp.Node.Value
}

func (s *routedSite) wantClaimed(name route.Name, want string) {
	s.t.Helper()
	if got := s.claimed(name); got != want {
		s.t.Errorf("hosts have routed %s to %q, want %q", name, got, want)
	}
}

func awaitLine(t *testing.T, log *lbtest.Log, texts ...string) {
	t.Helper()
	lbtest.Eventually(t, 30*time.Second, strings.Join(texts, " "), func() bool { return log.Has(texts...) })
}

// The first service keeps a name while it is away and through restarts of both. Only the operator moves it.
func TestFirstServiceKeepsRoute(t *testing.T) {
	t.Parallel()
	s := newRoutedSite(t)
	nodetest.RunLbsync(t, s.LbsyncDir)
	_, stopWeb := s.host("/services/web", "shop.test")
	s.Await(t, "shop.test/", "/services/web")
	log, stopAPI := s.host("/services/api", "shop.test api.apps.test")
	awaitLine(t, log, "route exists with another target", "route=shop.test", "target=web")
	s.Await(t, "api.apps.test/", "/services/api")
	stopWeb()
	stopAPI()
	s.Await(t, "shop.test/", "503")

	log, _ = s.host("/services/api", "shop.test")
	awaitLine(t, log, "route exists with another target")
	s.Await(t, "api.apps.test/", "/services/api")
	s.Await(t, "shop.test/", "503")
	s.host("/services/web", "shop.test")
	s.Await(t, "shop.test/", "/services/web")

	routetest.Set(t, s.Client, "shop.test", "api")
	s.Await(t, "shop.test/", "/services/api")
	s.wantClaimed("shop.test", "web")
	if lines := log.Lines("another target"); len(lines) != 1 {
		t.Errorf("logged: %q", lines)
	}
}

// A refused claim leaves no key, which would block the rightful service.
func TestRefusedRoutes(t *testing.T) {
	t.Parallel()
	s := newRoutedSite(t)
	routetest.Set(t, s.Client, "shop.test/pay", "api")
	nodetest.RunLbsync(t, s.LbsyncDir)
	db, _ := s.host("/services/db", "shop.test db.apps.test")
	api, _ := s.host("/services/api", "web.apps.test web.apps.test/login")
	stranger, _ := s.host("/staging/api", "shop.test")
	awaitLine(t, db, "failed to create route", "route=shop.test", "does not allow hosts of db")
	awaitLine(t, db, "failed to create route", "route=db.apps.test", "does not allow hosts of db")
	awaitLine(t, api, "route=web.apps.test ", "does not allow hosts of api")
	awaitLine(t, api, "route=web.apps.test/login", "does not allow hosts of api")
	awaitLine(t, stranger, "no load balancer with routes has this host's service")

	web, _ := s.host("/services/web/zone1", "shop.test web.apps.test shop.test/pay")
	for _, name := range []string{"shop.test/", "web.apps.test/", "web.apps.test/login"} {
		s.Await(t, name, "/services/web/zone1")
	}
	awaitLine(t, web, "route exists with another target", "route=shop.test/pay")
	s.Await(t, "shop.test/pay", "/services/api")
	s.Await(t, "db.apps.test/", routetest.Default)
	s.wantClaimed("shop.test/pay", "")
	if lines := db.Lines("route=db.apps.test", "does not allow"); len(lines) != 1 {
		t.Errorf("logged: %q", lines)
	}
}

// The target is the service's name in lbsync.yaml. A host that is down creates nothing, and a refusal ends with its cause.
func TestRouteOfRenamedService(t *testing.T) {
	t.Parallel()
	s := newRoutedSite(t)
	s.Write(t, "lbsync.yaml", strings.NewReplacer("all: {prefix: /services/*", "store: {prefix: /frontends", "[all]", "[store]").Replace(s.YAML))
	var isHealthy atomic.Bool
	check := lbtest.Serve(t, "127.0.0.1:0", func(w http.ResponseWriter, _ *http.Request) {
		if !isHealthy.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	log, _ := s.host("/frontends", "shop.test", func(s *Settings) { s.Check.Target, s.Check.Interval = "http://"+check, 50*time.Millisecond })
	awaitLine(t, log, "msg=registered")
	s.awaitHeartbeats("/frontends/one")
	if n := s.reads.Load(); n != 0 {
		t.Errorf("a host that is down has made %d requests for routes", n)
	}
	isHealthy.Store(true)
	lbtest.Eventually(t, 30*time.Second, "an attempt without a load balancer", func() bool { return s.reads.Load() > 2 })
	s.wantClaimed("shop.test", "")
	nodetest.RunLbsync(t, s.LbsyncDir)
	s.Await(t, "shop.test/", "/frontends")
	s.wantClaimed("shop.test", "store")
}

// awaitHeartbeats waits for two heartbeats of an entry.
func (s *routedSite) awaitHeartbeats(key string) {
	s.t.Helper()
	seen := map[uint64]bool{}
	lbtest.Eventually(s.t, 30*time.Second, "heartbeats", func() bool {
		if resp, err := s.Client.Get(s.t.Context(), key, client.GetOptions{}); err == nil {
			seen[resp.Node.ModifiedIndex] = true
		}
		return len(seen) > 2
	})
}

// A lost route returns to its service, although another one asks first. Heartbeats cause no requests for routes.
func TestRouteAfterDataLoss(t *testing.T) {
	t.Parallel()
	s := newRoutedSite(t)
	nodetest.RunLbsync(t, s.LbsyncDir)
	slow := func(s *Settings) { s.TTL = 6 * time.Second }
	s.host("/services/web", "web.apps.test")
	_, stopWeb := s.host("/services/web/b", "shop.test", slow)
	lbtest.Eventually(t, 30*time.Second, "both routes exist", func() bool { return s.claimed("shop.test")+s.claimed("web.apps.test") == "webweb" })
	loser, _ := s.host("/services/api", "shop.test", slow)
	awaitLine(t, loser, "route exists with another target")
	stopWeb()
	s.Await(t, "shop.test/", "/services/web")
	before := s.reads.Load()
	if s.awaitHeartbeats("/services/web/one"); s.reads.Load() != before {
		t.Errorf("%d requests for routes during heartbeats", s.reads.Load()-before)
	}

	s.loseData()
	nodetest.Eventually(t, "web", func() string { return s.claimed("web.apps.test") })
	newcomer, _ := s.host("/services/api/b", "shop.test")
	awaitLine(t, newcomer, "still routes it to web")
	s.host("/services/web/b", "shop.test")
	nodetest.Eventually(t, "web", func() string { return s.claimed("shop.test") })
}

func TestInvalidRoutes(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"https://shop.test": "without a scheme", "*.shop.test": "cannot create wildcard", "a b": "each label"} {
		s := newSettings()
		s.Routes = []string{"shop.test", name}
		if err := s.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
