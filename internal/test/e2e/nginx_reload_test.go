package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptrace"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"rollcall/internal/server/node/nodetest"
)

// Without keepalive_min_timeout, nginx closes idle connections at each reload, whoever causes it. A client repeats a GET that crosses the
// close, but not a POST. This is the only loss that docs/design/lbsync-decisions.md allows.

const unansweredOnKept = "no answer on a kept connection"

var lostByReload = regexp.MustCompile(`^Post .*` + unansweredOnKept + `: .*(EOF|reset by peer|broken pipe|closed idle connection)$`)

// postsAtOnce is how many POSTs of an lbtest.Load can cross one reload.
const postsAtOnce = 4

// withoutReloadLosses returns the other failures of clients with [traceKept]. It returns all if the reloads cannot explain so many.
func withoutReloadLosses(t *testing.T, failures []string, reloads int) []string {
	t.Helper()
	others := slices.DeleteFunc(slices.Clone(failures), lostByReload.MatchString)
	lost := len(failures) - len(others)
	t.Logf("%d POST requests were lost on kept connections, during %d reloads", lost, reloads)
	if lost > reloads*postsAtOnce {
		return failures
	}
	return others
}

var reloadCounter = regexp.MustCompile(`(?m)^rollcall_lbsync_target_reloads_total.* (\d+)$`)

// reloadsOf returns how many reloads the lbsync at a URL has attempted.
func reloadsOf(t *testing.T, url string) (sum int) {
	t.Helper()
	counters := reloadCounter.FindAllStringSubmatch(nodetest.Answer(t, "GET", url+"/metrics", ""), -1)
	if len(counters) == 0 {
		t.Fatalf("%s has no counter of reloads", url)
	}
	for _, found := range counters {
		n, err := strconv.Atoi(found[1])
		must(t, err)
		sum += n
	}
	return sum
}

// traceKept makes a client's errors say if the connection was reused, and ended before the first byte of an answer.
func traceKept(c *http.Client) { c.Transport = keptTracer{c.Transport} }

type keptTracer struct{ http.RoundTripper }

func (k keptTracer) RoundTrip(r *http.Request) (*http.Response, error) {
	var unanswered atomic.Bool
	resp, err := k.RoundTripper.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
		GotConn:              func(c httptrace.GotConnInfo) { unanswered.Store(c.Reused) },
		GotFirstResponseByte: func() { unanswered.Store(false) },
	})))
	if err != nil && unanswered.Load() {
		err = fmt.Errorf("%s: %w", unansweredOnKept, err)
	}
	return resp, err
}
