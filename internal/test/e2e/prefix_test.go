package e2e

import (
	"testing"

	"rollcall/internal/test/testsite"
)

func setPrefix(t *testing.T, b *testsite.Balancer, prefix string) {
	t.Helper()
	must(t, b.Configure("services: {"+defaultService+": {prefix: "+prefix+"}}"))
}

// One of two load balancers gets a mistyped prefix, and continues to send requests to the hosts that it had.
func TestMistypedPrefix(t *testing.T) {
	t.Parallel()
	const typo = "/services/wbe"
	for mistyped, name := range []string{"haproxy by reload", "nginx by restart"} {
		t.Run(name, func(t *testing.T) {
			runsLight(t)
			s := startSite(t, twoServices)
			drained := s.addHost(t, defaultService, "")
			other := s.addHost(t, defaultService, "")
			unrelated := s.addHost(t, nextService, "")
			s.addBalancer(t, withHAProxy)
			s.addBalancer(t, withNginx)
			s.awaitPages(t, drained, other)
			s.mustRun(t, "applied", drained.Key, "--min=2")

			b := s.balancers[mistyped]
			setPrefix(t, b, typo)
			if b.Name == withNginx.Name {
				b.Lbsync.Kill()
				must(t, b.Lbsync.Start())
			} else {
				b.Lbsync.Reload()
			}
			s.awaitExit(t, 3, "follows the prefix "+typo+", but holds hosts that are registered in "+s.Prefix(defaultService), "status")
			s.expectExit(t, 5, "holds it under the prefix "+typo, "drain", drained.Key, "--wait=2s")
			if got := sendVisitors(b, 10, pageGap); got.Count(drained.Name) == 0 {
				t.Errorf("the drained host gets no requests: %v", got)
			}
			s.mustRun(t, "drain", unrelated.Key, "--wait=1m")

			setPrefix(t, b, s.Prefix(defaultService))
			b.Lbsync.Reload()
			s.mustRun(t, "applied", drained.Key, "--gone", "--timeout=1m")
			s.awaitPages(t, other)
			s.awaitExit(t, 0, "", "status")
		})
	}
}

// A reload takes the only service with hosts out of lbsync.yaml. The load balancer keeps serving it, and obeys its drains.
func TestOnlyServiceWithHostsIsRemoved(t *testing.T) {
	runsLight(t)
	s := startSite(t, twoServices)
	host := s.addHost(t, nextService, "")
	other := s.addHost(t, nextService, "")
	changed := s.addBalancer(t, testsite.BalancerOptions{Name: "changed"})
	s.addBalancer(t, withHAProxy)
	s.mustRun(t, "applied", host.Key, "--min=2")
	s.mustRun(t, "route", "set", "shop.example.com", nextService, "--wait=1m")
	s.awaitPages(t, host, other)

	must(t, changed.Configure("services: {"+nextService+": {prefix: /services/typo}}"))
	changed.Lbsync.Reload()
	s.awaitExit(t, 3, "removes "+nextService+", and is not in use", "status")
	s.mustRun(t, "drain", host.Key, "--wait=1m")
	if got := sendVisitors(changed, 10, pageGap); got.Count(other.Name) != len(got) {
		t.Errorf("the answers are %v, want only %s", got, other.Name)
	}
}

// A host that is registered in two services on purpose can be drained in one of them.
func TestDrainInOneOfTwoServices(t *testing.T) {
	runsLight(t)
	s := startSite(t, twoServices)
	host := s.addHost(t, defaultService, "")
	second := s.Prefix(nextService) + "/" + host.Name
	s.mustRun(t, "set", second, host.Addr())
	b := s.addBalancer(t, withNginx)
	s.mustRun(t, "applied", second)
	s.mustRun(t, "applied", host.Key)
	b.Lbsync.Kill() // The next one begins with saved pools.
	must(t, b.Lbsync.Start())
	s.mustRun(t, "drain", second, "--wait=1m")
	s.awaitPages(t, host)
	s.awaitExit(t, 0, "", "status")
}
