package lbsync_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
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

// lbsync.yaml loses "b", the only service with hosts. The balancer keeps it, and so stays its member.
func TestOnlyServiceWithHostsGoes(t *testing.T) {
	t.Parallel()
	for name, before := range map[string][]string{"removed": {"a", "b"}, "replaced": {"b"}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, before...)
				r.registry.Set("/b", "fe1", "10.0.1.1")
				stop := r.start(t)
				time.Sleep(time.Second)
				stop()
				previous := r.syncer
				runs := r.now()
				r.services = []string{"a"}
				r.renew(t).Succeed(previous)
				lbtest.Run(t, r.syncer)
				time.Sleep(reports.TTL)
				if r.now() != runs {
					t.Errorf("the balancer runs %q, want %q", r.now(), runs)
				}
				var members []string
				for key, value := range r.registry.Reports() {
					if strings.HasPrefix(key, reports.MemberDir(dirs.Reports)+"/") {
						members = append(members, value)
					}
				}
				if len(members) != 1 || !strings.Contains(members[0], `"/b"`) {
					t.Errorf("the members are %v", members)
				}
			})
		})
	}
}
