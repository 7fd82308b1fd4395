package lbsyncd_test

import (
	"os"
	"strings"
	"testing"

	"rollcall/internal/server/node/nodetest"
)

const removalFault = "lbsync.yaml removes frontends, and is not in use until lbsync finds a host in another service"

// replacing returns the site's lbsync.yaml with a service "other" in the place of frontends. The text follows "prefix:".
func (s *site) replacing(prefix string) string {
	return strings.NewReplacer("prefix: /frontends", "prefix: "+prefix, "frontends", "other").Replace(s.YAML)
}

// saveHosts runs lbsync until it has written its file.
func (s *site) saveHosts(t *testing.T) {
	t.Helper()
	_, stop := s.run(t)
	defer stop()
	s.Has(t, "haproxy.cfg", "10.0.1.1:8080")
}

func TestRemovalOfAllHostsWaits(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, prefix string
		restarts     bool
	}{
		{"reload", "/next/shop", false},
		{"reload with a wildcard", "/next/*", false},
		{"restart", "/next/shop", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, _ := packagedSite(t)
			s.saveHosts(t)
			if c.restarts {
				s.Write(t, "lbsync.yaml", s.replacing(c.prefix))
			}
			_, _, reload := nodetest.RunLbsync(t, s.LbsyncDir)
			if !c.restarts {
				s.Write(t, "lbsync.yaml", s.replacing(c.prefix))
				reload()
			}
			s.awaitFault(t, removalFault)
			nodetest.Set(t, s.registry.Client, "/frontends/fe2", "10.0.1.2")
			s.Has(t, "haproxy.cfg", "10.0.1.2:8080")

			nodetest.Set(t, s.registry.Client, "/next/shop/fe3", "10.0.1.3")
			s.Has(t, "haproxy.cfg", "# one\n# 10.0.1.3:8080")
			s.awaitFault(t, "")
		})
	}
}

func TestRemovalOutlastsAnEdit(t *testing.T) {
	t.Parallel()
	s, _ := packagedSite(t)
	s.saveHosts(t)
	_, _, reload := nodetest.RunLbsync(t, s.LbsyncDir)
	s.Write(t, "lbsync.yaml", s.replacing("/next"))
	reload()
	s.awaitFault(t, removalFault)
	s.Write(t, "lbsync.yaml", s.replacing("/next")+"# a comment\n")
	nodetest.Set(t, s.registry.Client, "/next/fe3", "10.0.1.3")
	s.Has(t, "haproxy.cfg", "# one\n# 10.0.1.3:8080")
}

func TestOtherRemovalsDoNotWait(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*site) string{
		"renamed":          func(s *site) string { return s.replacing("/frontends") },
		"may be empty":     func(s *site) string { return s.replacing("/next, on_empty: empty") },
		"has a fallback":   func(s *site) string { return s.replacing(`/next, on_empty: fallback, fallback: ["10.0.9.9:80"]`) },
		"keeps its name":   func(s *site) string { return strings.Replace(s.YAML, "/frontends", "/next", 1) },
		"another registry": func(s *site) string { return strings.Replace(s.replacing("/next"), "//127.0.0.1", "//127.0.0.9", 1) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, _ := packagedSite(t)
			s.saveHosts(t)
			s.wantLoaded(t, change(s))
		})
	}
}

func TestRemovalNeedsLastGoodSettingsToWait(t *testing.T) {
	t.Parallel()
	for name, lastGood := range map[string]func(*site) string{
		"they do not load":      func(s *site) string { return strings.Replace(s.YAML, "haproxy.cfg", "mine.cfg", 1) },
		"they lack the service": func(s *site) string { return s.replacing("/earlier") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, state := packagedSite(t)
			s.saveHosts(t)
			s.Write(t, "mine.cfg", "mine\n")
			must(t, os.WriteFile(lastGoodFile(state), []byte(lastGood(s)), 0o600))
			s.wantLoaded(t, s.replacing("/next"))
		})
	}
}

// wantLoaded starts lbsync with an lbsync.yaml, and fails the test unless it uses that one.
func (s *site) wantLoaded(t *testing.T, text string) {
	t.Helper()
	s.Write(t, "lbsync.yaml", text)
	supervisor, _, _ := nodetest.RunLbsync(t, s.LbsyncDir)
	if !supervisor.Reloads().LastOK {
		t.Errorf("lbsync does not use:\n%s", text)
	}
}
