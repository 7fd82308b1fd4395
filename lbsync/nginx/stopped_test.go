package nginx

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// An nginx that does not run keeps nobody waiting: a host is gone when the file does not have it any more. nginx starts with that file.
func TestStoppedNginx(t *testing.T) {
	t.Parallel()
	for name, verify := range map[string]bool{"with verify": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			newRig(t) // Another nginx on the same machine.
			r := newRig(t)
			r.timing.Drift = time.Second // A poll finds that it runs again.
			if !verify {
				r.conf.Verify = ""
			}
			one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
			r.registry.Set(prefix, "one", one.Addr)
			r.registry.Set(prefix, "two", two.Addr)
			r.start(t)
			lbtest.Eventually(t, waitLimit, "both are in sync", func() bool { return r.syncer.Status().Targets[0].InSync && r.only(t, "one", "two") })

			quit := config.Command{"sh", "-c", "kill $(cat " + filepath.Join(r.dir, "pid") + ")"}
			if err := quit.Run(t.Context(), waitLimit); err != nil {
				t.Fatal(err)
			}
			lbtest.Eventually(t, waitLimit, "nginx has ended", func() bool { _, trouble := lbtest.Get(t.Context(), r.port); return trouble != "" })
			r.registry.Delete(prefix, "two")
			lbtest.Eventually(t, waitLimit, "the host is gone", func() bool {
				reports := strings.Join(slices.Collect(maps.Values(r.registry.Reports())), "")
				return strings.Contains(reports, `"complete":true,"stopped":true`) && !strings.Contains(reports, two.Addr)
			})
			if file := readFile(t, r.config); strings.Contains(file, two.Addr) || !strings.Contains(file, one.Addr) {
				t.Errorf("the file is\n%s", file)
			}

			lbtest.Start(t, lbtest.Program(t, "nginx"), "-c", filepath.Join(r.dir, "nginx.conf"), "-p", r.dir)
			lbtest.Eventually(t, waitLimit, "it runs again", func() bool {
				status := r.syncer.Status().Targets[0]
				return !status.Stopped && status.InSync && r.only(t, "one")
			})
		})
	}
}
