package e2e

import (
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

func TestEachDaemonReportsItsVersion(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	s.addBalancer(t, withHAProxy)
	h, err := s.JoinHost(t.Context(), testsite.HostOptions{Name: "fe1", Address: "127.0.0.1:" + lbtest.FreePort(t)})
	must(t, err)
	must(t, h.Agent.Start())
	build, err := s.Run(t.Context(), "version")
	must(t, err)
	field := `"version":"` + strings.Fields(build)[1] + `"`
	lbtest.Eventually(t, 30*time.Second, "three machines have "+field, func() bool {
		machines, err := s.Run(t.Context(), "machines", "--json")
		return err == nil && strings.Count(machines, field) == 3
	})
}
