package e2e

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// lastWithoutSettings is the last release that does not know the settings of services.
const lastWithoutSettings = "e629514d"

// upgradeToSettings upgrades the load balancers of a cluster that such a release has set up, then its node, and rolls all back.
func upgradeToSettings(t *testing.T, released, current string) {
	t.Helper()
	installed := filepath.Join(t.TempDir(), "registry")
	installProgram(t, released, installed)
	s := startSite(t, testsite.Options{Program: installed})
	node := s.Nodes[0]
	first := s.addBalancer(t, testsite.BalancerOptions{Name: "lb1"})
	second := s.addBalancer(t, testsite.BalancerOptions{Name: "lb2"})
	s.awaitPages(t, s.addHost(t, defaultService, ""), s.addHost(t, defaultService, ""))
	judge := &cookieJudge{service: defaultService}
	judge.isSticky.Store(new(false))
	loads := []*lbtest.Load{lbtest.StartLoad(t, first.Port, 60, judge.watch), lbtest.StartLoad(t, second.Port, 60, judge.watch)}
	restart := func(service *testsite.Service) {
		t.Helper()
		endService(t, service, syscall.SIGTERM)
		must(t, service.Start(), node.AwaitReady(t.Context()))
		s.mustRun(t, "drain", s.hosts[0].Key, "--down", "--wait=1m")
		s.mustRun(t, "undrain", s.hosts[0].Key, "--wait=1m")
		must(t, checkProgram(service, installed))
	}
	s.mustRun(t, "applied", s.hosts[0].Key, "--healthy", "--min=2")

	worker := workerOf(first)
	installProgram(t, current, installed)
	restart(first.Lbsync)
	s.mustRun(t, "status")
	if workerOf(first) != worker {
		t.Error("the upgrade has reloaded HAProxy")
	}

	// The released join has written an idle timeout and retries into lbsync.yaml.
	set := []string{"service", "set", defaultService, "--sticky=cookie", "--idle-timeout=2h", "--retry-on=connect"}
	judge.change(true, func() {
		code, said := outcome(s.Command(t.Context(), append(set, "--wait=10s")...))
		t.Logf("with a released lbsync, the exit code is %d:\n%s", code, said)
		if code == 0 || !strings.Contains(said, second.Name) || !strings.Contains(strings.ToLower(said), "upgrade") {
			t.Error("the wait does not name the released lbsync")
		}
		restart(second.Lbsync)
		s.mustRun(t, append(set, "--wait=30s")...)
	})
	judge.awaitVisitors(t)
	if pools := readFile(t, second.Pools); strings.LastIndex(pools, "timeout tunnel 2h") <= strings.LastIndex(pools, "timeout tunnel 1h") {
		t.Errorf("the released join's idle timeout wins:\n%s", pools)
	}
	s.mustRun(t, "status")
	restart(node.Service)

	for _, program := range []string{released, current} {
		installProgram(t, program, installed)
		judge.change(program == current, func() {
			for _, service := range []*testsite.Service{first.Lbsync, second.Lbsync, node.Service} {
				restart(service)
			}
		})
		judge.awaitVisitors(t)
		s.mustRun(t, "status")
	}
	for _, load := range loads {
		wantNoFailures(t, load)
	}
}
