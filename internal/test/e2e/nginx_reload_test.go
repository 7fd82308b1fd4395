package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptrace"
	"regexp"
	"slices"
	"sync/atomic"
)

// Without keepalive_min_timeout, nginx closes idle connections at each reload, whoever causes it. A client repeats a GET that crosses the
// close, but not a POST. This is the only loss that docs/lbsync-decisions.md allows.

const unansweredOnKept = "no answer on a kept connection"

var lostByReload = regexp.MustCompile(`^Post .*` + unansweredOnKept + `: .*(EOF|reset by peer|broken pipe|closed idle connection)$`)

// withoutReloadLosses returns the other failures of clients with [traceKept], and how many it has left out.
func withoutReloadLosses(failures []string) (others []string, lost int) {
	others = slices.DeleteFunc(slices.Clone(failures), lostByReload.MatchString)
	return others, len(failures) - len(others)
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
