package e2e

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// An outlierSite has two joined HAProxys and the hosts h0, h1 and bad, which always pass their checks.
type outlierSite struct {
	*joinedSite
	isBroken atomic.Bool
	// pages counts those of all hosts, and badPages those of bad.
	pages, badPages atomic.Int64
}

func startOutlierSite(t *testing.T) *outlierSite {
	t.Helper()
	s := &outlierSite{joinedSite: newJoinedSite(t)}
	s.addBalancer(t, testsite.BalancerOptions{Name: "lb1"}, "")
	s.addBalancer(t, testsite.BalancerOptions{Name: "lb2"}, "")
	for _, name := range []string{"h0", "h1", "bad"} {
		addr := lbtest.Serve(t, "127.0.0.1:0", s.application(name))
		machine, err := s.JoinHost(t.Context(), testsite.HostOptions{Name: name, Service: defaultService, Address: addr, Check: "/healthz"})
		must(t, err)
		must(t, machine.Agent.Start())
		s.mustRun(t, "applied", s.key(name), "--healthy", "--min=2")
	}
	return s
}

func (s *outlierSite) key(name string) string { return s.Prefix(defaultService) + "/" + name }

func (s *outlierSite) application(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" {
			return
		}
		s.pages.Add(1)
		if name == "bad" {
			s.badPages.Add(1)
		}
		if name == "bad" && s.isBroken.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
		_, _ = io.WriteString(w, name) // The client may have gone.
	}
}

// awaitShare waits until bad gets a percentage of 100 consecutive pages.
func (s *outlierSite) awaitShare(t *testing.T, what string, least, most int64) {
	t.Helper()
	pollSlowly(t, 2*time.Minute, what, func() bool {
		all := s.pages.Load()
		bad := s.badPages.Load()
		lbtest.Eventually(t, time.Minute, "visitors come", func() bool { return s.pages.Load() >= all+100 })
		share := 100 * (s.badPages.Load() - bad) / (s.pages.Load() - all)
		return least <= share && share <= most
	})
}

// wantNamed checks all places where an operator looks for the broken host.
func (s *outlierSite) wantNamed(t *testing.T) {
	t.Helper()
	note := regexp.MustCompile(`weight lowered by lb\d \S+, lb\d \S+: \d+ of \d+ requests failed in the last minute`)
	pollSlowly(t, time.Minute, "the status names the host", func() bool {
		code, out := outcome(s.Command(t.Context(), "status"))
		return code == 3 && note.MatchString(out) && strings.Contains(out, "registry drain "+s.key("bad"))
	})
	_, why := outcome(s.Command(t.Context(), "why", s.key("bad")))
	_, pool := outcome(s.Command(t.Context(), "pool", defaultService))
	page := (&answersSite{site: s.Site}).page(t, "/ui")
	if !regexp.MustCompile(strings.ReplaceAll(note.String(), ` \S+`, "")).MatchString(page) {
		t.Errorf("the host is not named on the page:\n%s", page)
	}
	for _, out := range []string{why, pool} {
		if !note.MatchString(out) {
			t.Errorf("the host is not named in:\n%s", out)
		}
	}
	metric := regexp.MustCompile(`(?m)^rollcall_lbsync_target_failing_hosts\{.*\} 1$`)
	for _, one := range s.sides {
		if !metric.MatchString(nodetest.Answer(t, http.MethodGet, "http://"+one.balancer.Status+"/metrics", "")) {
			t.Errorf("the metric of %s does not count the host", one.balancer.Name)
		}
	}
}

// A host fails its pages and passes its check. With only what "registry join" writes, it gets few requests, and nothing hides it.
func TestOutlierIsLoweredAndNamed(t *testing.T) {
	runsLight(t)
	s := startOutlierSite(t)
	s.visitDuring(askAsVisitor, func() {
		s.isBroken.Store(true)
		s.wantNamed(t)
		s.awaitShare(t, "the broken host gets few requests", 0, 5)

		code, out := outcome(s.Command(t.Context(), "drain", s.key("h0"), "--min-healthy=2", "--wait=1s"))
		if code != 5 || !strings.Contains(out, "would keep 1 healthy host") {
			t.Fatalf("the drain of another host exits with %d:\n%s", code, out)
		}

		s.mustRun(t, "service", "set", defaultService, "--outlier-detection=false", "--wait=30s")
		s.awaitShare(t, "it has its share without outlier detection", 30, 37)
		s.mustRun(t, "service", "unset", defaultService, "outlier-detection", "--wait=30s")
		s.awaitShare(t, "it gets few requests again", 0, 5)

		s.isBroken.Store(false)
		s.awaitShare(t, "the repaired host has its share", 30, 37)
		s.mustRun(t, "drain", s.key("h0"), "--min-healthy=2", "--wait=1m")
	})
	s.mustRun(t, "service", "set", defaultService, "--balance=leastconn", "--wait=30s")
}

// A version that passes its check and fails its pages does not reach a second host, and can be rolled back.
func TestBrokenPagesStopADeploy(t *testing.T) {
	runsLight(t)
	s := startOutlierSite(t)
	deploy := func(isBroken bool) {
		s.mustRun(t, "drain", s.key("bad"), "--min-healthy=1", "--wait=1m")
		s.isBroken.Store(isBroken)
		s.mustRun(t, "undrain", s.key("bad"), "--wait=1m")
	}
	s.mustRun(t, "drain", s.key("h1"), "--wait=1m")
	s.visitDuring(askAsVisitor, func() {
		s.awaitShare(t, "two hosts share the requests", 40, 60)
		deploy(true)
		code, out := outcome(s.Command(t.Context(), "drain", s.key("h0"), "--min-healthy=1", "--wait=10s"))
		if code != 5 {
			t.Fatalf("the drain of the last good host exits with %d:\n%s", code, out)
		}
		s.awaitShare(t, "the good host gets the requests", 0, 10)
		deploy(false)
	})
}
