package e2e

import (
	"syscall"
	"testing"
	"time"
)

// The only working host keeps its requests while its agent restarts, although a dead host still has an entry.
func TestAgentRestartsBesideDeadHost(t *testing.T) {
	t.Parallel()
	for name, die := range map[string]func(*testing.T, *joinedSite, joinedHost){
		"entry says down": func(t *testing.T, _ *joinedSite, h joinedHost) {
			t.Helper()
			h.set(t, hostDead)
		},
		"entry has yet to expire": func(t *testing.T, _ *joinedSite, h joinedHost) {
			t.Helper()
			h.Agent.Kill()
			h.set(t, hostDead)
		},
		"entry has no TTL": func(t *testing.T, s *joinedSite, h joinedHost) {
			t.Helper()
			h.Agent.Kill()
			s.mustRun(t, "set", h.Key, h.addr)
			h.set(t, hostDead)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runsLight(t)
			s := newJoinedSite(t)
			working := s.addHost(t, defaultService, "")
			dead := s.addHost(t, defaultService, "")
			s.addBalancer(t, withHAProxy, "")
			s.addBalancer(t, withNginx, "")
			s.awaitPages(t, working, dead)
			die(t, s, dead)
			time.Sleep(haproxyDetection.answering) // Until then, a static HAProxy uses the dead host too.
			got := s.visitDuring(askAsVisitor, func() {
				endService(t, working.Agent, syscall.SIGTERM)
				must(t, working.Agent.Start())
				s.mustRun(t, "applied", working.Key, "--healthy")
			})
			for one, answers := range got {
				if lost := answers.wrong(0, working.name); len(lost) > 0 {
					t.Errorf("%s: of %d requests, these were lost: %v", one.balancer.Name, len(answers), lost)
				}
			}
		})
	}
}
