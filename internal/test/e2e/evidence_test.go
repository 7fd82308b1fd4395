package e2e

import (
	"strings"
	"sync"
	"testing"
	"time"
)

// A drain has moved all sticky clients to the other host, so nobody tries the new version. It counts only once a new client has.
func TestStickyDeployNeedsEvidence(t *testing.T) {
	runsLight(t)
	s := newJoinedSite(t)
	first := s.addHost(t, defaultService, "")
	second := s.addHost(t, defaultService, "")
	port := s.addBalancer(t, withHAProxy, "").port
	s.awaitPages(t, s.hosts...)
	s.mustRun(t, "service", "set", defaultService, "--sticky=cookie", "--balance=leastconn", "--wait=1m")
	s.mustRun(t, "drain", first.Key, "--down", "--wait=1m")
	client := newStickyClient(t, port)
	s.visitDuring(func(string, int) string { return client.ask() }, func() {
		s.mustRun(t, "undrain", first.Key, "--wait=1m")
		code, out := outcome(s.Command(t.Context(), "drain", second.Key, "--min-healthy=1", "--down", "--wait=10s"))
		if code != 5 || !strings.Contains(out, "too few good answers from "+first.Key) {
			t.Fatalf("the drain of the only tried host exits with %d:\n%s", code, out)
		}
		s.awaitPages(t, s.hosts...)
		s.mustRun(t, "drain", second.Key, "--min-healthy=1", "--down", "--wait=1m")
	})
}

// After a blue-green switch, the default service stops, and the other one works on long requests. No visitor fails, so nobody is paged.
func TestNoOutageWithoutFailedRequests(t *testing.T) {
	runsLight(t)
	const exitOutage, pageTime = 8, 22 * time.Second
	s := newJoinedSite(t)
	idle := s.addHost(t, defaultService, "")
	live := s.addHost(t, nextService, "")
	port := s.addBalancer(t, withHAProxy, "").port
	s.mustRun(t, "applied", live.Key, "--healthy")
	s.mustRun(t, "service", "set", nextService, "--response-timeout=2m", "--wait=1m")
	s.mustRun(t, "route", "set", routedName, defaultService+"=0", nextService+"=100", "--wait=1m")
	idle.set(t, hostDead)
	live.pageTime.Store(int64(pageTime))
	var visitors sync.WaitGroup
	defer visitors.Wait()
	for visitor := range 3 {
		visitors.Go(func() {
			if page := waitForPage(port, visitor, splitRoute{}); page != live.name {
				t.Errorf("a visitor gets %q", page)
			}
		})
	}
	for began := time.Now(); time.Since(began) < pageTime; time.Sleep(time.Second) {
		if code, out := outcome(s.Command(t.Context(), "status")); code == exitOutage {
			t.Fatalf("after %v:\n%s", time.Since(began), out)
		}
	}
}
