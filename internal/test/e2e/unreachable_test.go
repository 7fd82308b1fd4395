package e2e

import (
	"testing"

	"rollcall/internal/test/testsite"
)

// Hosts pass their own checks, and refuse nginx, as behind a firewall.
func TestNginxReachesNoHost(t *testing.T) {
	runsLight(t)
	s := startSite(t, twoServices)
	localCheck := "check: tcp://" + startNumbered(t, 9, "").Addr()
	first := s.addHost(t, defaultService, localCheck)
	second := s.addHost(t, defaultService, localCheck)
	nginx := s.addBalancer(t, withNginx)
	s.awaitPages(t, first, second)

	first.set(t, testsite.Dead)
	s.awaitExit(t, 3, "cannot connect", "status")
	s.awaitPages(t, second)
	s.expectExit(t, 5, "cannot connect to it", "applied", first.Key, "--healthy", "--timeout=2s")
	s.expectExit(t, 5, "", "drain", second.Key, "--min-healthy=1", "--wait=2s")

	second.set(t, testsite.Dead)
	s.awaitExit(t, 8, "no host accepts connections", "status")
	// The probes may be wrong, so they must not let a deploy drain all hosts.
	s.expectExit(t, 5, "", "drain", second.Key, "--min-healthy=1", "--wait=2s")

	first.set(t, testsite.Healthy)
	s.mustRun(t, "applied", first.Key, "--healthy")
	s.awaitExit(t, 3, second.label(), "status")
	s.awaitPages(t, first)

	must(t, nginx.Configure("services: {"+defaultService+": {probe: none}}"))
	nginx.Lbsync.Reload()
	s.mustRun(t, "applied", second.Key, "--healthy")
}
