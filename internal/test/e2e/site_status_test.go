package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/lbtest/ports"
)

const (
	shopRoute = "shop.test"
	// shopPatience only ends a step that never comes true.
	shopPatience = 30 * time.Second
	shopTTL      = 4 * time.Second
)

// A shop is a joined cluster with one load balancer. The operator's own rule leads to the service web.
type shop struct {
	*answersSite
	test *testing.T // Applications outlast the step that starts them.
}

func startShop(t *testing.T, kind string, services ...string) shop {
	t.Helper()
	lbtest.Program(t, kind)
	site := startSite(t, testsite.Options{Services: append([]string{"web"}, services...)})
	b, err := site.JoinBalancer(t.Context(), testsite.BalancerOptions{Name: "lb1", Nginx: kind == "nginx"})
	must(t, err)
	must(t, b.Start(t.Context()))
	return shop{&answersSite{site: site, keptBalancer: keptBalancer{b}}, t}
}

// A shopHost is an agent, and an application that counts the requests of visitors.
type shopHost struct {
	*testsite.Host
	application                 *http.Server
	visits, posts, failedChecks atomic.Int64
	failsVisits, failsCheck     atomic.Bool
}

func (h *shopHost) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/ready" {
		if h.failsCheck.Load() { // No two answers are the same.
			http.Error(w, fmt.Sprint("no database at attempt ", h.failedChecks.Add(1)), http.StatusServiceUnavailable)
		}
		return
	}
	if r.Method == http.MethodPost {
		h.posts.Add(1)
	}
	if h.visits.Add(1); h.failsVisits.Load() {
		w.WriteHeader(http.StatusInternalServerError)
	}
}

// join starts hosts of a service, and returns when the load balancer has them in service.
func (s shop) join(t *testing.T, service string, names ...string) (hosts []*shopHost) {
	t.Helper()
	for _, name := range names {
		h, addr := &shopHost{}, "127.0.0.1:"+lbtest.FreePort(t)
		var errs [2]error
		h.application, errs[0] = ports.Serve(s.test.Context(), addr, h)
		h.Host, errs[1] = s.site.JoinHost(t.Context(), testsite.HostOptions{Name: name, Service: service, Address: addr, Check: "/ready"})
		must(t, errs[:]...)
		s.test.Cleanup(func() { h.application.Close() })
		must(t, h.Configure(fmt.Sprintf("{ttl: %v, check_interval: 300ms, check_timeout: 5s, rise: 1, fall: 2}", shopTTL)), h.Agent.Start())
		hosts = append(hosts, h)
	}
	for _, h := range hosts {
		s.succeeds(t, "applied", h.Key, "--healthy")
	}
	return hosts
}

// stop ends the agent and then the application, as a machine does that shuts down.
func (s shop) stop(t *testing.T, h *shopHost) {
	t.Helper()
	endService(t, h.Agent, syscall.SIGTERM)
	must(t, h.application.Close())
	s.succeeds(t, "applied", h.Key, "--gone")
}

// kill ends the agent and the application immediately. It returns when the entry has expired and the load balancer has dropped the host.
func (s shop) kill(t *testing.T, h *shopHost) {
	t.Helper()
	h.Agent.Kill()
	must(t, h.application.Close())
	s.succeeds(t, "applied", h.Key, "--gone")
}

func (s shop) route(t *testing.T, service string) {
	t.Helper()
	s.succeeds(t, "route", "set", shopRoute, service, "--wait", shopPatience.String())
}

// shopVisitors are the only clients that send POSTs.
type shopVisitors struct {
	*lbtest.Load
	answeredPosts atomic.Int64
	reloadsBefore int
}

// toShop sends all requests to the route's name.
type toShop struct {
	http.RoundTripper
	visitors *shopVisitors
}

func (to toShop) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Host = shopRoute
	resp, err := to.RoundTripper.RoundTrip(r)
	if err == nil && r.Method == http.MethodPost {
		to.visitors.answeredPosts.Add(1)
	}
	return resp, err
}

// startVisitors sends requests to the route until the end of the test.
func (s shop) startVisitors(t *testing.T) *shopVisitors {
	t.Helper()
	v := &shopVisitors{reloadsBefore: reloadsOf(t, "http://"+s.Status)}
	v.Load = lbtest.StartLoad(t, s.Port, 15, traceKept, func(c *http.Client) { c.Transport = toShop{c.Transport, v} })
	return v
}

// wantAllAnswered stops the visitors. No request may fail, except that an nginx without keepalive_min_timeout may close a connection
// under a POST that it has not passed to a host.
func (s shop) wantAllAnswered(t *testing.T, v *shopVisitors, hosts ...*shopHost) {
	t.Helper()
	failed := v.Stop()
	if conf, err := os.ReadFile(s.Path(testsite.NginxFile)); err == nil && !strings.Contains(string(conf), "keepalive_min_timeout") {
		failed = withoutReloadLosses(t, failed, reloadsOf(t, "http://"+s.Status)-v.reloadsBefore)
	}
	if len(failed) > 0 || v.Done() == 0 {
		t.Errorf("%d of %d requests have failed: %v", len(failed), v.Done(), failed)
	}
	var arrived int64
	for _, h := range hosts {
		arrived += h.posts.Load()
	}
	if answered := v.answeredPosts.Load(); arrived != answered || answered == 0 {
		t.Errorf("the hosts have counted %d POSTs, and the visitors have %d answers", arrived, answered)
	}
}

// shopVisits is how many requests [shop.sample] sends.
const shopVisits = 12

// sample sends requests for a name, and returns how many of them have failed, and the hosts that have counted some meanwhile.
func (s shop) sample(t *testing.T, name string, hosts ...*shopHost) (failed int, reached []*shopHost) {
	t.Helper()
	before := map[*shopHost]int64{}
	for _, h := range hosts {
		before[h] = h.visits.Load()
	}
	for range shopVisits {
		if _, trouble := lbtest.Get(t.Context(), s.Port, name); trouble != "" {
			t.Logf("a request for %q failed: %s", name, trouble)
			failed++
		}
	}
	return failed, slices.DeleteFunc(slices.Clone(hosts), func(h *shopHost) bool { return h.visits.Load() == before[h] })
}

// wantServed fails the test unless all requests for a name succeed, and each of the hosts gets some.
func (s shop) wantServed(t *testing.T, name string, hosts ...*shopHost) {
	t.Helper()
	if failed, reached := s.sample(t, name, hosts...); failed > 0 || len(reached) < len(hosts) {
		t.Errorf("%d requests for %q fail, and %d of %d hosts get some", failed, name, len(reached), len(hosts))
	}
}

// wantOutage fails the test unless all requests to the route fail.
func (s shop) wantOutage(t *testing.T) {
	t.Helper()
	if failed, _ := s.sample(t, shopRoute); failed < shopVisits {
		t.Errorf("only %d of %d requests fail", failed, shopVisits)
	}
}

// A shopStatus is the result of "registry status --json".
type shopStatus struct {
	code     int
	Routes   []struct{ Name, Health string }
	Problems []shopProblem
}

type shopProblem struct{ Severity, Service, Text, Action string }

func (s shop) status(t *testing.T) (status shopStatus) {
	t.Helper()
	code, out := s.ask(t.Context(), "status", "--json")
	if err := json.Unmarshal([]byte(out), &status); err != nil {
		t.Fatalf("%v in %s", err, out)
	}
	status.code = code
	return status
}

func (s shopStatus) isWell() bool { return s.code == 0 }

func (s shopStatus) isRouteOutage() bool {
	return s.code == 8 && len(s.Routes) == 1 && s.Routes[0].Health == "outage"
}

func (s shopStatus) hasOutageOf(prefix string) bool {
	return s.code == 8 && slices.ContainsFunc(s.Problems, func(p shopProblem) bool { return p.Severity == "outage" && p.Service == prefix })
}

// eventually polls until wrong returns nothing. After the limit it fails the test with the latest result, and the test continues.
func (shop) eventually(t *testing.T, limit time.Duration, wrong func() string) {
	t.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(500 * time.Millisecond) {
		text := wrong()
		if text == "" {
			return
		}
		if time.Now().After(end) {
			t.Errorf("after %v: %s", limit, text)
			return
		}
	}
}

// awaitStatus returns the first status that meets a condition, or else the last.
func (s shop) awaitStatus(t *testing.T, limit time.Duration, what string, ok func(shopStatus) bool) (status shopStatus) {
	t.Helper()
	s.eventually(t, limit, func() string {
		if status = s.status(t); ok(status) {
			return ""
		}
		return fmt.Sprintf("want %s, but status is %+v", what, status)
	})
	return status
}

var pageSummary = regexp.MustCompile(`(?s)<div[^>]* role="status".*?</div>`)

// awaitPage waits until the top of the page has a problem of a class, "warn" or "outage", or until it has none.
func (s shop) awaitPage(t *testing.T, class string, has bool) {
	t.Helper()
	marked := regexp.MustCompile(`class="[^"]*\b(` + class + `)\b`)
	s.eventually(t, shopPatience, func() string {
		if top := pageSummary.FindString(s.page(t, "/ui")); top == "" || marked.MatchString(top) != has {
			return fmt.Sprintf("want %s on the page: %v, but it has %q", class, has, top)
		}
		return ""
	})
}

// wantNoProblem waits until status and the page have no problem. That has to outlast the time that load balancers get to follow a change.
func (s shop) wantNoProblem(t *testing.T) {
	t.Helper()
	if !s.awaitStatus(t, shopPatience, "no problem", shopStatus.isWell).isWell() {
		return
	}
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
		time.Sleep(time.Second)
		if status := s.status(t); !status.isWell() {
			t.Errorf("a problem is back: %+v", status)
			return
		}
	}
	s.awaitPage(t, "warn|outage", false)
}

// awaitLine waits until each of some commands, or each page if it begins with a slash, has a line that matches a pattern.
func (s shop) awaitLine(t *testing.T, pattern string, sources ...string) {
	t.Helper()
	line := regexp.MustCompile(pattern)
	s.eventually(t, shopPatience, func() string {
		var wrong strings.Builder
		for _, source := range sources {
			var text string
			if source[0] == '/' {
				text = s.page(t, source)
			} else {
				_, text = s.ask(t.Context(), strings.Fields(source)...)
			}
			if !line.MatchString(text) {
				fmt.Fprintf(&wrong, "%q has no match for %s:\n%s\n", source, pattern, text)
			}
		}
		return wrong.String()
	})
}
