package e2e

import (
	"net/http"
	"testing"
	"time"

	"rollcall/internal/model/setting"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// A setting applies from the first request of the first host, and outlasts restarts without a registry, and restores.
func TestSettingsLast(t *testing.T) {
	runsLight(t)
	s := startSite(t, twoServices)
	b := s.addBalancer(t, withHAProxy)
	withoutSetting := s.backUp(t)
	s.mustRun(t, "service", "set", defaultService, "--sticky=cookie", "--wait=30s")
	host := s.addHost(t, defaultService, "")
	wantStickyFromStart(t, b, "with the first host")
	withSetting := s.backUp(t)
	wantNoSettingsFrom(t, host.Machine)
	wantNoSettingsFrom(t, b.Machine)

	s.Nodes[0].Kill()
	must(t, b.Kill(t.Context()), b.Start(t.Context()))
	wantStickyFromStart(t, b, "after a restart without a registry")
	judge := &cookieJudge{service: defaultService}
	judge.isSticky.Store(new(true))
	load := lbtest.StartLoad(t, b.Port, 60, judge.watch)
	must(t, b.Lbsync.AwaitListening(t.Context(), b.Status))
	judge.awaitVisitors(t)

	s.restore(t, withoutSetting)
	s.mustRun(t, "service", "set", defaultService, "--response-timeout=2m", "--wait=30s")
	judge.awaitVisitors(t)

	s.restore(t, withSetting)
	later := s.addBalancer(t, testsite.BalancerOptions{Name: "later"})
	wantStickyFromStart(t, later, "after a restore")
	judge.change(false, func() { s.mustRun(t, "service", "unset", defaultService, "sticky", "--wait=30s") })
	judge.awaitVisitors(t)
	wantNoFailures(t, load)
}

// wantStickyFromStart checks the first page that a load balancer serves.
func wantStickyFromStart(t *testing.T, b *testsite.Balancer, when string) {
	t.Helper()
	lbtest.Eventually(t, time.Minute, b.Name+" serves "+when, func() bool {
		resp, err := newClient(1).Get("http://127.0.0.1:" + b.Port)
		if err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		defer resp.Body.Close()
		isServed := resp.StatusCode == http.StatusOK
		if isServed && !setsCookie(resp, defaultService) {
			t.Errorf("%s, the first page of %s has no cookie", when, b.Name)
		}
		return isServed
	})
}

// wantNoSettingsFrom checks that a machine's certificate changes no setting.
func wantNoSettingsFrom(t *testing.T, m *testsite.Machine) {
	t.Helper()
	key := setting.Key(defaultService, setting.Sticky)
	for _, args := range [][]string{
		{"service", "set", defaultService, "--sticky=none"},
		{"service", "unset", defaultService, "sticky"},
		{"set", key, "none"},
		{"rm", key},
	} {
		code, said := outcome(m.Command(t.Context(), args...))
		if code != 4 {
			t.Errorf("%v on %s: exit code %d: %s", args, m.Name, code, said)
		}
	}
}
