package lbsync_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// A routedSite is a node, and one real load balancer with routes.
type routedSite struct {
	*routetest.Balancer
	client *client.Client
}

func eachRoutedSite(t *testing.T, limits string, test func(*testing.T, routedSite)) {
	t.Helper()
	for kind, start := range routetest.Kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			n, _ := nodetest.Run(t, node.Config{})
			test(t, routedSite{start(t, "lb1", n.URL(), limits), nodetest.NewClient(t, n.URL())})
		})
	}
}

// run runs lbsync until the test ends or stop is called.
func (s routedSite) run(t *testing.T) (log *lbtest.Log, stop func()) {
	t.Helper()
	return s.runWith(t, lbsyncd.Options{})
}

func (s routedSite) runWith(t *testing.T, o lbsyncd.Options) (log *lbtest.Log, stop func()) {
	t.Helper()
	log, o.Log = lbtest.NewLog(t)
	o.Path = s.File("lbsync.yaml")
	supervisor, err := lbsyncd.New(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return log, runSupervisor(t, supervisor, nil)
}

func runSupervisor(t *testing.T, supervisor *lbsyncd.Supervisor, reload <-chan os.Signal) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() {
		if err := supervisor.Run(ctx, reload); err != nil {
			t.Error(err)
		}
	})
	stop = func() { cancel(); group.Wait() }
	t.Cleanup(stop)
	return stop
}

// syncer returns one for a single round.
func (s routedSite) syncer(t *testing.T) *lbsync.Syncer {
	t.Helper()
	cfg, err := balancers.Load(s.File("lbsync.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	_, logger := lbtest.NewLog(t)
	syncer, err := lbsyncd.NewSyncer(t.Context(), cfg, lbsync.Options{Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	return syncer
}

// report returns the load balancer's; zero while it does not report.
func (s routedSite) report(t *testing.T) (report route.Report) {
	t.Helper()
	if resp, err := s.client.Get(t.Context(), reports.Routes.Dir(dirs.Reports), client.GetOptions{}); err == nil {
		for _, n := range resp.Node.Nodes {
			if r, err := route.ParseReport(n.Value); err == nil {
				report = r
			}
		}
	}
	return report
}

// awaitAnswer asks for a name, and waits until the load balancer reports a target for it, with a fault or none.
func (s routedSite) awaitAnswer(t *testing.T, name route.Name, target string, reason route.Reason) {
	t.Helper()
	id := drain.NewID()
	nodetest.Set(t, s.client, name.QuestionKey(id), "")
	defer nodetest.Remove(t, s.client, name.QuestionKey(id))
	nodetest.Eventually(t, fmt.Sprint(name, target, reason), func() string {
		answer := s.report(t).Answers[id]
		return fmt.Sprint(answer.Name, answer.Target.String(), answer.Reason)
	})
}

// matchingCases returns routes with their targets, and requests with who answers them.
func matchingCases() (map[route.Name]string, map[string]string) {
	long := strings.Repeat(strings.Repeat("l", 60)+".", 4) + "test"
	routes := map[route.Name]string{
		"a.test": "web", "a.test/api": "api", "a.test/api/v2": "web", "a.test/a.b": "api", "a.test/own": "api", "only.test/api": "api",
		"*.w.test": "web", "*.w.test/api": "api", "x.w.test/x": "api", "y.w.test": "web",
		route.Name(long): "api", route.Name("*." + long): "web", route.Name(strings.Repeat("m", 41) + ".test"): "api", route.Name(strings.Repeat("m", 42) + ".test"): "api",
		"include": "api", "default": "api", "hostnames": "api", "unknown.test": "nosuch", "empty.test": "empty", "half.test": "empty=90 web=10",
		"all.test": "api=100 web=0", "none.test": "api=0 web=100", "internal.test": "own_app",
	}
	requests := map[string]string{
		"a.test/": "web", "A.Test/": "web", "a.test:8080/": "web", "a.test./": "web", "A.test.:80/api": "api",
		"a.test/api": "api", "a.test/api/": "api", "a.test/api/x": "api", "a.test/api?x=1": "api", "a.test/apix": "web", "a.test/API": "web",
		"a.test/api/v2": "web", "a.test/api/v22": "api", "a.test/a.b": "api", "a.test/axb": "web", "a.test/?/api": "web",
		"a.test//api": "web", "a.test/%61pi": "web", "a.test/x/../api": "web", "a.test/api/../x": "api",
		"a.test/own": routetest.Own, "xa.test/": routetest.Default, "a.test.x/": routetest.Default, "a.tes/": routetest.Default,
		"only.test/api": "api", "only.test/": routetest.Default,
		"z.w.test/": "web", "z.w.test/api": "api", "w.test/": routetest.Default, "y.z.w.test/": routetest.Default,
		"x.w.test/x": "api", "x.w.test/": "web", "x.w.test/api": "api", "y.w.test/api": "web",
		long + "/": "api", "x." + long + "/": "web", strings.Repeat("m", 41) + ".test/": "api", strings.Repeat("m", 42) + ".test/": "api",
		"include/": "api", "default/": "api", "hostnames/": "api",
		"unknown.test/": "503", "empty.test/": "503", "half.test/": "web", "all.test/": "api", "none.test/": "web", "internal.test/": "503",
	}
	return routes, requests
}

func TestRoutesMatchAlike(t *testing.T) {
	t.Parallel()
	routes, requests := matchingCases()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		routetest.AddHost(t, s.client, "web", "one")
		routetest.AddHost(t, s.client, "api", "one")
		nodetest.Set(t, s.client, "/services/empty/one", "invalid")
		for name, target := range routes {
			routetest.Set(t, s.client, name, target)
		}
		s.run(t)
		s.awaitAnswer(t, "all.test", "api=100 web=0", "") // Each answer confirms one service.
		s.awaitAnswer(t, "none.test", "api=0 web=100", "")
		for request, want := range requests {
			if s.Kind == "nginx" && slices.Contains([]string{"a.test//api", "a.test/%61pi", "a.test/x/../api", "a.test/api/../x"}, request) {
				want = "503" // Its locations see the path of another route.
			}
			if got := s.Get(t.Context(), request); got != want {
				t.Errorf("%s: got %q, want %q", request, got, want)
			}
		}
	})
}

// sides returns who answers each of some clients.
func (s routedSite) sides(t *testing.T, clients int) (byClient []string, green int) {
	t.Helper()
	for i := range clients {
		byClient = append(byClient, s.GetFrom(t.Context(), fmt.Sprintf("127.1.%d.%d", i/200, 1+i%200), "a.test/"))
		if side := byClient[i]; side == "green" {
			green++
		} else if side != "blue" {
			t.Fatalf("client %d got %q", i, side)
		}
	}
	return byClient, green
}

func (s routedSite) shift(t *testing.T, target string) {
	t.Helper()
	routetest.Set(t, s.client, "a.test", target)
	parsed, _ := route.ParseTarget(target)
	s.awaitAnswer(t, "a.test", parsed.String(), "")
}

func TestSharesAreTrueAndSticky(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		s.Write(t, "lbsync.yaml", strings.Replace(s.YAML, "/services/*", "/services/*, balance: leastconn", 1))
		routetest.AddHost(t, s.client, "blue", "one")
		for _, name := range []string{"one", "two", "three"} {
			routetest.AddHost(t, s.client, "green", name)
		}
		s.run(t)
		var before []string
		for _, share := range []int{0, 10, 50, 100} {
			s.shift(t, fmt.Sprintf("green=%d blue=%d", share, 100-share))
			now, green := s.sides(t, 400)
			if tolerance := min(share, 100-share, 5) * 4; green < 4*share-tolerance || green > 4*share+tolerance {
				t.Errorf("green has %d%%, and gets %d of 400 clients", share, green)
			}
			for i, side := range before {
				if side == "green" && now[i] != side {
					t.Errorf("client %d went back at %d%%", i, share)
				}
			}
			before = now
		}
	})
}

func TestRouteWithoutHostsIs503(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		routetest.AddHost(t, s.client, "web", "one")
		_, api := s.switchableHost(t, "api")
		routetest.Set(t, s.client, "a.test/api", "api")
		s.run(t)
		s.shift(t, "web")
		nodetest.Remove(t, s.client, "/services/api/one")
		s.awaitAnswer(t, "a.test/api", "api", route.NoHealthyHost)
		if got := s.Get(t.Context(), "a.test/api"); got != "api" {
			t.Errorf("the last host is held and works, and a request gets %q", got)
		}
		api.Close()
		s.Await(t, "a.test/api", "503")
		routetest.AddHost(t, s.client, "api", "two")
		s.Await(t, "a.test/api", "api")
	})
}

func TestBadRouteCostsOnlyItself(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, `[{domains: ["*.test"], services: [web, api, new]}]`, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		for _, service := range []string{"web", "api", "internal"} {
			routetest.AddHost(t, s.client, service, "one")
		}
		log, _ := s.run(t)
		s.shift(t, "web")
		const hostile = "x\n}; include EVIL; #\"\\ $(EVIL);del map"
		for _, key := range []string{"b.test" + hostile, "b.test:" + hostile, "A.test", "dir/b.test"} {
			nodetest.Set(t, s.client, dirs.Routes+"/"+key, "api")
		}
		nodetest.Set(t, s.client, route.Name("a.test/api").HostKey(), "api")
		routetest.Set(t, s.client, "other.example", "api")
		routetest.Set(t, s.client, "c.test", "api")
		for value, reason := range map[string]route.Reason{"api" + hostile: route.InvalidTarget, "internal": route.ServiceDenied, "new": route.UnknownService} {
			routetest.Set(t, s.client, "a.test", value)
			s.awaitAnswer(t, "a.test", "web", reason)
			for request, want := range map[string]string{"a.test/": "web", "a.test/api": "web", "c.test/": "api", "b.test/": "default", "other.example/": "default"} {
				if got := s.Get(t.Context(), request); got != want {
					t.Errorf("%s with the value %q: got %q, want %q", request, value, got, want)
				}
			}
			if !log.Has("route not applied", "route=a.test ", string(reason)) {
				t.Errorf("the log lacks %s", reason)
			}
		}
		for _, name := range []string{"routes.map", "pools.cfg", "conf.d/pools.conf"} {
			if text, _ := os.ReadFile(s.File(name)); strings.Contains(string(text), "EVIL") {
				t.Errorf("%s has text from the registry:\n%s", name, text)
			}
		}
		routetest.Set(t, s.client, "a.test", "new")
		routetest.AddHost(t, s.client, "new", "one")
		s.Await(t, "a.test/", "new")
	})
}

// lbsync starts again with a registry that is away, one that is empty, and one in which it has missed a removal.
func TestOnlyRemovalsRemoveRoutes(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		web := routetest.AddHost(t, s.client, "web", "one")
		for _, name := range []route.Name{"b.test", "c.test", "d.test"} {
			routetest.Set(t, s.client, name, "web")
		}
		log, stop := s.run(t)
		s.shift(t, "web")
		nodetest.Remove(t, s.client, route.Name("d.test").Key())
		s.awaitAnswer(t, "d.test", "", "")
		check := func(when string, want ...string) {
			t.Helper()
			for i, request := range []string{"a.test/", "b.test/", "c.test/", "d.test/"} {
				if got := s.Get(t.Context(), request); got != want[i] {
					t.Errorf("%s: %s gets %q, want %q", when, request, got, want[i])
				}
			}
		}
		restart := func(endpoint string) {
			stop()
			s.Write(t, "lbsync.yaml", nodetest.Endpoints(endpoint)+"\n"+strings.SplitN(s.YAML, "\n", 2)[1])
			log, stop = s.run(t)
		}
		restart("http://" + nodetest.FreeAddress(t))
		lbtest.Eventually(t, waitLimit, "lbsync gives up on the registry", func() bool { return log.Has("failed to apply routes") })
		check("without a registry", "web", "web", "web", "default")

		empty, _ := nodetest.Run(t, node.Config{})
		s.client = nodetest.NewClient(t, empty.URL())
		nodetest.Set(t, s.client, route.Name("c.test").TombstoneKey(), "")
		restart(empty.URL())
		nodetest.Set(t, s.client, "/services/web/one", web.Addr)
		s.awaitAnswer(t, "a.test", "web", route.NotInRegistry)
		check("with an empty registry", "web", "web", "default", "default")

		stop()
		s.Daemon.Kill(t)
		s.Start(t)
		check("after a restart of the load balancer", "web", "web", "default", "default")
	})
}

// stopWithoutFiles ends the load balancer, and deletes the files that lbsync writes.
func (s routedSite) stopWithoutFiles(t *testing.T) {
	t.Helper()
	s.Daemon.Kill(t)
	for _, name := range []string{"routes.map", "pools.cfg", "conf.d/pools.conf"} {
		if err := os.RemoveAll(s.File(name)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestBalancerStartsBeforeTheFirstService(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		s.stopWithoutFiles(t)
		log, _ := s.run(t)
		lbtest.Eventually(t, waitLimit, "the first file", func() bool { return log.Has("wrote initial file") })
		s.Start(t)
		routetest.AddHost(t, s.client, "web", "one")
		s.shift(t, "web")
		s.Await(t, "a.test/", "web")
	})
}

// At its first start, lbsync knows no service of /services/* for a moment.
func TestFirstFileHasTheRegisteredServices(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		s.stopWithoutFiles(t)
		host := routetest.AddHost(t, s.client, "web", "one")
		log, _ := s.run(t)
		lbtest.Eventually(t, waitLimit, "a file with the host", func() bool {
			forHAProxy, _ := os.ReadFile(s.File("pools.cfg"))
			forNginx, _ := os.ReadFile(s.File("conf.d/pools.conf"))
			return strings.Contains(string(forHAProxy)+string(forNginx), host.Addr)
		})
		if log.Has("wrote initial file") {
			t.Error("lbsync wrote a file without servers first")
		}
	})
}

// Requests go where they went before until the load balancer has the service of a new route: at lbsync's first start, and when the
// service was registered while lbsync was stopped.
func TestNewRouteAwaitsRegisteredService(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		publish := func(service string) {
			routetest.AddHost(t, s.client, service, "one")
			routetest.Set(t, s.client, route.Name(service+".test"), service)
		}
		wantNoFailure := func(service string) {
			got := routetest.Default
			for deadline := time.Now().Add(waitLimit); got == routetest.Default && time.Now().Before(deadline); time.Sleep(3 * time.Millisecond) {
				got = s.Get(t.Context(), service+".test/")
			}
			if got != service {
				t.Errorf("%s.test is answered with %q", service, got)
			}
		}
		publish("first")
		_, stop := s.run(t)
		wantNoFailure("first")
		stop()

		publish("second")
		s.run(t)
		wantNoFailure("second")
	})
}

// A heldSource lists the services only when released is closed.
type heldSource struct {
	follow.Source
	released chan struct{}
}

func (s heldSource) List(ctx context.Context, prefix string) (follow.Listing, error) {
	if prefix == "/services" {
		select {
		case <-s.released:
		case <-ctx.Done():
		}
	}
	return s.Source.List(ctx, prefix)
}

// Only a listing shows that a service is unknown.
func TestNewRouteAwaitsTheListing(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t, "web")
	routetest.Set(t, s.client, "a.test", "nosuch")
	released := make(chan struct{})
	s.runWith(t, lbsyncd.Options{Source: func(cfg *config.Config) follow.Source {
		source, err := follow.ConfiguredSource(cfg, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Error(err)
		}
		return heldSource{source, released}
	}})
	s.awaitAnswer(t, "a.test", "", route.AwaitsHost)
	close(released)
	s.Await(t, "a.test/", "503")
}
