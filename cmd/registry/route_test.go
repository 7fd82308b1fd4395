package main

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"rollcall/internal/fleet/route"
	"rollcall/internal/fleet/traffic"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/config"
	"rollcall/lbsync/reports"
	"rollcall/registry/client"
)

const reportRoot = config.DefaultReport

// router returns the report of a load balancer that allows all routes, and has the services blue, green and idle. Idle has no healthy host.
func router(name string) route.Report {
	return route.Report{
		Name: name, Kind: "haproxy", Config: "/etc/lb.cfg", Member: "0000000" + name[len(name)-1:],
		Limits:   route.Limits{{Domains: []string{"*"}, Services: []string{"*"}, FromHosts: true}},
		Services: []string{"blue", "green", "idle"}, Unhealthy: []string{"idle"},
	}
}

// limited returns such a report with one rule.
func limited(name, domain, service string) route.Report {
	r := router(name)
	r.Limits = route.Limits{{Domains: []string{domain}, Services: []string{service}}}
	return r
}

func memberOf(r route.Report) reports.Member {
	return reports.Member{ID: r.Member, Name: r.Name, Config: r.Config, Routes: true}
}

func (f fleet) enrol(m reports.Member) {
	f.t.Helper()
	nodetest.Set(f.t, f.Client, m.Key(reportRoot), m.Text())
}

// publish writes reports with their members.
func (f fleet) publish(all ...route.Report) {
	f.t.Helper()
	for _, r := range all {
		nodetest.Set(f.t, f.Client, r.Key(reportRoot), r.Text())
		f.enrol(memberOf(r))
	}
}

// routeKeys returns the keys directly below the directory of routes.
func (f fleet) routeKeys() (keys []string) {
	if resp, err := f.Get(f.t.Context(), route.Dir, client.GetOptions{Sorted: true}); err == nil {
		for _, n := range resp.Node.Nodes {
			keys = append(keys, path.Base(n.Key))
		}
	}
	return keys
}

// A routeWait is a command that waits for the route a.test.
type routeWait struct {
	fleet
	done     chan outcome
	question string
}

func (f fleet) startWait(line string) *routeWait {
	w := &routeWait{fleet: f, done: make(chan outcome, 1)}
	go func() { w.done <- f.registry(line) }()
	return w
}

// asked waits for the command's question.
func (w *routeWait) asked() *routeWait {
	w.t.Helper()
	nodetest.Eventually(w.t, "true", func() string {
		for _, key := range w.routeKeys() {
			if _, id, _ := route.ParseMark(key); id != "" {
				w.question = id
			}
		}
		return strconv.FormatBool(w.question != "")
	})
	return w
}

func (w *routeWait) answer(r route.Report, service string, fault route.Fault) {
	w.t.Helper()
	target, _ := route.ParseTarget(service)
	r.Answers = map[string]route.State{w.question: {Name: "a.test", Target: target, Fault: fault}}
	w.publish(r)
}

func (w *routeWait) ends(code int, parts ...string) {
	w.t.Helper()
	got := <-w.done
	for _, part := range parts {
		if got.code != code || !strings.Contains(got.stdout+got.stderr, part) {
			w.t.Errorf("exit code %d, want %d and %q:\n%s%s", got.code, code, part, got.stdout, got.stderr)
		}
	}
}

func TestRouteSetRefuses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		f.want("route set https://a.test blue", exitFailure, "without a scheme")
		f.want("route set a.test blue=90 green=20", exitFailure, "add up to 100")
		f.want("route set a.test", exitFailure, "name and service required")
		f.want("route set a.test blue --wait -1s", exitFailure, "must be positive")
		f.want("route set a.test blue", exitRefused, "no load balancer takes routes", "routes_map")
		f.enrol(memberOf(router("lb1")))
		f.want("route set a.test blue", exitRefused, "--forget lb1.00000001")
		f.publish(limited("lb1", "a.test", "blue"))
		f.want("route set b.test blue --wait 1h", exitRefused, "does not list the domain", "add a rule")
		f.want("route set a.test green", exitRefused, "does not allow service green")
		f.publish(router("lb1"))
		f.want("route set a.test gren", exitRefused, "did you mean green?")
		f.want("route set a.test blue=100 gren=0 --wait 200ms", exitRefused, "did you mean green?", "--force")
		if keys := f.routeKeys(); keys != nil {
			t.Errorf("refused commands wrote %v", keys)
		}

		f.want("route set *.a.test blue", 0)
		for _, name := range []string{"*.a.test", "x.a.test", "x.a.test/api"} {
			f.want("route set "+name+" idle", exitRefused, "requests that blue serves now would get 503 on lb1 lb.cfg")
		}
		f.want("route set *.a.test green=0 idle=100", 0, "Warning:  lb1 lb.cfg: service idle has no healthy host") // The other side serves.
		f.want("route set new.test idle", exitRefused, "service idle has no healthy host")                         // A default backend may have these requests.
		f.want("route set x.a.test/.well-known/acme-challenge idle", 0)                                            // Its client listens later.
		f.want("route set *.a.test gone --force", 0)
		f.want("route set *.a.test gone", 0, "(unchanged)")
	})
}

// withGreen returns the report of a load balancer at which green has not passed its check.
func withGreen(readiness route.Readiness) route.Report {
	r := router("lb1")
	r.Unhealthy, r.Readiness = []string{"green", "idle"}, map[string]route.Readiness{"green": readiness}
	return r
}

func TestRouteSetNeedsAPassedCheck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		f.publish(router("lb1"))
		f.want("route set a.test blue", 0)
		for _, readiness := range []route.Readiness{route.FailsOpen, route.Terminating} {
			f.publish(withGreen(readiness))
			f.want("route set a.test green", exitRefused, "service green has no healthy host")
			f.want("route set a.test blue=90 green=10 --wait 100ms", exitRefused, "service green has no healthy host")
		}
		f.want("route set b.test green --force", 0)
		f.want("why http://b.test", 0, "green gets 100% of the clients as a last resort")

		f.publish(withGreen(route.Unchecked))
		f.want("route set a.test green --wait 100ms", exitRefused, "no host of service green has passed a check yet")
		w := f.startWait("route set a.test green")
		f.want("get /_routes/a.test", 0, "blue")
		f.publish(router("lb1"))
		w.ends(0, "a.test: green")
	})
}

// nginx only connects to hosts, so it cannot say whether they would pass the check of a HAProxy that is silent.
func TestRouteSetWithASilentBalancer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, nginx := newMemoryFleet(t), router("lb2")
		nginx.Kind, nginx.Config = "nginx", "/etc/pools.conf"
		f.publish(nginx)
		f.enrol(memberOf(router("lb1")))
		isWritten := func(target string) {
			t.Helper()
			f.registry("route set a.test " + target + " --wait 100ms")
			if got := f.want("get /_routes/a.test", 0); got != target+"\n" {
				t.Errorf("the route leads to %q, want %s", got, target)
			}
		}
		f.want("route set a.test blue=90 green=10", 0)
		isWritten("blue") // The rollback of a canary.
		f.want("route set a.test green --wait 100ms", exitRefused, "service green", "--forget lb1.00000001", "--force")

		f.publish(router("lb3"))
		isWritten("green") // Another HAProxy has checked it.
		f.want("balancers --forget lb1.00000001", 0)
		f.want("balancers --forget lb3.00000003", 0)
		nginx.Name, nginx.Member = "lb4", "00000004"
		f.enrol(memberOf(nginx))
		isWritten("blue") // A second nginx knows no more than the first.
	})
}

func TestRouteSetRefusesFailingRequests(t *testing.T) {
	t.Parallel()
	f, lb := newFleet(t), router("lb1")
	count := func(green traffic.Service) {
		summary := traffic.Summary{Name: lb.Name, Config: lb.Config, Member: lb.Member, Services: map[string]traffic.Service{"green": green}}
		nodetest.Set(t, f.Client, traffic.Dir(reportRoot)+"/lb1", summary.Text())
	}
	f.publish(lb)
	f.want("route set a.test blue=50 green=50", 0)
	for _, verdict := range []traffic.Verdict{traffic.Failing, traffic.Hanging} {
		count(traffic.Service{Verdict: verdict})
		f.want("route set a.test green", exitRefused, "most requests to service green fail or hang on lb1 lb.cfg", "--force")
	}
	f.want("route set a.test blue=90 green=10", 0) // A step back.
	count(traffic.Service{Verdict: traffic.Failing, Past: true})
	f.want("route set a.test green", 0)
}

func TestRouteUndo(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	lb := router("lb1")
	lb.Problems = []route.State{{Name: "kept.test", Target: route.To("blue"), Fault: route.Fault{Reason: route.NotInRegistry}}}
	f.publish(lb)
	nodetest.Set(t, f.Client, route.Name("host.test").HostKey(), "blue")
	for _, c := range [][2]string{
		{"set *.A.test./x/ green=10 blue=90", "*.a.test/x: blue=90 green=10\nTo undo: registry route rm '*.a.test/x'\n"},
		{"set *.a.test/x green", "*.a.test/x: green (was blue=90 green=10)\nTo undo: registry route set '*.a.test/x' blue=90 green=10\n"},
		{"set *.a.test/x green", "*.a.test/x: green (unchanged)\n"},
		{"rm *.a.test/x --endpoints " + f.url, "*.a.test/x: removed (was green)\nTo undo: registry route set '*.a.test/x' green --endpoints=" + f.url + "\n"},
		{"rm *.a.test/x", "*.a.test/x: removed\n"},
		{"set host.test green", "host.test: green (was blue, created by a host)\nTo undo: registry route set host.test blue\n"},
		{"rm host.test --json", `{"name":"host.test","target":"","previous":"green","undo":"registry route set host.test green"}` + "\n"},
		{"rm kept.test", "kept.test: removed (was blue)\nTo undo: registry route set kept.test blue\n"},
	} {
		if got := f.want("route "+c[0], 0); got != c[1] {
			t.Errorf("route %s prints %q, want %q", c[0], got, c[1])
		}
	}
	f.want("get /_routes/kept.test@removed", 0)
	f.want("get /_routes/from_hosts/host.test", exitRefused)
	f.want("route rm none.test", exitRefused, "route none.test not found")
	lb.MoreProblems = 1 // It may be one of those.
	f.publish(lb)
	f.want("route rm none.test", 0)
}

func TestRouteRmTakesInvalidKeysAsListed(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.publish(router("lb1"))
	nodetest.Set(t, f.Client, "/web/fe1", "10.0.1.1:80")
	for _, key := range []string{"a.test/api", "A.test", "from_hosts/b_c", "x\x1by", strings.Repeat("l", 200), "value.test"} {
		nodetest.Set(t, f.Client, route.Dir+"/"+key, "not a target")
	}
	f.want("route set a.test blue", exitRefused, "is a directory")
	f.want("route rm /_routes/../web/fe1", exitRefused, "not found")
	for _, line := range strings.Split(strings.TrimSpace(f.want("route ls", 0, "invalid name", "invalid target")), "\n")[1:] {
		f.want("route rm "+strings.Fields(line)[0], 0, "removed")
	}
	f.want("route ls --json", 0, "[]\n")
	f.want("route set a.test blue", 0)
}

func TestRouteChangesListNoRoutes(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.publish(router("lb1"))
	to, err := url.Parse(f.url)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if key := path.Clean(strings.TrimPrefix(r.URL.Path, "/v2/keys")); key == route.Dir || key == route.HostsDir {
			t.Errorf("%s %s", r.Method, r.URL)
		}
		httputil.NewSingleHostReverseProxy(to).ServeHTTP(w, r)
	}))
	defer proxy.Close()
	f.url = proxy.URL
	f.want("route set a.test blue", 0)
	f.want("route set a.test/x idle", exitRefused)
	f.want("why http://a.test/x", 0)
	f.want("route rm a.test", 0)
}

func TestRouteWait(t *testing.T) {
	t.Parallel()
	var none route.Fault
	otherDomain := route.Fault{Reason: route.OtherDomain}
	lb1, lb2 := router("lb1"), router("lb2")
	for name, c := range map[string]struct {
		wait  string
		act   func(w *routeWait)
		code  int
		parts []string
	}{
		"stopped, feed and other domain": {"1h", func(w *routeWait) {
			stopped, feed := lb2, router("lb3")
			stopped.Stopped, feed.Kind = true, route.KindFeed
			w.answer(feed, "green", none)
			w.answer(stopped, "green", route.Fault{Reason: route.NoHealthyHost, Detail: "green"})
			w.answer(limited("lb1", "b.test", "*"), "", otherDomain)
		}, 0, []string{"lb1 lb.cfg: does not serve this domain", "lb2 lb.cfg: is stopped", "lb3 feed: offers green"}},
		"only other domains": {"1h", func(w *routeWait) {
			w.answer(limited("lb1", "b.test", "*"), "", otherDomain)
			w.answer(limited("lb2", "b.test", "*"), "", otherDomain)
		}, exitTimeout, []string{"no load balancer lists the domain"}},
		"one does not publish the service": {"1h", func(w *routeWait) {
			w.answer(limited("lb1", "*", "web"), "", route.Fault{Reason: route.ServiceDenied, Detail: "green"})
			w.answer(lb2, "green", none)
		}, 0, []string{"lb1 lb.cfg: does not publish this route", "lb2 lb.cfg: serves green"}},
		"the operator's rule wins": {"1h", func(w *routeWait) {
			w.answer(lb1, "green", route.Fault{Reason: route.Shadowed, Detail: "lb.cfg:3"})
		}, exitTimeout, []string{"own configuration takes all its requests: lb.cfg:3"}},
		"unsafe rule": {"1h", func(w *routeWait) {
			unsafe := lb1
			unsafe.Problems = []route.State{{Name: "a.test", Target: route.To("green"), Fault: route.Fault{Reason: route.UnsafeRule, Detail: "lb.cfg:3"}}}
			w.answer(unsafe, "green", none)
			w.answer(lb2, "green", none)
		}, 0, []string{"Warning:  lb1 lb.cfg: a request can bypass an access rule"}},
		"previous target and old workers": {"3s", func(w *routeWait) {
			w.answer(lb1, "blue", none)
			w.answer(lb2, "green", route.Fault{Reason: route.OldWorkers})
		}, exitTimeout, []string{"lb1 lb.cfg: still has blue", "lb2 lb.cfg: an old worker", "To undo: registry route set a.test blue --wait=3s"}},
		"denied": {"1h", func(w *routeWait) {
			w.answer(lb1, "blue", route.Fault{Reason: route.ServiceDenied, Detail: "green"})
		}, exitTimeout, []string{"does not allow service green"}},
		"denied until the change arrives": {"1h", func(w *routeWait) {
			w.answer(lb1, "", route.Fault{Reason: route.ServiceDenied, Detail: "blue"})
			w.answer(lb2, "green", none)
			w.answer(lb1, "green", none)
		}, 0, []string{"lb1 lb.cfg: serves green"}},
		"silent": {"3s", func(w *routeWait) {
			nodetest.Remove(w.t, w.Client, lb2.Key(reportRoot))
			w.answer(lb1, "green", none)
		}, exitUnknown, []string{"cannot confirm", "registry balancers --forget lb2.00000002"}},
		"vanished": {"3s", func(w *routeWait) {
			nodetest.Remove(w.t, w.Client, lb2.Key(reportRoot))
			nodetest.Remove(w.t, w.Client, memberOf(lb2).Key(reportRoot))
			w.answer(lb1, "green", none)
		}, exitUnknown, []string{"lb2 lb.cfg: it vanished", "--forget lb2.00000002"}},
		"forgotten": {"1h", func(w *routeWait) {
			w.answer(lb1, "green", none)
			w.want("balancers --forget lb2.00000002", 0)
		}, 0, []string{"serves green"}},
		"routes turned off": {"3s", func(w *routeWait) {
			off := memberOf(lb2)
			off.Routes = false
			w.enrol(off)
			w.answer(lb1, "green", none)
		}, 0, []string{"serves green"}},
		"overwritten": {
			"1h", func(w *routeWait) { w.want("route set a.test blue=50 green=50", 0) },
			exitTimeout,
			[]string{"somebody else has changed it to blue=50 green=50"},
		},
		"undone": {"1h", func(w *routeWait) { w.want("route set a.test blue", 0) }, exitTimeout, []string{"somebody else has undone"}},
		"question lost": {"1h", func(w *routeWait) {
			nodetest.Remove(w.t, w.Client, route.Name("a.test").QuestionKey(w.question))
			w.question = ""
			w.asked().answer(lb1, "green", none)
			w.answer(lb2, "green", none)
		}, 0, []string{"serves green"}},
		"without routes": {"1h", func(w *routeWait) {
			w.answer(lb1, "green", none)
			w.answer(lb2, "green", none)
		}, 0, []string{"routes are off on lb9 lb.cfg, which"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newMemoryFleet(t)
				f.publish(lb1, lb2)
				f.enrol(reports.Member{ID: "00000009", Name: "lb9", Config: "/lb.cfg", Prefixes: []string{"/g"}})
				f.put("lb9", 0, reports.Report{Version: 1, Name: "lb9", Config: "/lb.cfg", Member: "00000009", Service: "green", Prefix: "/g"})
				f.want("route set a.test blue", 0)
				w := f.startWait("route set a.test green --wait " + c.wait).asked()
				c.act(w)
				w.ends(c.code, c.parts...)
				if keys := f.routeKeys(); len(keys) != 1 {
					t.Errorf("the question stays: %v", keys)
				}
			})
		})
	}
}

func TestRouteWaitWritesWhenAllAreReady(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		late, other := router("lb2"), limited("lb3", "b.test", "*")
		late.Services, other.Services = []string{"blue"}, nil
		f.publish(router("lb1"), late, other)
		f.want("route set a.test green --wait 200ms", exitRefused, "not all load balancers are ready (lb2 lb.cfg: the load balancer has no HTTP service green)")
		f.want("route set a.test idle --wait 200ms", exitRefused, "service idle has no healthy host")
		f.want("route set c.test green", 0, "Warning:  lb2 lb.cfg: the load balancer has no HTTP service green")
		f.want("get /_routes/a.test", exitRefused)

		w := f.startWait("route set a.test green --wait 1h")
		f.publish(router("lb2"))
		w.asked().answer(router("lb1"), "green", route.Fault{})
		w.answer(router("lb2"), "green", route.Fault{})
		w.answer(other, "", route.Fault{Reason: route.OtherDomain})
		w.ends(0, "serves green")
	})
}

func TestRouteWaitSurvivesItsNode(t *testing.T) {
	t.Parallel()
	second, _ := nodetest.Run(t, nodetest.Joining("n2"))
	first, stop := nodetest.Run(t, nodetest.Joining("n1", second))
	nodetest.WaitReady(t, first)
	nodetest.WaitReady(t, second)
	nodetest.WaitMembers(t, first, "n1", "n2")
	f := fleet{t: t, url: first.URL() + "," + second.URL(), Client: nodetest.NewClient(t, second.URL())}
	f.publish(router("lb1"))
	w := f.startWait("route set a.test green --wait 30s").asked()
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	w.answer(router("lb1"), "green", route.Fault{})
	w.ends(0, "serves green")
}

func TestRouteNeedsOnlyItsOwnKeys(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	rules := fmt.Sprintf(`{tokens: {team: "%x", ops: "%x"}, rules: [{role: host, token: team, keys: ["/_routes/a.test*"]}, {role: admin, token: ops}]}`,
		sha256.Sum256([]byte("team")), sha256.Sum256([]byte("ops")))
	for name, text := range map[string]string{"access.yaml": rules, "token": "team"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n, _ := nodetest.Run(t, node.Config{Name: "n1", Access: filepath.Join(dir, "access.yaml")})
	admin, err := client.New([]string{n.URL()}, client.Options{Token: func() (string, error) { return "ops", nil }})
	if err != nil {
		t.Fatal(err)
	}
	f, token := fleet{t: t, url: n.URL(), Client: admin}, " --token-file "+filepath.Join(dir, "token")
	f.publish(router("lb1"))
	f.want("route set b.test blue"+token, exitRefused, "needs a rule")
	f.want("route set a.test/api blue"+token, 0)
	for _, c := range [][2]string{{"set a.test blue", "blue"}, {"rm a.test", ""}} {
		w := f.startWait("route " + c[0] + " --wait 30s" + token).asked()
		w.answer(router("lb1"), c[1], route.Fault{})
		w.ends(0, "lb1 lb.cfg: ")
	}
}

func TestWhyURL(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.want("why https://a.test", 0, "No load balancer takes routes")
	f.want("why https:///x", exitFailure, "host name required")
	f.want("why https://a.test/%zz", exitFailure, "invalid URL")
	f.publish(router("lb1"), router("lb2"), limited("lb3", "a.test", "idle"), limited("lb4", "b.test", "*"))
	f.enrol(memberOf(router("lb5")))
	nodetest.Set(t, f.Client, "/_routes/a.test", "idle")
	nodetest.Set(t, f.Client, "/_routes/a.test:api", "blue=10 idle=90")
	nodetest.Set(t, f.Client, "/_routes/from_hosts/c.test", "gone")
	const want = `lb1 lb.cfg, lb2 lb.cfg: route a.test/api -> blue=10 idle=90
  blue gets 100% of the clients
  service idle has no healthy host
lb3 lb.cfg: 503 from route a.test -> idle
  service idle has no healthy host
  route a.test/api would match, but is refused: routes in lbsync.yaml does not allow service blue for this name
lb4 lb.cfg: no route matches; the load balancer's own configuration decides
  route a.test/api would match, but is refused: routes in lbsync.yaml does not list the domain
  route a.test would match, but is refused: routes in lbsync.yaml does not list the domain
lb5 lb.cfg: unknown: its lbsync is not reporting; if the load balancer was removed permanently, run "registry balancers --forget lb5.00000005"
Your own rules in a load balancer's configuration win over routes, and are not shown.
`
	if got := f.want("why https://a.test/api/x", 0); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
	f.want("why HTTP://A.test/%61pi", 0, "lb3 lb.cfg: 503 from route a.test -> idle")
	f.want("why http://a.test:80/apix --json", 0, `"route":"a.test","target":"idle","unavailable":true`)
	waiting := router("lb1")
	waiting.Problems = []route.State{{Name: "c.test", Fault: route.Fault{Reason: route.AwaitsHost, Detail: "gone"}}}
	f.publish(waiting)
	f.want("why http://c.test", 0, "no route matches", "route c.test would match; it takes effect once the load balancer has checked a host of service gone")
}
