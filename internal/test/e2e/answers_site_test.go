package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// A countingHost has no agent, and counts the requests of visitors. Each lasts as long as its parameter "for" says.
type countingHost struct {
	name, key, addr string
	visits, open    atomic.Int64
	failsCheck      atomic.Bool
	failedChecks    atomic.Int64
	hurries         atomic.Bool // ends the requests that it has
}

func newCountingHost(t *testing.T, prefix string, number int) *countingHost {
	t.Helper()
	h := &countingHost{name: fmt.Sprintf("fe%d", number), key: fmt.Sprintf("%s/fe%d", prefix, number)}
	h.addr = lbtest.Serve(t, fmt.Sprintf("127.0.3.%d:%s", 1+number, lbtest.FreePort(t)), func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/ready" || r.URL.Path == "/primary" {
			if h.failsCheck.Load() {
				h.failedChecks.Add(1)
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			return
		}
		h.open.Add(1)
		defer h.open.Add(-1)
		h.visits.Add(1)
		lasts, _ := time.ParseDuration(r.FormValue("for")) // Without it, no time.
		for end := time.Now().Add(lasts); time.Now().Before(end) && !h.hurries.Load(); {
			time.Sleep(10 * time.Millisecond)
		}
		_, _ = io.WriteString(w, h.name) // The client may be gone.
	})
	return h
}

// A keptBalancer is a real HAProxy or nginx with an lbsync of its own.
type keptBalancer struct{ *testsite.Balancer }

// joinKeptBalancer prepares a HAProxy that checks a path, or an nginx if that is empty.
func joinKeptBalancer(t *testing.T, s *testsite.Site, name, checkPath string) keptBalancer {
	t.Helper()
	if checkPath == "" {
		lbtest.Program(t, "nginx")
	}
	b, err := s.JoinBalancer(t.Context(), testsite.BalancerOptions{Name: name, Nginx: checkPath == ""})
	must(t, err)
	if checkPath != "" {
		must(t, b.Configure(fmt.Sprintf("services: {%s: {http_check: {path: %s}}}", s.Services[0], checkPath)))
	}
	if checkPath != "" && len(s.Services) > 1 {
		must(t, b.Configure("services: {others: {http_check: {path: "+checkPath+"}}}"))
	}
	return keptBalancer{b}
}

// visit sends a request that a host takes some time for, and returns who has answered.
func (b keptBalancer) visit(ctx context.Context, lasts time.Duration) string {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://127.0.0.1:"+b.Port+"/?for="+lasts.String(), http.NoBody)
	if err != nil {
		return err.Error()
	}
	r.Close = true
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body) // What is missing shows in the name.
	return string(text)
}

// reaches reports whether some of 40 requests get to a host.
func (b keptBalancer) reaches(ctx context.Context, h *countingHost) bool {
	for range 40 {
		if b.visit(ctx, 0) == h.name {
			return true
		}
	}
	return false
}
