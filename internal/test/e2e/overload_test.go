package e2e

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
)

// queueingHosts returns hosts for 80 requests a second of a clock. A request that waits too long gets 503, but stays in the queue, as it does
// behind a proxy with a timeout. So a retry costs as much as any request.
func queueingHosts(t *testing.T, clock *atomic.Int64) hostGroup {
	t.Helper()
	const work, timeout, queue = 50 * time.Millisecond, 500 * time.Millisecond, time.Second
	hosts := startHostGroup(t)
	for _, h := range hosts {
		var mu sync.Mutex // guards idleAt
		var idleAt time.Duration
		serve := func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			now := time.Duration(clock.Load())
			wait := max(0, idleAt-now)
			if r.URL.Path != "/healthz" && now > 0 { // A check only waits for its turn.
				wait += work
			}
			idleAt = now + min(wait, queue)
			mu.Unlock()
			if time.Sleep(min(wait, timeout)); wait > timeout {
				answersWith(503)(w, r)
			} else {
				works(w, r)
			}
		}
		h.Handle(serve, serve)
	}
	return hosts
}

// A service at 60 % of its capacity gets three times the requests for a while. It recovers as it does behind a static HAProxy with a TCP or an
// HTTP check. The hosts count time in requests, so that a busy machine does not change their load.
func testOverloadEnds(t *testing.T) {
	t.Parallel()
	const gap, peakStart, peakEnd, length = time.Second / 48, 2 * time.Second, 6 * time.Second, 21 * time.Second
	var clock atomic.Int64
	static := func(check string) string {
		var servers []string
		for _, h := range queueingHosts(t, &clock) {
			servers = append(servers, h.Addr())
		}
		return startStaticSide(t, "http", defaultService, staticBackend(defaultService, check, servers))
	}
	byTCP, byHTTP := static(""), static("option httpchk GET /healthz")
	rollcall := queueingHosts(t, &clock).serve(t)
	var crowd sync.WaitGroup
	defer crowd.Wait()
	send := func(port string, number int) testsite.Visit {
		if port == rollcall {
			clock.Add(int64(gap))
		}
		if at := time.Duration(number) * gap; peakStart <= at && at < peakEnd {
			for range 2 {
				crowd.Go(func() { sendRequest(port, http.MethodGet) })
			}
		}
		return sendRequest(port, http.MethodGet)
	}
	got := testsite.Visitors{Gap: gap, Send: send}.For(length, byTCP, byHTTP, rollcall)
	recovery := func(name, port string) time.Duration {
		lost := got[port].Wrong(0, goodPage)
		if len(lost) == 0 {
			t.Fatalf("%s: the peak has overloaded no host", name)
		}
		took := lost[len(lost)-1].At - peakEnd
		t.Logf("%s: %d lost, the last %.1f s after the peak", name, len(lost), took.Seconds())
		return took
	}
	// The checks of one side may remove a host just before the peak ends, and it needs two to return.
	limit := max(recovery("TCP check", byTCP), recovery("HTTP check", byHTTP)) + 2*checkInterval + schedulingSlack
	if took := recovery("Rollcall", rollcall); took > limit {
		t.Errorf("requests failed until %v after the peak, want at most %v", took, limit)
	}
}
