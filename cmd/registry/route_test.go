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

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/registry/client"
)

const reportRoot = dirs.Reports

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
		nodetest.Set(f.t, f.Client, reports.Routes.Key(reportRoot, r.Header), r.Text())
		f.enrol(memberOf(r))
	}
}

// routeKeys returns the keys directly below the directory of routes.
func (f fleet) routeKeys() (keys []string) {
	if resp, err := f.Get(f.t.Context(), dirs.Routes, client.GetOptions{Sorted: true}); err == nil {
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
		f.publish(router("lb1"))
		f.want("route set a.test gren", exitRefused, "did you mean green?")
		f.want("route set a.test blue=100 gren=0 --wait 200ms", exitRefused, "did you mean green?", "--force")
		if keys := f.routeKeys(); keys != nil {
			t.Errorf("refused commands wrote %v", keys)
		}
		f.want("route set *.a.test gone --force", 0)
		f.want("route set *.a.test gone", 0, "(unchanged)")
	})
}

func TestRouteUndo(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.publish(router("lb1"))
	nodetest.Set(t, f.Client, route.Name("host.test").HostKey(), "blue")
	for _, c := range [][2]string{
		{"set *.A.test./x/ green=10 blue=90", "*.a.test/x: blue=90 green=10\nTo undo: registry route rm '*.a.test/x'\n"},
		{"set *.a.test/x green", "*.a.test/x: green (was blue=90 green=10)\nTo undo: registry route set '*.a.test/x' blue=90 green=10\n"},
		{"set *.a.test/x green", "*.a.test/x: green (unchanged)\n"},
		{"rm *.a.test/x --endpoints " + f.url, "*.a.test/x: removed (was green)\nTo undo: registry route set '*.a.test/x' green --endpoints=" + f.url + "\n"},
		{"rm *.a.test/x", "*.a.test/x: removed\n"},
		{"set host.test green", "host.test: green (was blue, created by a host)\nTo undo: registry route set host.test blue\n"},
		{"rm host.test --json", `{"name":"host.test","target":"","previous":"green","undo":"registry route set host.test green"}` + "\n"},
	} {
		if got := f.want("route "+c[0], 0); got != c[1] {
			t.Errorf("route %s prints %q, want %q", c[0], got, c[1])
		}
	}
}

func TestRouteRmTakesInvalidKeysAsListed(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.publish(router("lb1"))
	nodetest.Set(t, f.Client, "/web/fe1", "10.0.1.1:80")
	for _, key := range []string{"a.test/api", "A.test", "from_hosts/b_c", "x\x1by", strings.Repeat("l", 200), "value.test"} {
		nodetest.Set(t, f.Client, dirs.Routes+"/"+key, "not a target")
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
		if key := path.Clean(strings.TrimPrefix(r.URL.Path, "/v2/keys")); key == dirs.Routes || key == route.HostsDir {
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

// Package ops/routes tests the rules of a wait. These are its exit codes.
func TestRouteWait(t *testing.T) {
	t.Parallel()
	var none route.Fault
	lb1, lb2 := router("lb1"), router("lb2")
	for name, c := range map[string]struct {
		wait  string
		act   func(w *routeWait)
		code  int
		parts []string
	}{
		"previous target and old workers": {"3s", func(w *routeWait) {
			w.answer(lb1, "blue", none)
			w.answer(lb2, "green", route.Fault{Reason: route.OldWorkers})
		}, exitTimeout, []string{"lb1: still has blue", "lb2: an old worker", "To undo: registry route set a.test blue --wait=3s"}},
		"silent": {"3s", func(w *routeWait) {
			nodetest.Remove(w.t, w.Client, reports.Routes.Key(reportRoot, lb2.Header))
			w.answer(lb1, "green", none)
		}, exitUnknown, []string{"cannot confirm", "registry balancers --forget lb2.00000002"}},
		"forgotten": {"1h", func(w *routeWait) {
			w.answer(lb1, "green", none)
			w.want("balancers --forget lb2.00000002", 0)
		}, 0, []string{"serves green"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newMemoryFleet(t)
				f.publish(lb1, lb2)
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
		w.ends(0, "lb1: ")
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
	const want = `lb1, lb2: route a.test/api -> blue=10 idle=90
  blue gets 100% of the clients
  service idle has no healthy host
lb3: 503 from route a.test -> idle
  service idle has no healthy host
  route a.test/api would match, but is refused: routes in lbsync.yaml does not allow service blue for this name
lb4: no route matches; the load balancer's own configuration decides
  route a.test/api would match, but is refused: routes in lbsync.yaml does not list the domain
  route a.test would match, but is refused: routes in lbsync.yaml does not list the domain
lb5: unknown: its lbsync is not reporting; if the load balancer was removed permanently, run "registry balancers --forget lb5.00000005"
Your own rules in a load balancer's configuration win over routes, and are not shown.
`
	if got := f.want("why https://a.test/api/x", 0); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
	f.want("why HTTP://A.test/%61pi", 0, "lb3: 503 from route a.test -> idle")
	f.want("why http://a.test:80/apix --json", 0, `"route":"a.test","target":"idle","unavailable":true`)
	waiting := router("lb1")
	waiting.Problems = []route.State{{Name: "c.test", Reason: route.AwaitsHost, Detail: "gone"}}
	f.publish(waiting)
	f.want("why http://c.test", 0, "no route matches", "route c.test would match; it takes effect once the load balancer has checked a host of service gone")
}
