package e2e

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// startOutlierSite starts two HAProxys and the hosts h0, h1 and bad, which always pass their checks.
func startOutlierSite(t *testing.T) (s *site, h0, h1, bad *host) {
	t.Helper()
	s = startSite(t, twoServices)
	s.addBalancer(t, testsite.BalancerOptions{Name: "lb1"})
	s.addBalancer(t, testsite.BalancerOptions{Name: "lb2"})
	for _, name := range []string{"h0", "h1", "bad"} {
		s.mustRun(t, "applied", s.addNamed(t, name, defaultService, "").Key, "--healthy", "--min=2")
	}
	return s, s.hosts[0], s.hosts[1], s.hosts[2]
}

func (s *site) allVisits() (sum int64) {
	for _, h := range s.hosts {
		sum += h.Visits.Load()
	}
	return sum
}

// awaitShare waits until a host gets a percentage of 100 consecutive pages.
func (s *site) awaitShare(t *testing.T, h *host, what string, least, most int64) {
	t.Helper()
	pollSlowly(t, 2*time.Minute, what, func() bool {
		all := s.allVisits()
		own := h.Visits.Load()
		lbtest.Eventually(t, time.Minute, "visitors come", func() bool { return s.allVisits() >= all+100 })
		share := 100 * (h.Visits.Load() - own) / (s.allVisits() - all)
		return least <= share && share <= most
	})
}

// wantNamed checks all places where an operator looks for the broken host.
func wantNamed(t *testing.T, s *site, bad *host) {
	t.Helper()
	note := regexp.MustCompile(`weight lowered by lb\d, lb\d: \d+ of \d+ requests failed in the last minute`)
	pollSlowly(t, time.Minute, "the status names the host", func() bool {
		code, out := outcome(s.Command(t.Context(), "status"))
		return code == 3 && note.MatchString(out) && strings.Contains(out, "registry drain "+bad.label())
	})
	_, why := outcome(s.Command(t.Context(), "why", bad.Key))
	_, pool := outcome(s.Command(t.Context(), "pool", defaultService))
	page := s.page(t, "/ui")
	if !note.MatchString(page) {
		t.Errorf("the host is not named on the page:\n%s", page)
	}
	for _, out := range []string{why, pool} {
		if !note.MatchString(out) {
			t.Errorf("the host is not named in:\n%s", out)
		}
	}
	metric := regexp.MustCompile(`(?m)^rollcall_lbsync_target_failing_hosts\{.*\} 1$`)
	for _, b := range s.balancers {
		if !metric.MatchString(nodetest.Answer(t, http.MethodGet, "http://"+b.Status+"/metrics", "")) {
			t.Errorf("the metric of %s does not count the host", b.Name)
		}
	}
}

// A host fails its pages and passes its check. With only what "registry join" writes, it gets few requests, and nothing hides it.
func TestOutlierIsLoweredAndNamed(t *testing.T) {
	runsLight(t)
	s, h0, _, bad := startOutlierSite(t)
	s.visitDuring(askAsVisitor, func() {
		bad.set(t, testsite.FailsPages)
		wantNamed(t, s, bad)
		s.awaitShare(t, bad, "the broken host gets few requests", 0, 5)

		code, out := outcome(s.Command(t.Context(), "drain", h0.Key, "--min-healthy=2", "--wait=1s"))
		if code != 5 || !strings.Contains(out, "would keep 1 healthy host") {
			t.Fatalf("the drain of another host exits with %d:\n%s", code, out)
		}

		s.mustRun(t, "service", "set", defaultService, "--outlier-detection=false", "--wait=30s")
		s.awaitShare(t, bad, "it has its share without outlier detection", 30, 37)
		s.mustRun(t, "service", "unset", defaultService, "outlier-detection", "--wait=30s")
		s.awaitShare(t, bad, "it gets few requests again", 0, 5)

		bad.set(t, testsite.Healthy)
		s.awaitShare(t, bad, "the repaired host has its share", 30, 37)
		s.mustRun(t, "drain", h0.Key, "--min-healthy=2", "--wait=1m")
	})
	s.mustRun(t, "service", "set", defaultService, "--balance=leastconn", "--wait=30s")
}

// A version that passes its check and fails its pages does not reach a second host, and can be rolled back.
func TestBrokenPagesStopADeploy(t *testing.T) {
	runsLight(t)
	s, h0, h1, bad := startOutlierSite(t)
	deploy := func(release testsite.Condition) {
		s.mustRun(t, "drain", bad.Key, "--min-healthy=1", "--wait=1m")
		bad.set(t, release)
		s.mustRun(t, "undrain", bad.Key, "--wait=1m")
	}
	s.mustRun(t, "drain", h1.Key, "--wait=1m")
	s.visitDuring(askAsVisitor, func() {
		s.awaitShare(t, bad, "two hosts share the requests", 40, 60)
		deploy(testsite.FailsPages)
		code, out := outcome(s.Command(t.Context(), "drain", h0.Key, "--min-healthy=1", "--wait=10s"))
		if code != 5 {
			t.Fatalf("the drain of the last good host exits with %d:\n%s", code, out)
		}
		s.awaitShare(t, bad, "the good host gets the requests", 0, 10)
		deploy(testsite.Healthy)
	})
}
