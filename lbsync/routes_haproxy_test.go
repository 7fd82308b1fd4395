package lbsync_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/route"
	"rollcall/internal/model/route/haproxyrules"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/lbtest"
)

func newRoutedHAProxy(t *testing.T, services ...string) routedSite {
	t.Helper()
	n, _ := nodetest.Run(t, node.Config{})
	s := routedSite{routetest.HAProxy(t, "lb1", n.URL(), routetest.AllowAll), nodetest.NewClient(t, n.URL())}
	for _, service := range services {
		routetest.AddHost(t, s.client, service, "one")
	}
	return s
}

// command sends one to a socket of HAProxy, and returns the reply.
func (s routedSite) command(t *testing.T, socket, command string) string {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "unix", s.File(socket))
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	fmt.Fprintln(conn, command)
	_ = conn.(*net.UnixConn).CloseWrite() // The reply shows a failure.
	reply, _ := io.ReadAll(conn)
	return string(reply)
}

func (s routedSite) worker(t *testing.T) string {
	t.Helper()
	_, rest, _ := strings.Cut(s.command(t, "admin.sock", "show info"), "\nPid: ")
	pid, _, _ := strings.Cut(rest, "\n")
	return pid
}

// keptConnection returns an idle connection to the serving worker.
func (s routedSite) keptConnection(t *testing.T) *http.Transport {
	t.Helper()
	kept := &http.Transport{}
	t.Cleanup(kept.CloseIdleConnections)
	s.GetWith(t.Context(), kept, "a.test/")
	return kept
}

func TestManyRoutesNeedNoReload(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t, "blue", "green")
	s.run(t)
	s.shift(t, "blue")
	worker, long := s.worker(t), strings.Repeat("x", 200)
	name := func(i int) route.Name { return route.Name(fmt.Sprintf("h%d.test/%s", i, long)) }
	for i := range 300 {
		routetest.Set(t, s.client, name(i), "green")
	}
	s.shift(t, "green")
	s.command(t, "admin.sock", "clear map "+s.File("routes.map")+"; add map "+s.File("routes.map")+" stray.test/ blue")
	s.Await(t, "stray.test/", routetest.Default)
	for i := range 300 {
		if got := s.Get(t.Context(), string(name(i))); got != "green" {
			t.Fatalf("route %d after the repair: got %q", i, got)
		}
	}
	if s.worker(t) != worker {
		t.Error("HAProxy was reloaded")
	}
}

func TestOldWorkersFollowRoutes(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t, "blue", "green")
	s.run(t)
	s.shift(t, "blue")
	first, second, third, fourth, worker := s.keptConnection(t), s.keptConnection(t), s.keptConnection(t), s.keptConnection(t), s.worker(t)
	routetest.AddHost(t, s.client, "new", "one")
	lbtest.Eventually(t, waitLimit, "a reload", func() bool { now := s.worker(t); return now != worker && now != "" })
	want := func(kept *http.Transport, service string) {
		t.Helper()
		if got := s.GetWith(t.Context(), kept, "a.test/"); got != service {
			t.Errorf("a connection to the old worker gets %q, want %q", got, service)
		}
	}
	s.shift(t, "blue=0 green=100")
	want(first, "green")
	s.shift(t, "blue=100 new=0") // A side without a share needs no servers there.
	want(fourth, "blue")
	s.shift(t, "green")

	routetest.Set(t, s.client, "a.test", "new") // The old worker has no such backend.
	s.awaitAnswer(t, "a.test", "new", route.OldWorkers)
	want(second, "green")
	routetest.Set(t, s.client, "b.test", "blue")
	s.awaitAnswer(t, "b.test", "blue", "")
	want(third, "green")
	s.awaitAnswer(t, "a.test", "new", "")
}

func TestRoutesWithoutRulesAreReported(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		s.Write(t, "lbsync.yaml", strings.Replace(s.YAML, "routes.map", "other.map", 1))
		s.Write(t, "nginx.conf", strings.Replace(lbtest.NginxConf(s.Path, s.Port), "frontends", "127.0.0.1:9", 1))
		routetest.AddHost(t, s.client, "web", "one")
		routetest.Set(t, s.client, "a.test", "web")
		nodetest.Set(t, s.client, route.Name("a.test").QuestionKey("id"), "")
		s.run(t)
		lbtest.Eventually(t, waitLimit, "the report names the cause", func() bool { return strings.Contains(s.report(t).Error, "add the route rules") })
		if answers := s.report(t).Answers; len(answers) > 0 {
			t.Errorf("answers: %v", answers)
		}
	})
}

func TestAnswersAreReadBack(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t, "web")
	s.Write(t, "lbsync.yaml", s.YAML+"timing: {drift: 1h}\n")
	s.run(t)
	s.shift(t, "web")
	s.command(t, "admin.sock", "del map "+s.File("routes.map")+" a.test/")
	s.awaitAnswer(t, "a.test", "web", "")
	if got := s.Get(t.Context(), "a.test/"); got != "web" {
		t.Errorf("got %q", got)
	}
}

// An earlier run has routed to a service whose name is that of the operator's backend now.
func TestOperatorsBackendIsNotInherited(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t, "web")
	own, _ := os.ReadFile(s.File("haproxy.cfg"))
	s.Write(t, "haproxy.cfg", string(own)+"backend admin\n    http-request return status 200 content-type text/plain string admin\n")
	s.Write(t, "routes.map", haproxy.MapHeader+"a.test/ admin\n# lbsync route a.test admin\n")
	routetest.Set(t, s.client, "a.test", "admin")
	s.run(t)
	s.awaitAnswer(t, "a.test", "admin", route.UnknownService)
	s.Await(t, "a.test/", "503")
}

func TestForeignMapIsNotReplaced(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t, "web")
	s.Write(t, "routes.map", "mine.test/ own.app\n")
	err := s.syncer(t).Once(t.Context())
	if text, _ := os.ReadFile(s.File("routes.map")); !errors.Is(err, lbsync.ErrForeign) || string(text) != "mine.test/ own.app\n" {
		t.Errorf("error %v, and the file is %q", err, text)
	}
}

// Without its state and with an empty registry, lbsync knows no host. HAProxy keeps those that it has.
func TestRoutesServeWhileServicesAreUnknown(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t, "web")
	_, stop := s.run(t)
	s.shift(t, "web")
	stop()
	if err := os.RemoveAll(s.File("state")); err != nil {
		t.Fatal(err)
	}
	nodetest.Remove(t, s.client, "/services/web/one")
	s.run(t)
	s.awaitAnswer(t, "a.test", "web", route.NotChecked)
	if got := s.Get(t.Context(), "a.test/"); got != "web" {
		t.Errorf("got %q", got)
	}
}

func TestOnceAppliesRoutes(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		routetest.AddHost(t, s.client, "web", "one")
		routetest.Set(t, s.client, "a.test", "web")
		previews, err := s.syncer(t).DryRun(t.Context())
		if err != nil || !strings.Contains(string(previews[len(previews)-1].After), "# lbsync route a.test web\n") || s.Get(t.Context(), "a.test/") != routetest.Default {
			t.Errorf("dry run: %v", err)
		}
		if err := s.syncer(t).Once(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := s.Get(t.Context(), "a.test/"); got != "web" {
			t.Errorf("got %q", got)
		}
	})
}

// streamThen starts a download from a service of its own. The result ends it, and returns the answer to the connection's next request.
func (s routedSite) streamThen(t *testing.T) func(host string) string {
	t.Helper()
	end := make(chan struct{})
	nodetest.Set(t, s.client, "/services/news/one", lbtest.Serve(t, "127.0.0.2:0", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/events" {
			w.(http.Flusher).Flush()
			select {
			case <-end:
				fmt.Fprint(w, "whole")
			case <-r.Context().Done():
			}
		}
	}))
	routetest.Set(t, s.client, "a.test/events", "news")
	s.awaitAnswer(t, "a.test/events", "news", "")
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, "127.0.0.1:"+s.Port)
	}
	visitor := &http.Client{Transport: &http.Transport{DialContext: dial, MaxConnsPerHost: 1}}
	t.Cleanup(visitor.CloseIdleConnections)
	get := func(host, path string) *http.Response { // All share one connection, as at a CDN.
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://a.test"+path, http.NoBody)
		req.Host = host
		resp, err := visitor.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	stream := get("a.test", "/events")
	return func(host string) string {
		close(end)
		if body, err := io.ReadAll(stream.Body); string(body) != "whole" {
			t.Errorf("the stream ends with %q, %v", body, err)
		}
		body, _ := io.ReadAll(get(host, "/").Body)
		return string(body)
	}
}

// A stream in an old worker that lacks the new service delays no answer. The request that follows it does not fail, and reaches the
// previous target only where the worker cannot redirect it.
func TestStreamInOldWorker(t *testing.T) {
	t.Parallel()
	for want, retry := range map[string]string{"new": haproxyrules.Retry, "blue": ""} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			s := newRoutedHAProxy(t, "blue")
			s.edit(t, haproxyrules.Retry, retry)
			s.run(t)
			s.shift(t, "blue")
			next := s.streamThen(t)
			routetest.AddHost(t, s.client, "new", "one")
			routetest.Set(t, s.client, "a.test", "new")
			s.Await(t, "a.test/", "new")
			s.awaitAnswer(t, "a.test", "new", "")
			if got := next("a.test"); got != want {
				t.Errorf("the next request gets %q", got)
			}
		})
	}
}

// All hosts that an old worker knows are replaced during a stream. The next request reaches a new one, with a route or without.
func TestStreamOutlivesAllHosts(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"a.test", "unrouted.test"} {
		t.Run(host, func(t *testing.T) {
			t.Parallel()
			s := newRoutedHAProxy(t, "blue")
			s.Write(t, "lbsync.yaml", s.YAML+"timing: {drift: 1h}\n")
			s.run(t)
			s.shift(t, "blue")
			s.edit(t, "default_backend default.app", "default_backend blue")
			next := s.streamThen(t)
			old := s.worker(t)
			s.edit(t, "", "")
			successor := lbtest.Serve(t, "127.0.0.3:0", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "successor") })
			nodetest.Set(t, s.client, "/services/blue/one", successor)
			lbtest.Eventually(t, waitLimit, "the old worker gives up the service", func() bool {
				return strings.Count(s.command(t, "master.sock", "@!"+old+" show map "+s.File("routes.map")), haproxy.Unavailable) == 2
			})
			if got := next(host); got != "successor" {
				t.Errorf("the next request gets %q", got)
			}
		})
	}
}

// edit changes haproxy.cfg, and reloads HAProxy.
func (s routedSite) edit(t *testing.T, old, next string) {
	t.Helper()
	text, _ := os.ReadFile(s.File("haproxy.cfg"))
	s.Write(t, "haproxy.cfg", strings.Replace(string(text), old, next, 1))
	worker := s.worker(t)
	s.Daemon.ReloadHAProxy(t)
	lbtest.Eventually(t, waitLimit, "a reload", func() bool { now := s.worker(t); return now != worker && now != "" })
}

func TestOwnRuleIsReportedWhileItRuns(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t, "blue")
	s.run(t)
	s.shift(t, "blue")
	const rule = "http-request deny if { hdr(host) a.test }"
	s.edit(t, routetest.OwnRules, rule)
	s.awaitAnswer(t, "a.test", "blue", route.Answered)
	s.edit(t, rule, "")
	s.awaitAnswer(t, "a.test", "blue", "")
}

// The default service of a new load balancer is loaded before those of the wildcard. It must not answer for them.
func TestNewBalancerSendsNoRoutedRequestToItsDefault(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t, "web", "api")
	routetest.Set(t, s.client, "api.test", "api")
	conf, err := os.ReadFile(s.File("haproxy.cfg"))
	if err != nil {
		t.Fatal(err)
	}
	s.Write(t, "haproxy.cfg", strings.Replace(string(conf), "default_backend default.app", "default_backend web", 1)) // for the first reload
	s.Write(t, "lbsync.yaml", strings.NewReplacer("services:\n", "services:\n  web: {prefix: /services/web}\n", "[all]", "[web, all]").Replace(s.YAML))
	s.run(t)
	got := ""
	for deadline := time.Now().Add(waitLimit); got != "api" && got != "web" && time.Now().Before(deadline); time.Sleep(3 * time.Millisecond) {
		got = s.Get(t.Context(), "api.test/")
	}
	if got != "api" {
		t.Errorf("api.test is answered with %q", got)
	}
}
