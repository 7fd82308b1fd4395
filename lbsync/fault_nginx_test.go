package lbsync_test

import (
	"syscall"
	"testing"

	"rollcall/lbsync/lbtest"
)

// One lbsync serves both balancers, and nginx fails in some way. HAProxy still gets every change and fails no
// request. nginx gets the present state when it works again.
func TestDeadNginxBesideALivingHAProxy(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		fail, heal func(*testing.T, *site)
	}{
		"killed": {
			fail: func(t *testing.T, s *site) { t.Helper(); s.nginx.Kill(t) },
			heal: func(t *testing.T, s *site) { t.Helper(); s.startNginx(t) },
		},
		"frozen": {
			fail: func(t *testing.T, s *site) { t.Helper(); s.nginx.Signal(t, syscall.SIGSTOP) },
			heal: func(t *testing.T, s *site) { t.Helper(); s.nginx.Signal(t, syscall.SIGCONT) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			s.addNginx(t)
			s.register(t, "one", "two")
			s.start(t)
			s.both(t, "one", "two")
			s.inSync(t)
			load := lbtest.StartLoad(t, s.haproxyPort, 60)
			tt.fail(t, s)
			s.register(t, "three")
			s.serves(t, s.haproxyPort, "one", "two", "three")
			lbtest.Eventually(t, waitLimit, "nginx's rounds fail", func() bool {
				return s.syncer.Status().Targets[1].Error != "" // The step depends on what lbsync tries first.
			})
			s.unregister(t, "one")
			s.serves(t, s.haproxyPort, "two", "three")
			if targets := s.syncer.Stats().Targets; !targets[0].InSync || targets[1].InSync {
				t.Errorf("meanwhile: %+v", targets)
			}
			tt.heal(t, s)
			s.serves(t, s.nginxPort, "two", "three")
			s.inSync(t)
			s.register(t, "one")
			s.both(t, "one", "two", "three")
			if failed := load.Stop(); len(failed) > 0 || load.Done() == 0 {
				t.Errorf("%d of %d requests to HAProxy failed: %v", len(failed), load.Done(), failed)
			}
			for step, n := range s.syncer.Stats().Targets[0].Failures {
				if n > 0 {
					t.Errorf("HAProxy: %d failures to %s", n, step)
				}
			}
		})
	}
}
