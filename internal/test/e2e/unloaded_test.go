package e2e

import (
	"slices"
	"testing"

	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
)

// Configuration management brings back the operator's own list of hosts during a deploy. lbsync has only the capabilities of its unit.
func TestNoWaitSucceedsWithoutOurFile(t *testing.T) {
	t.Parallel()
	testenv.Root(t)
	balancers := map[string]testsite.BalancerOptions{"HAProxy has not loaded": withHAProxy, "nginx does not include": withNginx}
	for says, balancer := range balancers {
		t.Run(balancer.Name, func(t *testing.T) {
			runsLight(t)
			s := startSite(t, twoServices)
			drained := s.addHost(t, defaultService, "")
			listed := s.addHost(t, defaultService, "")
			b := s.addBalancer(t, balancer)
			b.Lbsync.Kill()
			b.Lbsync.Args = slices.Insert(b.Lbsync.Args, 0, testenv.Program(t, "setpriv"), "--bounding-set=-sys_ptrace")
			must(t, b.Lbsync.Start())
			s.awaitPages(t, drained, listed)
			s.awaitExit(t, 0, "", "drain", drained.Key, "--wait=1m")

			restore := runWithoutPools(t, b, balancer.Nginx, listed.Addr())
			s.awaitExit(t, 7, says, "status")
			s.expectExit(t, 7, says, "undrain", drained.Key, "--wait=2s")
			s.expectExit(t, 7, says, "applied", drained.Key, "--timeout=1s")
			s.expectExit(t, 7, says, "drain", listed.Key, "--wait=1s")

			restore()
			s.mustRun(t, "undrain", listed.Key, "--wait=1m")
			s.awaitPages(t, drained, listed)
		})
	}
}

// runWithoutPools restarts a load balancer with one fixed host in place of lbsync's file.
func runWithoutPools(t *testing.T, b *testsite.Balancer, isNginx bool, host string) (restore func()) {
	t.Helper()
	args := slices.Clone(b.Proxy.Args)
	frontend := readFile(t, b.Frontend)
	b.Proxy.Kill()
	if isNginx {
		own := `map "" $rollcall_route { default ""; } upstream ` + defaultService + " { server " + host + "; }"
		must(t, b.Edit(b.Frontend, "include "+b.Pools+";", own))
	} else {
		must(t, b.Write("own.cfg", "backend "+defaultService+"\n    server own "+host+"\n"))
		b.Proxy.Args[slices.Index(args, b.Pools)] = b.Path("own.cfg")
	}
	must(t, b.Proxy.Start())
	return func() {
		b.Proxy.Kill()
		b.Proxy.Args = args
		must(t, b.Write(b.Frontend, frontend), b.Proxy.Start())
	}
}
