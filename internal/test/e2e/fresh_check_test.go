package e2e

import (
	"fmt"
	"sync"
	"testing"

	"rollcall/internal/test/testsite"
)

// A wait for health ends on a check that began after the wait did. So it never takes the previous release's check for that of a release that
// keeps its port open, and hangs or answers 500.
func TestWaitsNeedFreshCheck(t *testing.T) {
	t.Parallel()
	for _, balancer := range []testsite.BalancerOptions{withHAProxy, withNginx} {
		for checks, settings := range map[string]string{"fast": "", "ordinary": "fast_check: null"} {
			t.Run(fmt.Sprint(balancer.Name, " ", checks), func(t *testing.T) {
				runsLight(t)
				s := &deployedSite{site: startSite(t, twoServices)}
				s.untouched = s.addHost(t, defaultService, settings)
				s.drained = s.addHost(t, defaultService, settings)
				s.serving = s.addHost(t, defaultService, settings)
				s.canary = s.addHost(t, nextService, settings)
				s.addBalancer(t, balancer)
				for _, release := range []testsite.Condition{testsite.Healthy, testsite.Hanging, testsite.Broken} {
					s.prepare(t)
					s.deploy(t, release)
				}
			})
		}
	}
}

// A deployedSite has one host that keeps the previous release, and three that get the next one.
type deployedSite struct {
	*site
	untouched, drained, serving, canary *host
}

// prepare returns when all hosts are healthy, one is drained, and the route leads to the default service.
func (s *deployedSite) prepare(t *testing.T) {
	t.Helper()
	for _, h := range s.hosts {
		h.set(t, testsite.Healthy)
	}
	outcome(s.Command(t.Context(), "undrain", s.untouched.Key, "--all")) // It may have no drain.
	var waits sync.WaitGroup
	for _, h := range s.hosts {
		waits.Go(func() { noError(t, s.registry(t, "applied", h.Key, "--healthy")) })
	}
	waits.Wait()
	s.mustRun(t, "route", "set", routedName, defaultService, "--force")
	s.mustRun(t, "drain", s.drained.Key, "--wait=1m")
}

// deploy installs a release, and immediately runs all commands that wait for its health.
func (s *deployedSite) deploy(t *testing.T, release testsite.Condition) {
	t.Helper()
	limit := 2 * checkInterval
	if release == testsite.Healthy {
		limit = troublePatience
	}
	var commands sync.WaitGroup
	expect := func(witnesses []*host, args ...string) {
		before := passedChecks(witnesses)
		commands.Go(func() {
			code, out := outcome(s.Command(t.Context(), append(args, limit.String())...))
			switch {
			case (code == 0) != (release == testsite.Healthy):
				t.Errorf("%s release: %v exits with %d:\n%s", release, args, code, out)
			case code == 0 && passedChecks(witnesses) == before:
				t.Errorf("%s release: %v succeeds before the release has passed a check", release, args)
			}
		})
	}
	for _, h := range []*host{s.drained, s.serving, s.canary} {
		h.set(t, release)
	}
	expect([]*host{s.drained}, "undrain", s.drained.Key, "--wait")
	expect([]*host{s.serving}, "applied", s.serving.Key, "--healthy", "--timeout")
	expect([]*host{s.canary}, "route", "set", routedName, nextService, "--wait")
	expect([]*host{s.drained, s.serving}, "drain", s.untouched.Key, "--min-healthy=1", "--wait")
	commands.Wait()

	want := s.untouched
	if release == testsite.Healthy {
		want = s.canary
	}
	for _, h := range s.hosts { // Now each page shows where a visitor was sent.
		h.set(t, testsite.Healthy)
	}
	if got := sendVisitors(s.balancers[0], 10, pageGap/10); got.Count(want.Name) == 0 {
		t.Errorf("%s release: no visitor reaches %s: %v", release, want.Name, got)
	}
}

func passedChecks(hosts []*host) (sum int64) {
	for _, h := range hosts {
		sum += h.PassedChecks.Load()
	}
	return sum
}
