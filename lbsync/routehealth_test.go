package lbsync_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/route"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/applied"
	"rollcall/lbsync/lbtest"
)

// switchableHost registers a host whose health check and listener can fail.
func (s routedSite) switchableHost(t *testing.T, service string) (failCheck *atomic.Bool, server *httptest.Server) {
	t.Helper()
	failCheck = new(atomic.Bool)
	server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/health" && failCheck.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprint(w, service)
	}))
	t.Cleanup(server.Close)
	nodetest.Set(t, s.client, "/services/"+service+"/one", server.Listener.Addr().String())
	return failCheck, server
}

func TestHealthySideServes(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		routetest.AddHost(t, s.client, "blue", "one")
		failCheck, green := s.switchableHost(t, "green")
		s.run(t)
		s.shift(t, "blue=0 green=100")
		if s.Kind == "haproxy" { // Alone, green would fail open.
			failCheck.Store(true)
			s.awaitAnswer(t, "a.test", "blue=0 green=100", route.NoHealthyHost)
			if _, n := s.sides(t, 40); n > 0 {
				t.Errorf("green fails its check, and gets %d clients", n)
			}
			failCheck.Store(false)
			s.Await(t, "a.test/", "green")
		}
		green.Close() // It stays registered.
		s.awaitAnswer(t, "a.test", "blue=0 green=100", route.NoHealthyHost)
		s.sides(t, 40)
	})
}

// say registers the one host of a service again, with the state that its agent would give it.
func (s routedSite) say(t *testing.T, service, addr, state string) {
	t.Helper()
	nodetest.Set(t, s.client, "/services/"+service+"/one", fmt.Sprintf(`{"addr":%q,"state":%q}`, addr, state))
}

// awaitSides waits until 16 clients reach exactly some services. No request may fail meanwhile.
func (s routedSite) awaitSides(t *testing.T, want string) {
	t.Helper()
	nodetest.Eventually(t, want, func() string {
		var blue, green string
		for i := range 16 {
			switch got := s.GetFrom(t.Context(), fmt.Sprintf("127.1.0.%d", 1+i), "a.test/"); got {
			case "blue":
				blue = got
			case "green":
				green = got
			default:
				t.Fatalf("on the way to %s, a client got %q", want, got)
			}
		}
		return strings.TrimSpace(blue + " " + green)
	})
}

func TestBetterSideServes(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		blue, green := routetest.AddHost(t, s.client, "blue", "one"), routetest.AddHost(t, s.client, "green", "one")
		s.run(t)
		s.shift(t, "blue=50 green=50")
		for _, step := range []struct{ service, addr, state, want string }{
			{"green", green.Addr, "down", "blue"},
			{"blue", blue.Addr, "down", "blue green"}, // Both fail open.
			{"green", green.Addr, "drain", "green"},
			{"blue", blue.Addr, "up", "blue"},
			{"green", green.Addr, "up", "blue green"},
		} {
			s.say(t, step.service, step.addr, step.state)
			s.awaitSides(t, step.want)
		}
	})
}

// HAProxy has taken a canary out while lbsync was away. Failing open brings it back for its own route, but never for the split.
func TestFailingOpenReturnsNoClientsToAFailedSide(t *testing.T) {
	t.Parallel()
	for _, registry := range []string{"answers", "is down", "hangs"} {
		t.Run("the registry "+registry, func(t *testing.T) {
			t.Parallel()
			s := newRoutedHAProxy(t)
			blueFails, _ := s.switchableHost(t, "blue")
			greenFails, _ := s.switchableHost(t, "green")
			routetest.Set(t, s.client, "b.test", "green")
			_, stop := s.run(t)
			s.shift(t, "blue=1 green=99")
			if stop(); registry != "answers" {
				silent := httptest.NewUnstartedServer(nil)
				t.Cleanup(silent.Close)
				addr := map[string]string{"is down": nodetest.FreeAddress(t), "hangs": silent.Listener.Addr().String()}[registry]
				s.Write(t, "lbsync.yaml", nodetest.Endpoints("http://"+addr)+"\n"+strings.SplitN(s.YAML, "\n", 2)[1])
			}
			greenFails.Store(true)
			s.Await(t, "b.test/", "503")

			_, stop = s.run(t)
			for open, end := 0, time.Now().Add(time.Minute); open < 100; time.Sleep(5 * time.Millisecond) {
				if got := s.Get(t.Context(), "a.test/"); got != "blue" || time.Now().After(end) {
					t.Fatalf("the split's client got %q, and green has answered %d requests of its own route", got, open)
				}
				if s.Get(t.Context(), "b.test/") == "green" {
					open++
				}
			}
			greenFails.Store(false)
			s.Await(t, "a.test/", "green")
			greenFails.Store(true)
			s.Await(t, "a.test/", "blue")
			greenFails.Store(false)
			s.Await(t, "a.test/", "green")

			stop() // If both sides are out, neither waits for the other.
			blueFails.Store(true)
			greenFails.Store(true)
			s.Await(t, "a.test/", "503")
			s.run(t)
			s.Await(t, "a.test/", "green")
		})
	}
}

// The last host of a side has deregistered and is about to stop. After a restart, lbsync finds it in its saved pool, and it passes its check.
// It gets clients only if the other side is worse, or when it registers again.
func TestRestartReturnsNoClientsToAStoppingSide(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t)
	blue, green := routetest.AddHost(t, s.client, "blue", "one"), routetest.AddHost(t, s.client, "green", "one")
	_, stop := s.run(t)
	s.shift(t, "blue=50 green=50")
	nodetest.Remove(t, s.client, "/services/green/one")
	s.awaitSides(t, "blue")
	s.restartLater(t, stop)
	routetest.Set(t, s.client, "b.test", "green")
	s.awaitAnswer(t, "b.test", "green", route.NoHealthyHost)
	lbtest.Eventually(t, time.Minute, "green has passed its check", func() bool {
		return s.report(t).ReadinessOf("green") == route.Terminating
	})
	s.awaitSides(t, "blue")
	s.say(t, "blue", blue.Addr, "down")
	s.awaitSides(t, "green")
	s.say(t, "blue", blue.Addr, "up")
	s.awaitSides(t, "blue")
	s.say(t, "green", green.Addr, "up")
	s.awaitSides(t, "blue green")
}

// restartLater restarts lbsync after it has saved its pools with a later index, so that it does not read the previous removals again.
func (s routedSite) restartLater(t *testing.T, stop func()) {
	t.Helper()
	routetest.AddHost(t, s.client, "other", "one")
	routetest.Set(t, s.client, "b.test", "other")
	s.awaitAnswer(t, "b.test", "other", "")
	stop()
	s.run(t)
}

// The reports on which "registry route set" relies never call a service healthy that has not passed a check.
func TestUncheckedIsNotHealthy(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t)
	routetest.AddHost(t, s.client, "blue", "one")
	s.run(t)
	s.shift(t, "blue")
	nodetest.Set(t, s.client, "/services/closed/one", nodetest.FreeAddress(t))
	s.say(t, "sick", routetest.AddHost(t, s.client, "other", "one").Addr, "down")
	nodetest.Eventually(t, "true", func() string {
		r := s.report(t)
		if r.IsHealthy("closed") || r.IsHealthy("sick") {
			t.Fatalf("report: %s", r.Text())
		}
		return strconv.FormatBool(r.Has("closed") && r.ReadinessOf("closed") == route.Unready && r.Has("sick") && r.IsHealthy("other"))
	})
}

func TestHostsRouteWaitsForItsService(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, `[{domains: [a.test], services: ["*"], from_hosts: true}]`, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		routetest.AddHost(t, s.client, "web", "one")
		s.run(t)
		s.shift(t, "web")
		nodetest.Set(t, s.client, route.Name("a.test/new").HostKey(), "new")
		s.awaitAnswer(t, "a.test/new", "", route.AwaitsHost)
		routetest.AddHost(t, s.client, "new", "one")
		nodetest.Eventually(t, "new", func() string {
			got := s.Get(t.Context(), "a.test/new")
			if got != "web" && got != "new" {
				t.Fatalf("a request got %q", got)
			}
			return got
		})
	})
}

// HAProxy needs no lbsync to return to a side that has recovered.
func TestSpareSideServesWithoutLbsync(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t)
	_, blue := s.switchableHost(t, "blue")
	failCheck, _ := s.switchableHost(t, "green")
	_, stop := s.run(t)
	s.shift(t, "blue=50 green=50")
	failCheck.Store(true)
	s.awaitSides(t, "blue")
	stop()
	failCheck.Store(false)
	blue.Close()
	s.Await(t, "a.test/", "green")
}

// A Unix socket has no client's address to select a side by.
func TestSideWithoutShareGetsNoSocketClient(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t, "blue", "green")
	conf, err := os.ReadFile(s.File("haproxy.cfg"))
	if err != nil {
		t.Fatal(err)
	}
	s.Daemon.Kill(t)
	s.Write(t, "haproxy.cfg", strings.Replace(string(conf), "127.0.0.1:"+s.Port, "127.0.0.1:"+s.Port+","+s.File("http.sock"), 1))
	s.Start(t)
	s.run(t)
	socket := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", s.File("http.sock"))
	}}
	for target, want := range map[string]string{"blue=0 green=100": "green", "blue=100 green=0": "blue"} {
		s.shift(t, target)
		if got := s.GetWith(t.Context(), socket, "a.test/"); got != want {
			t.Errorf("%s: got %q", target, got)
		}
	}
}

// An agent stops the last host of a service soon after the load balancers have said that they have no other. So they say that only when
// the other side has its clients, or is no better.
func TestLastHostLeavesAfterItsShare(t *testing.T) {
	t.Parallel()
	s := editedNginx(t)
	s.standIn(t, "while [ -s held ]; do sleep 0.05; done")
	blue, green := routetest.AddHost(t, s.client, "blue", "one"), routetest.AddHost(t, s.client, "green", "one")
	mayStop := func(service string, limit time.Duration) error {
		w, err := applied.New(s.client, applied.Options{
			Key: "/services/" + service + "/one", Gone: true, ValueIsUnique: true, Min: 1, Reports: dirs.Reports, Progress: io.Discard,
		})
		if err != nil {
			t.Fatal(err)
		}
		return w.WaitOrLast(t.Context(), limit)
	}
	s.run(t)
	s.shift(t, "blue=50 green=50")
	time.Sleep(time.Second) // After a quiet time, a change of a pool is ahead of that of the routes.
	s.Write(t, "held", "yes")
	s.say(t, "green", green.Addr, "drain")
	if mayStop("green", time.Second) == nil {
		t.Error("green may stop before nginx has reloaded")
	}
	s.Write(t, "held", "")
	if err := mayStop("green", time.Minute); err != nil {
		t.Fatal(err)
	}
	s.awaitSides(t, "blue")
	s.say(t, "blue", blue.Addr, "drain")
	if err := mayStop("blue", time.Minute); err != nil {
		t.Error(err)
	}
}

// nginx's routes answer 503 while the only host of their service restarts. For some seconds its upstream keeps the host, so the host's
// return changes only the routes.
func TestReturningHostIsAppliedWithItsRoutes(t *testing.T) {
	t.Parallel()
	for name, pace := range map[string]string{"immediate": "{}", "paced": "{min_gap: 2s, per_minute: 20}"} {
		for _, absence := range []string{"down", "deregistered"} {
			t.Run(absence+" "+name, func(t *testing.T) {
				t.Parallel()
				s := editedNginx(t)
				s.Write(t, "lbsync.yaml", s.YAML+"    reloads: "+pace+"\n")
				s.restartOnlyHost(t, absence == "deregistered")
				w, err := applied.New(s.client, applied.Options{Key: "/services/green/one", Min: 1, Reports: dirs.Reports, Progress: io.Discard})
				if err != nil {
					t.Fatal(err)
				}
				if err := w.Wait(t.Context(), time.Minute); err != nil {
					t.Fatal(err)
				}
				if got := s.Get(t.Context(), "a.test/"); got != "green" {
					t.Errorf("the host counts as applied, and its route answers %q", got)
				}
			})
		}
	}
}

// restartOnlyHost runs lbsync with a route to the service green, and stops its host until the route answers 503.
func (s routedSite) restartOnlyHost(t *testing.T, deregisters bool) {
	t.Helper()
	_, host := s.switchableHost(t, "green")
	addr := host.Listener.Addr().String()
	s.say(t, "green", addr, "up")
	routetest.Set(t, s.client, "a.test", "green")
	s.run(t)
	s.Await(t, "a.test/", "green")
	routetest.Set(t, s.client, "b.test", "green") // With one more reload, even a failover has to keep the pace.
	s.Await(t, "b.test/", "green")
	host.Close()
	if deregisters {
		nodetest.Remove(t, s.client, "/services/green/one")
	} else {
		nodetest.Set(t, s.client, "/services/green/one", fmt.Sprintf(`{"addr":%q,"state":"down","check":"connection refused"}`, addr))
	}
	s.Await(t, "a.test/", "503")
	time.Sleep(500 * time.Millisecond) // After a quiet time, a change of a pool starts a round immediately.

	lbtest.Serve(t, addr, host.Config.Handler.ServeHTTP)
	s.say(t, "green", addr, "up")
}
