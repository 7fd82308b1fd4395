package e2e

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// The load balancer's image stops its containers with SIGUSR1. lbsync ends, and stays a member only while HAProxy serves.
func TestLbsyncEndsAtTheImagesStopSignal(t *testing.T) {
	runsLight(t)
	if !lbtest.PrivateProcesses(t) {
		return
	}
	s := startSite(t, testsite.Options{})
	_, err := s.Run(t.Context(), "set", "/services/web/a", lbtest.NewBackend(t, "a", "127.0.0.2").Addr)
	must(t, err)
	balancers := map[string]*testsite.Balancer{}
	for _, name := range []string{"lb-stopped", "lb-serving"} {
		balancers[name], err = s.JoinBalancer(t.Context(), testsite.BalancerOptions{Name: name})
		must(t, err)
		must(t, balancers[name].Start(t.Context()))
	}
	_, err = s.Run(t.Context(), "applied", "/services/web/a", "--healthy", "--min=2")
	must(t, err)

	endService(t, balancers["lb-stopped"].Proxy, syscall.SIGUSR1)
	for name, b := range balancers {
		must(t, b.Lbsync.Signal(syscall.SIGUSR1))
		lbtest.Eventually(t, 10*time.Second, name+": lbsync ends before Docker would kill it", b.Lbsync.HasEnded)
	}
	if _, members := outcome(s.Command(t.Context(), "balancers")); strings.Contains(members, "lb-stopped") || !strings.Contains(members, "lb-serving") {
		t.Errorf("want only lb-serving as a member:\n%s", members)
	}
	if !lbtest.Only(t.Context(), balancers["lb-serving"].Port, "a") {
		t.Error("HAProxy does not serve without lbsync")
	}
}
