package lbsync_test

import (
	"testing"

	"rollcall/lbsync/lbtest"
)

// If lbsync starts beside balancers that run, and a registry that takes a moment to start, there is nothing to warn of.
func TestNormalStartLogsNoWarning(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.addNginx(t)
	s.register(t, "one", "two")
	run := func(t *testing.T) {
		t.Helper()
		s.start(t)
		lbtest.Eventually(t, waitLimit, "the registry is asked", func() bool { stats := s.syncer.Stats().Registry; return stats.Reachable || stats.Failures >= 3 })
		s.registry.Set(lbtest.Healthy)
		s.serves(t, s.haproxyPort, "one", "two")
		s.serves(t, s.nginxPort, "one", "two")
		s.inSync(t)
	}
	t.Run("takes over the files", run)
	for _, sickness := range []lbtest.Sickness{lbtest.Healthy, lbtest.NotReady} {
		s.registry.Set(sickness)
		t.Run("again", func(t *testing.T) {
			run(t)
			lbtest.Eventually(t, waitLimit, "the registry has answered", func() bool { return s.syncer.Stats().Registry.Reachable })
			if s.log.Has("level=WARN") || s.log.Has("level=ERROR") {
				t.Error("the log frightens")
			}
		})
	}
}
