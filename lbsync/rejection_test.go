package lbsync_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/lbtest"
)

// A typo is named before the next change, its text stays on the machine, and the drain goes through when it is corrected.
func TestRejectedFileIsNamed(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ kind, typo string }{
		"nginx":             {"nginx", "hunter2 on;\n"},
		"HAProxy":           {"haproxy", "    http-request hunter2\n"},
		"a missing backend": {"haproxy", "    use_backend hunter2 if { path /a }\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newDrainSite(t, tt.kind)
			s.stop()
			s.drift = 100 * time.Millisecond
			s.startSyncer(t)
			lbtest.Eventually(t, waitLimit, "lbsync is in sync", func() bool { return s.status().InSync })
			main := filepath.Join(s.dir, "main.conf")
			good, err := os.ReadFile(main)
			if err != nil {
				t.Fatal(err)
			}
			replace := func(text string) {
				if err := os.WriteFile(main, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			replace(string(good) + tt.typo)
			place := fmt.Sprintf("rejects %s, line %d:", main, 1+strings.Count(string(good), "\n"))
			lbtest.Eventually(t, waitLimit, "a report has the place", func() bool {
				return strings.Contains(fmt.Sprint(s.registry.Reports()), place)
			})

			s.drain("web/web", drain.Mark{})
			lbtest.Eventually(t, waitLimit, "the change fails", func() bool { return strings.Contains(s.status().Error, "hunter2") })
			if status := s.status(); !strings.Contains(status.Rejection, place) || len(status.Refused) > 0 {
				t.Errorf("%+v", status)
			}
			if all := fmt.Sprint(s.registry.Reports()); strings.Contains(all, "hunter2") {
				t.Errorf("the registry has the line's text: %s", all)
			}

			replace(string(good))
			s.awaitGone(t, s.web)
			lbtest.Eventually(t, waitLimit, "nothing is rejected", func() bool { return s.status().Rejection == "" })
		})
	}
}

// nginx's routes are in its file, so their report says why they wait. None counts as refused.
func TestRejectedFileHoldsNginxRoutes(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{})
	s := routedSite{routetest.Nginx(t, "lb1", n.URL(), routetest.AllowAll), nodetest.NewClient(t, n.URL())}
	routetest.AddHost(t, s.client, "blue", "one")
	s.run(t)
	s.shift(t, "blue")
	good, err := os.ReadFile(s.File("nginx.conf"))
	if err != nil {
		t.Fatal(err)
	}
	s.Write(t, "nginx.conf", "hunter2 on;\n"+string(good))
	routetest.Set(t, s.client, "b.test", "blue")
	lbtest.Eventually(t, waitLimit, "the report has an error", func() bool { return s.report(t).Error != "" })
	if r := s.report(t); !strings.Contains(r.Error, "nginx.conf, line 1:") || strings.Contains(r.Text(), "hunter2") || len(r.Problems) > 0 {
		t.Errorf("%+v", r)
	}
	s.Write(t, "nginx.conf", string(good))
	s.awaitAnswer(t, "b.test", "blue", "")
}
