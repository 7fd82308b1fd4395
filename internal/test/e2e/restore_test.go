package e2e

import (
	"regexp"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
)

var routeCommand = regexp.MustCompile(`registry (route set \S+ [\w-]+)`)

// The backup has a route to a service that has stopped since, and a drain that has ended. Neither returns, and no request fails.
func TestRestoreKeepsSiteUp(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{Services: []string{"web", "blue", "green"}})
	web := s.addHost(t, "web", "")
	blue := s.addHost(t, "blue", "")
	green := s.addHost(t, "green", "")
	s.addBalancer(t, withHAProxy)
	s.addBalancer(t, withNginx)
	for _, h := range []*host{web, blue, green} {
		s.mustRun(t, "applied", h.Key, "--healthy", "--min=2")
	}
	s.mustRun(t, "route", "set", routedName, "blue", "--wait=1m")
	s.mustRun(t, "drain", green.Key, "--wait=1m")
	backup := s.backUp(t)

	s.mustRun(t, "undrain", green.Key, "--wait=1m")
	s.mustRun(t, "route", "set", routedName, "green", "--wait=1m")
	s.switchOff(t, blue, syscall.SIGTERM)
	got := s.visitDuring(askAsVisitor, func() {
		s.restore(t, backup)
		for _, b := range s.balancers { // Only the state on their disks knows better than the registry.
			b.Lbsync.Kill()
			must(t, b.Lbsync.Start(), b.AwaitReady(t.Context()))
		}
		var repeat []string
		pollSlowly(t, time.Minute, "the status has the command that repeats the route", func() bool {
			_, status := s.ask(t.Context(), "status", "--all")
			repeat = routeCommand.FindStringSubmatch(status)
			return repeat != nil
		})
		s.run(t, repeat[1]+" --wait=1m")
		s.mustRun(t, "undrain", green.Key, "--all", "--wait=1m")
	})
	for b, visits := range got {
		if wrong := visits.Wrong(0, green.Name); len(wrong) > 0 {
			t.Errorf("%s: of %d visits, these were wrong: %v", b.Name, len(visits), wrong)
		}
	}

	s.addBalancer(t, testsite.BalancerOptions{Name: "later"})
	s.awaitPages(t, green)
	s.awaitExit(t, 0, "", "status")
}
