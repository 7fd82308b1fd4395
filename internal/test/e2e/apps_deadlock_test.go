//go:build linux

package e2e

import (
	"net/http"
	"os"
	"regexp"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
)

var overloadWords = regexp.MustCompile(`(?i)overloaded|\b(add|more)\b[^.\n]*\bworkers\b`)

// After a blue-green switch, all hosts of the live side deadlock in their pages and their check. The canary is the reserve.
func (s *appSite) deadlock(t *testing.T) {
	t.Helper()
	const (
		failover = 20 * time.Second
		length   = 35 * time.Second // Gunicorn replaces its hung workers after 30 s, which must not bring the visitors back.
	)
	s.setRoute(t, "web=0 canary=100")
	s.setRoute(t, idleCanaryShares)
	stopVisitors := lightAppLoad.start(t, s.ours.ports)
	time.Sleep(2 * time.Second)

	for _, h := range s.ours.hosts {
		must(t, os.WriteFile(h.file("deadlock"), nil, 0o600))
	}
	hung := time.Now()
	for _, elapsed := range []time.Duration{failover, length} {
		time.Sleep(time.Until(hung.Add(elapsed)))
		status, err := s.Run(t.Context(), "status")
		if err == nil || overloadWords.MatchString(status) {
			t.Errorf("after %v, status must report a problem, and no overload:\n%s", elapsed, status)
		}
	}

	repair := time.Now()
	for _, h := range s.ours.hosts {
		h.stop(t)
		must(t, os.Remove(h.file("deadlock")))
		h.start(t)
	}
	s.ours.awaitHosts(t)
	returned := time.Now()
	time.Sleep(time.Second)
	visits := stopVisitors()

	// The repair ends the hung requests, and a retry may then bring them to the reserve. That is too late.
	during := visits.After(hung).Before(repair)
	served := s.canary.got(t, during).Where(func(v testsite.Visit) bool { return v.Status == http.StatusOK && v.Took < 5*time.Second })
	if len(served) > 0 {
		t.Logf("the reserve served %d of %d visitors, the first after %.1f s", len(served), len(during), served[0].Sent.Sub(hung).Seconds())
	}
	t.Logf("all hosts served %.1f s after the repair began; %v", returned.Sub(repair).Seconds(), losses(visits))
	due := hung.Add(failover)
	if len(served.After(due)) < len(during.After(due)) {
		t.Errorf("after %v, the reserve has served only %d of %d visitors", failover, len(served.After(due)), len(during.After(due)))
	}
	if later := visits.After(returned); later.Lost() > 0 {
		t.Errorf("after the repair: %v", later)
	}
	s.wantIdleCanary(t, visits.After(returned))
}
