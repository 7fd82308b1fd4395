package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
)

// A hostGroup is hosts whose pages and checks break together.
type hostGroup []*host

func startHostGroup(t *testing.T) (hosts hostGroup) {
	t.Helper()
	for i := range sharedHosts {
		hosts = append(hosts, startHost(t, testsite.AppOptions{Name: fmt.Sprint("h", i)}))
	}
	hosts.set(works, works)
	return hosts
}

func (all hostGroup) set(page, check http.HandlerFunc) {
	for _, h := range all {
		h.Handle(page, check)
	}
}

func works(w http.ResponseWriter, r *http.Request) { answersWith(http.StatusOK)(w, r) }
func closes(http.ResponseWriter, *http.Request)    { panic(http.ErrAbortHandler) }

func answersWith(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, "own page") // The client may have gone.
	}
}

func answersAfter(d time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-time.After(d):
		case <-r.Context().Done():
		}
		works(w, r)
	}
}

const goodPage = "200 own page"

// sendRequest returns a visit whose result is the status and the body of the response.
func sendRequest(port, method string) testsite.Visit {
	v := testsite.Visitor{IP: "127.0.1.1", Method: method}.Visit(context.Background(), port)
	v.Result = fmt.Sprint(v.Status, " ", v.Body)
	return v
}

func sendPost(port string, _ int) testsite.Visit { return sendRequest(port, http.MethodPost) }
func sendGet(port string, _ int) testsite.Visit  { return sendRequest(port, http.MethodGet) }

// send makes n requests in a row. It returns how many got an answer with a prefix, and how many arrived at the hosts.
func (all hostGroup) send(port, method string, n int, prefix string) (matches, arrived int) {
	for _, h := range all {
		h.Visits.Store(0)
	}
	for range n {
		if strings.HasPrefix(sendRequest(port, method).Result, prefix) {
			matches++
		}
	}
	for _, h := range all {
		arrived += int(h.Visits.Load())
	}
	return matches, arrived
}

func (all hostGroup) awaitServed(t *testing.T, port string) {
	t.Helper()
	pollSlowly(t, time.Minute, "all hosts get requests", func() bool {
		all.send(port, http.MethodPost, 2*len(all), "")
		return !slices.ContainsFunc(all, func(h *host) bool { return h.Visits.Load() == 0 })
	})
}

// serve starts a site with an HAProxy for the hosts, which have no setting but the path of their check. It returns the port for visitors.
func (all hostGroup) serve(t *testing.T) string {
	t.Helper()
	s := startSite(t, testsite.Options{})
	return all.serveAt(t, s, s.joinBalancer(t, withHAProxy))
}

// serveAt is serve for a load balancer that has joined, and has not started.
func (all hostGroup) serveAt(t *testing.T, s *site, b *testsite.Balancer) string {
	t.Helper()
	for _, h := range all {
		s.add(t, h, "")
	}
	must(t, b.Start(t.Context()))
	all.awaitServed(t, b.Port)
	return b.Port
}

// checkRetries breaks the pages of the hosts, but not their checks. The load balancer waits less than five seconds for a response.
func (all hostGroup) checkRetries(t *testing.T, port string) {
	t.Helper()
	const n = 8
	for name, fault := range map[string]http.HandlerFunc{"close": closes, "502": answersWith(502), "503": answersWith(503), "504": answersWith(504)} {
		all[:2].set(fault, works)
		for _, method := range []string{"GET", "HEAD", "OPTIONS"} {
			if good, _ := all.send(port, method, n, "200"); good != n {
				t.Errorf("%s: %d of %d %ss were lost", name, n-good, n, method)
			}
		}
		for _, method := range []string{"POST", "PUT", "PATCH", "DELETE", "MOVE"} {
			if good, arrived := all.send(port, method, n, "200"); arrived != n || good == n {
				t.Errorf("%s: %d %ss arrived %d times, and %d succeeded; want no retry, and no host removed", name, n, method, arrived, good)
			}
		}
	}
	for status, fault := range map[string]http.HandlerFunc{"500": answersWith(500), "504": answersAfter(time.Minute)} {
		all.set(fault, works)
		if got, arrived := all.send(port, "GET", 1, status); got != 1 || arrived != 1 {
			t.Errorf("%d GETs ended in %s and arrived %d times, want one", got, status, arrived)
		}
	}
}

// checkOutage has all hosts answer 503. Visitors get that page, and at most so many of 400 requests arrive.
func (all hostGroup) checkOutage(t *testing.T, port string, most int) {
	t.Helper()
	all.set(answersWith(503), works)
	if own, arrived := all.send(port, "GET", 400, "503 own page"); own != 400 || arrived > most {
		t.Errorf("of 400 GETs, %d got the application's page; they arrived %d times, want at most %d", own, arrived, most)
	}
}

func TestRetries(t *testing.T) {
	runsLight(t)
	hosts := startHostGroup(t)
	s := startSite(t, testsite.Options{})
	b := s.joinBalancer(t, withHAProxy)
	const extra = `timeout server 2s\nhttp-request return status 204 if METH_TRACE\nhttp-request allow`
	must(t, b.Configure(`services: {web: {extra: {haproxy: "`+extra+`"}}}`))
	must(t, b.Configure("haproxy: [{retry: true, retry_on: null, outlier_detection: null}]"))
	port := hosts.serveAt(t, s, b)
	pollSlowly(t, time.Minute, "these settings replace those of the join", func() bool { return sendRequest(port, "TRACE").Result == "204 " })
	hosts.checkRetries(t, port) // It needs requests at the broken hosts.

	s.mustRun(t, "service", "set", defaultService, "--outlier-detection", "--wait=1m")
	hosts.set(works, works)
	hosts[:2].set(answersWith(502), works)
	pollSlowly(t, time.Minute, "the broken hosts are outliers", func() bool {
		good, _ := hosts.send(port, "POST", 20, goodPage)
		return good == 20
	})
	hosts.checkOutage(t, port, 400*1.15+11*3)
	hosts.set(closes, works)
	if _, arrived := hosts.send(port, "GET", 400, ""); arrived > 400*1.15+3 {
		t.Errorf("400 GETs arrived %d times at hosts that close them", arrived)
	}

	hosts.set(works, works)
	hosts.send(port, "GET", 20, "")
	hosts.set(answersAfter(time.Minute), works) // Timeouts cost no budget.
	testsite.Visitors{Gap: pageGap / 20, Send: sendGet}.For(pageGap, port)
	hosts.set(works, works)
	hosts[:3].set(answersWith(503), works)
	if good, _ := hosts.send(port, "GET", 400, goodPage); good != 400 {
		t.Errorf("after the outage, %d of 400 GETs were lost although a host works", 400-good)
	}
}

// These measure seconds, so they run alone. On a saturated machine all hosts are slow, and the agent then checks at the ordinary interval.
func TestReactionTimes(t *testing.T) {
	testenv.Long(t)
	t.Run("checks", testFastChecks)
	t.Run("overload", testOverloadEnds)
}

// Hosts leave quickly when they break, and a fault that all of them share costs no request.
func testFastChecks(t *testing.T) {
	t.Parallel()
	hosts := startHostGroup(t)
	port := hosts.serve(t)
	visit := func(d time.Duration) testsite.Visits {
		return testsite.Visitors{Gap: pageGap / 2, Send: sendPost}.For(d, port)[port]
	}
	recovers := func() {
		hosts.set(works, works)
		if lost := visit(6*time.Second).Wrong(0, goodPage); len(lost) > 0 { // Hosts that fail again sooner are flapping.
			t.Errorf("lost during the recovery: %v", lost)
		}
	}
	for _, tt := range []struct {
		broken int
		fault  http.HandlerFunc
		limit  time.Duration
	}{
		{3, answersWith(500), 1500 * time.Millisecond},
		{2, answersAfter(3 * time.Second), 3500 * time.Millisecond}, // If more than half time out, that is overload.
	} {
		limit := tt.limit
		hosts[:tt.broken].set(tt.fault, tt.fault)
		began := time.Now()
		visit(limit + time.Second)
		var times []time.Duration
		for _, h := range hosts[:tt.broken] {
			times = append(times, h.LastVisit().Sub(began))
		}
		if slices.Sort(times); times[1] > limit {
			t.Errorf("broken hosts got their last requests after %v, want a median of at most %v", times, limit)
		}
		recovers()
	}
	hosts.set(works, answersWith(500))
	if lost := visit(3*time.Second).Wrong(0, goodPage); len(lost) > 0 {
		t.Errorf("lost while all checks fail: %v", lost)
	}
	recovers()
	hosts.set(answersAfter(1500*time.Millisecond), answersAfter(1500*time.Millisecond))
	if lost := visit(3*time.Second).Wrong(0, goodPage); len(lost) > 0 {
		t.Errorf("lost while all hosts are slow: %v", lost)
	}
}
