package e2e

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rollcall/internal/test/latency"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/lbtest"
)

// The clients of TestRoutesUnderLoad, and how their answers are judged.

const (
	visitorRoundTrip = 40 * time.Millisecond
	// visitorsPerBalancer have an IP each, so that there are some on each side of a split.
	visitorsPerBalancer = 24
	// settledAnswers is how many answers each service of a target gives through each load balancer before the next change.
	settledAnswers = 2
)

// A rollout records who may answer the requests for a host name.
type rollout struct {
	name      string
	balancers int

	mu      sync.Mutex
	phases  [][]string     // who may answer; even ones are between a wait and the next command, odd ones during a command
	missing map[answer]int // answers that the present phase still needs
	settled chan struct{}  // closed when it has them
}

type answer struct {
	balancer int
	service  string
}

func newRollout(name string) *rollout {
	return &rollout{name: name, balancers: 2, phases: [][]string{{routetest.Default}}}
}

// beginChange allows a new target beside the previous one.
func (r *rollout) beginChange(target []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.phases = append(r.phases, slices.Concat(r.phases[len(r.phases)-1], target))
}

// endChange allows only the new target.
func (r *rollout) endChange(target []string) (settled <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.phases, r.missing, r.settled = append(r.phases, target), map[answer]int{}, make(chan struct{})
	for _, service := range target {
		for balancer := range r.balancers {
			r.missing[answer{balancer, service}] = settledAnswers
		}
	}
	return r.settled
}

func (r *rollout) phase() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.phases) - 1
}

// judge fails unless a phase between the start of a request and now allows its answer.
func (r *rollout) judge(began int, a answer) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(slices.Concat(r.phases[began:]...), a.service) {
		return fmt.Errorf("answer from %q, want one of %v", a.service, r.phases[began:])
	}
	if began == len(r.phases)-1 && r.missing[a] > 0 {
		if r.missing[a]--; r.missing[a] == 0 {
			delete(r.missing, a)
		}
		if len(r.missing) == 0 {
			close(r.settled)
		}
	}
	return nil
}

// startHost returns the address of a host that answers with the name of its service, and counts the requests of clients.
func (s *rolloutSite) startHost(t *testing.T, service string) string {
	t.Helper()
	return lbtest.Serve(t, "127.0.0.2:0", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			s.served.Add(1)
		}
		_, _ = io.WriteString(w, service)
	})
}

// routeVisitors ask for the current rollouts at random.
type routeVisitors struct {
	site *rolloutSite
	stop func()

	mu                  sync.Mutex
	requests, fromHosts int64
	failed, wrong       []string
}

func startRouteVisitors(t *testing.T, s *rolloutSite) *routeVisitors {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	v := &routeVisitors{site: s, stop: func() { cancel(); group.Wait() }}
	t.Cleanup(v.stop)
	for balancer, b := range s.balancers {
		relay, err := latency.Relay(t.Context(), "127.0.0.1:"+b.Port, visitorRoundTrip)
		if err != nil {
			t.Fatal(err)
		}
		for i := range visitorsPerBalancer {
			group.Go(func() { v.run(ctx, newRouteVisitor(balancer, relay, i)) })
		}
	}
	return v
}

// A routeVisitor sends one request after the other.
type routeVisitor struct {
	balancer      int
	relay, method string
	transport     *http.Transport
	// maxPause is long for some, whose idle connections stay at an old worker for several changes.
	maxPause time.Duration
}

func newRouteVisitor(balancer int, relay string, i int) routeVisitor {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+i))}}
	v := routeVisitor{
		balancer: balancer, relay: relay, method: []string{http.MethodGet, http.MethodPost}[i%2], maxPause: visitorRoundTrip,
		transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: i%3 == 0},
	}
	if i%6 >= 4 {
		v.maxPause = time.Second / 2
	}
	return v
}

func (v routeVisitor) ask(ctx context.Context, host string) (service string, err error) {
	// Without GetBody, the transport cannot hide a failure by a retry.
	req, err := http.NewRequestWithContext(ctx, v.method, "http://"+v.relay+"/", io.NopCloser(strings.NewReader("")))
	if err != nil {
		return "", err
	}
	if req.Host = host; v.method == http.MethodPost {
		req.Body, req.ContentLength = io.NopCloser(strings.NewReader("order")), int64(len("order"))
	}
	resp, err := (&http.Client{Transport: v.transport, Timeout: 10 * time.Second}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("status %s", resp.Status)
	}
	return string(body), err
}

func (v *routeVisitors) run(ctx context.Context, visitor routeVisitor) {
	defer visitor.transport.CloseIdleConnections()
	for ; ctx.Err() == nil; time.Sleep(rand.N(visitor.maxPause)) {
		if r := v.site.current[rand.N(routeLanes)].Load(); r != nil {
			v.visit(context.WithoutCancel(ctx), visitor, r)
		}
	}
}

func (v *routeVisitors) visit(ctx context.Context, visitor routeVisitor, r *rollout) {
	began, phase := time.Now(), r.phase()
	service, err := visitor.ask(ctx, r.name)
	describe := func(err error) string {
		return fmt.Sprintf("%s lb%d: %s %s in phase %d, new connection %t, after %s: %v",
			began.Format(time.StampMilli), visitor.balancer, visitor.method, r.name, phase, visitor.transport.DisableKeepAlives, time.Since(began), err)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.requests++; err != nil {
		v.failed = append(v.failed, describe(err))
		return
	}
	if service != routetest.Default {
		v.fromHosts++
	}
	if err := r.judge(phase, answer{visitor.balancer, service}); err != nil {
		v.wrong = append(v.wrong, describe(err))
	}
}

func (v *routeVisitors) sawFault() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.failed)+len(v.wrong) > 0
}

func (v *routeVisitors) check(t *testing.T) {
	t.Helper()
	t.Logf("%d changes of routes, %d requests, %d failed, %d answers from a wrong service", v.site.changes.Load(), v.requests, len(v.failed), len(v.wrong))
	for _, lines := range [][]string{v.failed, v.wrong} {
		if len(lines) > 0 {
			t.Errorf("the first of %d:\n%s", len(lines), strings.Join(lines[:min(len(lines), 30)], "\n"))
		}
	}
	if served := v.site.served.Load(); served != v.fromHosts {
		t.Errorf("the hosts have served %d requests, and the clients have %d answers from them", served, v.fromHosts)
	}
}
