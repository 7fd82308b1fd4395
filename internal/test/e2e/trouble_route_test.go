package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

const (
	laneName = "shop.test"
	// laneLimits are those of the quick start. Besides, the hosts of a new service may publish it at a path.
	laneLimits = `routes: [{domains: ["*"], services: ["*"]}, {domains: ["shop.test/{service}"], services: ["new*"], from_hosts: true}]`
)

// laneServices are the first services of a site with a routeLane.
var laneServices = []string{"web", "blue", "green"}

// A routeLane is a route under load that gets into one situation after the other. Between them it leads to blue. The promise: none of its
// requests fails, and each reaches a service that the returned waits allow.
type routeLane struct {
	site *site
	// host has the IP and the agent's settings of the lane's hosts.
	host troubleHostOptions
	// command runs one as an administrator, and returns its exit code and output.
	command  func(args ...string) (int, string)
	patience time.Duration
	rand     *rand.Rand

	blue, green *troubleHost
	allowed     *rollout
	path        atomic.Value // of the requests
	underWay    sync.RWMutex // Each request holds it for reading.
	loads       []*lbtest.Load
	added       int // services
}

// A routeSituation happens to a routeLane.
type routeSituation struct {
	name string
	run  func(*routeLane, *testing.T)
	// reloads is true if it adds a service. failsOwnCheck is true if a host fails HAProxy's check.
	reloads, failsOwnCheck bool
}

var routeSituations = []routeSituation{
	{name: "shift_and_rollback", run: (*routeLane).shiftAndRollBack},
	{name: "canary_fails", run: (*routeLane).canaryFails},
	{name: "canary_stops", run: (*routeLane).canaryStops},
	{name: "both_sides_fail", run: (*routeLane).bothSidesFail},
	{name: "new_service", run: (*routeLane).newService, reloads: true},
	{name: "host_brings_route", run: (*routeLane).hostBringsRoute, reloads: true},
	{name: "target_is_down", run: (*routeLane).targetIsDown, reloads: true},
	{name: "target_fails_haproxys_check", run: (*routeLane).targetFailsOwnCheck, reloads: true},
	{name: "canary_fails_haproxys_check", run: (*routeLane).canaryFailsOwnCheck, failsOwnCheck: true},
}

// start routes to blue, and sends each load balancer a number of requests a second.
func (l *routeLane) start(t *testing.T, perSecond int, adjust ...func(*http.Client)) {
	t.Helper()
	l.path.Store("/")
	l.blue, l.green = l.join(t, "blue"), l.join(t, "green")
	l.blue.boot(t)
	l.green.boot(t)
	for _, h := range []*troubleHost{l.blue, l.green} {
		l.insist(t, "applied", h.Key, "--healthy", fmt.Sprint("--min=", len(l.site.balancers)))
	}
	l.insist(t, "route", "set", laneName, "blue", "--wait=10s")
	l.allowed = &rollout{phases: [][]string{{"blue"}}, balancers: len(l.site.balancers)}
	for i, b := range l.site.balancers {
		judged := func(c *http.Client) { c.Transport = laneTransport{c.Transport, l, i} }
		l.loads = append(l.loads, lbtest.StartLoad(t, b.Port, perSecond, append(slices.Clip(adjust), fromAnywhere, judged)...))
	}
}

// A laneTransport sends requests by the route. An answer from a wrong service is an error.
type laneTransport struct {
	next     http.RoundTripper
	lane     *routeLane
	balancer int
}

// RoundTrip is http.RoundTripper's.
func (v laneTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	v.lane.underWay.RLock()
	defer v.lane.underWay.RUnlock()
	began := v.lane.allowed.phase()
	r = r.Clone(r.Context())
	r.Host, r.URL.Path = laneName, fmt.Sprint(v.lane.path.Load())
	resp, err := v.next.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusOK {
		return resp, err
	}
	if err := v.lane.allowed.judge(began, answer{v.balancer, resp.Header.Get(testsite.ServiceHeader)}); err != nil {
		resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

// failures returns the requests that have failed so far, and the number of all.
func (l *routeLane) failures() (failures []lbtest.Failure, requests int) {
	for i, load := range l.loads {
		for _, f := range load.Failures() {
			f.Text = laneName + " at " + l.site.balancers[i].Name + ": " + f.Text
			failures = append(failures, f)
		}
		requests += load.Done()
	}
	return failures, requests
}

func (l *routeLane) stop() {
	for _, load := range l.loads {
		load.Stop()
	}
}

// shuffled returns each situation once.
func (l *routeLane) shuffled() []routeSituation {
	all := slices.Clone(routeSituations)
	l.rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// join returns the only host of a service. The registry may be away.
func (l *routeLane) join(t *testing.T, service string) (h *troubleHost) {
	t.Helper()
	o, attempt := l.host, 0
	pollSlowly(t, l.patience, "a host of "+service+" joins", func() bool {
		attempt++
		o.service, o.name = service, fmt.Sprint(service, "-", attempt)
		var err error
		if h, err = joinTroubleHost(t, l.site, o); err != nil {
			t.Log(err)
		}
		return err == nil
	})
	return h
}

// joinNew returns the host of a service that no load balancer has.
func (l *routeLane) joinNew(t *testing.T) (h *troubleHost, service string) {
	t.Helper()
	l.added++
	service = fmt.Sprint("new", l.added)
	return l.join(t, service), service
}

func (l *routeLane) insist(t *testing.T, args ...string) {
	t.Helper()
	insistOn(t, l.patience, l.command, args)
}

// insistOn runs a command until it succeeds: a node or an lbsync may be away.
func insistOn(t *testing.T, limit time.Duration, command func(args ...string) (int, string), args []string) {
	t.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(100 * time.Millisecond) {
		code, said := command(args...)
		if code == 0 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%v: exit code %d after %v: %s", args, code, limit, said)
		}
	}
}

// change runs a route command with a wait. From then on only some services may answer, and each of them does through each load balancer.
func (l *routeLane) change(t *testing.T, services []string, args ...string) {
	t.Helper()
	l.allowed.beginChange(services)
	l.insist(t, slices.Concat([]string{"route"}, args, []string{"--wait=10s"})...)
	select {
	case <-l.allowed.endChange(services):
	case <-time.After(l.patience):
		t.Fatalf("after route %v, not each of %v gets requests from each load balancer", args, services)
	}
}

func (l *routeLane) routeTo(t *testing.T, service string) {
	t.Helper()
	l.change(t, []string{service}, "set", laneName, service)
}

// split makes green a canary.
func (l *routeLane) split(t *testing.T) {
	t.Helper()
	share := 40 + l.rand.IntN(40)
	l.change(t, []string{"blue", "green"}, "set", laneName, fmt.Sprint("blue=", 100-share), fmt.Sprint("green=", share))
}

// onlyReaches reports whether 40 new clients of each load balancer all reach a service.
func (l *routeLane) onlyReaches(t *testing.T, service string) bool {
	t.Helper()
	for i, b := range l.site.balancers {
		c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		fromAnywhere(c)
		c.Transport = laneTransport{c.Transport, l, i}
		for range 40 {
			resp, err := c.Get("http://127.0.0.1:" + b.Port)
			if err != nil {
				t.Fatal(err)
			}
			if resp.Body.Close(); resp.Header.Get(testsite.ServiceHeader) != service {
				return false
			}
		}
	}
	return true
}

// last lets a situation go on for a while.
func (l *routeLane) last() {
	time.Sleep(time.Second + time.Duration(l.rand.Int64N(int64(time.Second))))
}

// awaitDown waits until the registry has hosts as down.
func (l *routeLane) awaitDown(t *testing.T, hosts ...*troubleHost) {
	t.Helper()
	for _, h := range hosts {
		pollSlowly(t, l.patience, h.Name+" is down", func() bool {
			_, value := l.command("get", h.Key)
			return strings.Contains(value, `"down"`)
		})
	}
}

// Once a wait has returned, the previous target gets no request.
func (l *routeLane) shiftAndRollBack(t *testing.T) {
	t.Helper()
	l.split(t)
	if l.rand.IntN(3) > 0 {
		l.routeTo(t, "green")
	}
	l.routeTo(t, "blue")
}

func (l *routeLane) canaryFails(t *testing.T) {
	t.Helper()
	l.canaryLosesShare(t, func(fails bool) { l.green.setSick(t, fails) })
}

// canaryFailsOwnCheck is only for a site without nginx, which has no check of its own.
func (l *routeLane) canaryFailsOwnCheck(t *testing.T) {
	t.Helper()
	l.canaryLosesShare(t, l.green.setUnready)
}

// A canary that fails its check loses its share, although its service fails open. It gets it back when it passes again.
func (l *routeLane) canaryLosesShare(t *testing.T, setFails func(bool)) {
	t.Helper()
	l.split(t)
	setFails(true)
	pollSlowly(t, l.patience, "the failed canary loses its share", func() bool { return l.onlyReaches(t, "blue") })
	l.last()
	if !l.onlyReaches(t, "blue") {
		t.Error("the failed canary has its share again")
	}
	setFails(false)
	pollSlowly(t, l.patience, "the canary has its share again", func() bool { return !l.onlyReaches(t, "blue") })
	l.routeTo(t, "blue")
}

// No request fails when a canary's last host is shut down.
func (l *routeLane) canaryStops(t *testing.T) {
	t.Helper()
	l.split(t)
	l.green.shutDown(t)
	l.last()
	l.green.boot(t)
	l.routeTo(t, "blue")
}

// A route fails open when no side has a host that passes.
func (l *routeLane) bothSidesFail(t *testing.T) {
	t.Helper()
	l.split(t)
	l.blue.setSick(t, true)
	l.green.setSick(t, true)
	l.awaitDown(t, l.blue, l.green)
	l.last()
	l.blue.setSick(t, false)
	l.green.setSick(t, false)
	l.routeTo(t, "blue")
}

// A route can be set as soon as a new service starts. After the rollback its host can lose its power.
func (l *routeLane) newService(t *testing.T) {
	t.Helper()
	h, service := l.joinNew(t)
	h.boot(t)
	l.routeTo(t, service)
	l.routeTo(t, "blue")
	l.switchOff(t, h)
}

// switchOff ends a host to which no route leads. A wait for a route does not include the requests that have begun before.
func (l *routeLane) switchOff(t *testing.T, h *troubleHost) {
	t.Helper()
	l.underWay.Lock()
	h.set(t, testsite.Dead)
	l.underWay.Unlock()
	endService(t, h.Agent, syscall.SIGKILL)
}

// No request fails while the host of a new service takes over a path.
func (l *routeLane) hostBringsRoute(t *testing.T) {
	t.Helper()
	h, service := l.joinNew(t)
	noError(t, h.Configure("route: "+laneName+"/"+service))
	l.path.Store("/" + service)
	l.allowed.beginChange([]string{service})
	h.boot(t)
	pollSlowly(t, l.patience, "the host has its path", func() bool { return l.onlyReaches(t, service) })
	endService(t, h.Agent, syscall.SIGKILL) // Otherwise it could create the route again.
	l.change(t, []string{"blue"}, "rm", laneName+"/"+service)
	l.path.Store("/")
	l.switchOff(t, h)
}

func (l *routeLane) targetIsDown(t *testing.T) {
	t.Helper()
	h, service := l.joinNew(t)
	h.setSick(t, true)
	l.isRefused(t, h, service)
}

func (l *routeLane) targetFailsOwnCheck(t *testing.T) {
	t.Helper()
	h, service := l.joinNew(t)
	h.setUnready(true)
	l.isRefused(t, h, service)
}

// A service that has never passed its check gets no route: not before the load balancers have it, nor while it is unchecked, nor later.
func (l *routeLane) isRefused(t *testing.T, h *troubleHost, service string) {
	t.Helper()
	h.boot(t)
	word := regexp.MustCompile(`(?m)^(backend|upstream) ` + service + `\b`)
	lacks := func(b *testsite.Balancer) bool {
		text, _ := os.ReadFile(b.Pools) // Then it lacks the service.
		return !word.Match(text)
	}
	pollSlowly(t, l.patience, "the load balancers have "+service, func() bool {
		isKnown := !slices.ContainsFunc(l.site.balancers, lacks)
		if code, said := l.command("route", "set", laneName, service, "--wait=2s"); code == 0 {
			t.Fatalf("a route to a service that has never passed its check: %s", said)
		}
		return isKnown
	})
	l.switchOff(t, h)
}
