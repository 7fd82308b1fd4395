package e2e

import (
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// A typo in haproxy.cfg keeps a new service from being loaded. The hosts of another service do not depend on that.
func TestPendingServiceHoldsUpNoOther(t *testing.T) {
	runsLight(t)
	if !lbtest.PrivateProcesses(t) {
		return
	}
	s := startSite(t, testsite.Options{})
	registry := func(wantCode int, args ...string) {
		t.Helper()
		code, out := outcome(s.Command(t.Context(), args...))
		if code != wantCode {
			t.Fatalf("%v: exit code %d, want %d:\n%s", args, code, wantCode, out)
		}
	}
	for name, ip := range map[string]string{"a": "127.0.0.2", "b": "127.0.0.3"} {
		registry(0, "set", "/services/web/"+name, lbtest.NewBackend(t, name, ip).Addr)
	}
	b := s.addBalancer(t, testsite.BalancerOptions{Name: "lb"})
	registry(0, "applied", "/services/web/a", "--healthy")
	registry(0, "drain", "web/b", "--wait=20s")

	must(t, b.Edit(testsite.HAProxyFile, "defaults\n", "defaults\n tpyo\n"))
	registry(0, "set", "/services/new/c", lbtest.NewBackend(t, "c", "127.0.0.4").Addr)
	lbtest.Eventually(t, 30*time.Second, "HAProxy refuses the new service", func() bool {
		_, out := outcome(s.Command(t.Context(), "lbsync", "status", "--status", "http://"+b.Status))
		return strings.Contains(out, "tpyo")
	})
	registry(7, "drain", "web/a", "--wait=2s") // A restart of HAProxy would bring it back.
	if body, trouble := lbtest.Get(t.Context(), b.Port); !strings.HasPrefix(trouble, "503") {
		t.Errorf("after the drain of the last host, a visitor got %q", body+trouble)
	}
	registry(0, "undrain", "web/b", "--wait=20s")
	if !lbtest.Only(t.Context(), b.Port, "b") {
		t.Error("the undrained host does not get all requests")
	}
}
