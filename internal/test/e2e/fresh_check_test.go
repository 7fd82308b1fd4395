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
				s := &deployedSite{joinedSite: newJoinedSite(t)}
				s.untouched = s.addHost(t, defaultService, settings)
				s.drained = s.addHost(t, defaultService, settings)
				s.serving = s.addHost(t, defaultService, settings)
				s.canary = s.addHost(t, nextService, settings)
				s.addBalancer(t, balancer, "")
				for _, release := range []hostCondition{hostHealthy, hostHanging, hostBroken} {
					s.prepare(t)
					s.deploy(t, release)
				}
			})
		}
	}
}

// A deployedSite has one host that keeps the previous release, and three that get the next one.
type deployedSite struct {
	*joinedSite
	untouched, drained, serving, canary joinedHost
}

// prepare returns when all hosts are healthy, one is drained, and the route leads to the default service.
func (s *deployedSite) prepare(t *testing.T) {
	t.Helper()
	for _, h := range s.hosts {
		h.set(t, hostHealthy)
	}
	outcome(s.Command(t.Context(), "undrain", s.untouched.Key, "--all")) // It may have no drain.
	var waits sync.WaitGroup
	for _, h := range s.hosts {
		waits.Go(func() { s.sides[0].registry(t, "applied", h.Key, "--healthy") })
	}
	waits.Wait()
	s.mustRun(t, "route", "set", routedName, defaultService, "--force")
	s.mustRun(t, "drain", s.drained.Key, "--wait=1m")
}

// deploy installs a release, and immediately runs all commands that wait for its health.
func (s *deployedSite) deploy(t *testing.T, release hostCondition) {
	t.Helper()
	limit := 2 * checkInterval
	if release == hostHealthy {
		limit = troublePatience
	}
	var commands sync.WaitGroup
	expect := func(witnesses []joinedHost, args ...string) {
		before := passedChecks(witnesses)
		commands.Go(func() {
			code, out := outcome(s.Command(t.Context(), append(args, limit.String())...))
			switch {
			case (code == 0) != (release == hostHealthy):
				t.Errorf("%s release: %v exits with %d:\n%s", release, args, code, out)
			case code == 0 && passedChecks(witnesses) == before:
				t.Errorf("%s release: %v succeeds before the release has passed a check", release, args)
			}
		})
	}
	for _, h := range []joinedHost{s.drained, s.serving, s.canary} {
		h.set(t, release)
	}
	expect([]joinedHost{s.drained}, "undrain", s.drained.Key, "--wait")
	expect([]joinedHost{s.serving}, "applied", s.serving.Key, "--healthy", "--timeout")
	expect([]joinedHost{s.canary}, "route", "set", routedName, nextService, "--wait")
	expect([]joinedHost{s.drained, s.serving}, "drain", s.untouched.Key, "--min-healthy=1", "--wait")
	commands.Wait()

	want := s.untouched
	if release == hostHealthy {
		want = s.canary
	}
	for _, h := range s.hosts { // Now each page shows where a visitor was sent.
		h.set(t, hostHealthy)
	}
	if got := askSides(pageGap, pageGap/10, askAsVisitor, s.sides...)[s.sides[0]]; got.count(want.name) == 0 {
		t.Errorf("%s release: no visitor reaches %s: %v", release, want.name, got)
	}
}

func passedChecks(hosts []joinedHost) (sum int64) {
	for _, h := range hosts {
		sum += h.passedChecks.Load()
	}
	return sum
}
