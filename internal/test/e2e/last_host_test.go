package e2e

import (
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
)

// The only working host keeps its requests while its agent restarts, although a dead host still has an entry.
func TestAgentRestartsBesideDeadHost(t *testing.T) {
	t.Parallel()
	for name, die := range map[string]func(*testing.T, *site, *host){
		"entry says down": func(t *testing.T, _ *site, h *host) {
			t.Helper()
			h.set(t, testsite.Dead)
		},
		"entry has yet to expire": func(t *testing.T, _ *site, h *host) {
			t.Helper()
			h.Agent.Kill()
			h.set(t, testsite.Dead)
		},
		"entry has no TTL": func(t *testing.T, s *site, h *host) {
			t.Helper()
			h.Agent.Kill()
			s.mustRun(t, "set", h.Key, h.Addr())
			h.set(t, testsite.Dead)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runsLight(t)
			s := startSite(t, twoServices)
			working := s.addHost(t, defaultService, "")
			dead := s.addHost(t, defaultService, "")
			s.addBalancer(t, withHAProxy)
			s.addBalancer(t, withNginx)
			s.awaitPages(t, working, dead)
			die(t, s, dead)
			time.Sleep(haproxyDetection.answering) // Until then, a static HAProxy uses the dead host too.
			got := s.visitDuring(askAsVisitor, func() {
				endService(t, working.Agent, syscall.SIGTERM)
				must(t, working.Agent.Start())
				s.mustRun(t, "applied", working.Key, "--healthy")
			})
			for one, answers := range got {
				if lost := answers.Wrong(0, working.Name); len(lost) > 0 {
					t.Errorf("%s: of %d requests, these were lost: %v", one.Name, len(answers), lost)
				}
			}
		})
	}
}
