package lbsync_test

import (
	"testing"
	"time"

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
		time.AfterFunc(500*time.Millisecond, func() { s.registry.Set(lbtest.Healthy) })
		s.serves(t, s.haproxyPort, soon, "one", "two")
		s.serves(t, s.nginxPort, soon, "one", "two")
		s.inSync(t)
	}
	t.Run("takes over the files", run)
	for _, sickness := range []lbtest.Sickness{lbtest.Healthy, lbtest.NotReady} {
		s.registry.Set(sickness)
		t.Run("again", func(t *testing.T) {
			run(t)
			lbtest.Eventually(t, 10*time.Second, "the registry has answered", func() bool { return s.syncer.Stats().Registry.Reachable })
			if s.log.Has("level=WARN") || s.log.Has("level=ERROR") {
				t.Error("the log frightens")
			}
		})
	}
}
