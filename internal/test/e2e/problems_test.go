package e2e

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/registry/client"
)

// A problem is something that hurts visitors or needs an operator now. It ends when that ends, and without one status exits with 0.
func TestProblems(t *testing.T) {
	runsManySites(t)
	var sites sync.WaitGroup // They wait far more than they compute.
	for name, test := range map[string]func(*testing.T){
		"blue-green at haproxy": func(t *testing.T) { t.Helper(); testBlueGreen(t, "haproxy") },
		"blue-green at nginx":   func(t *testing.T) { t.Helper(); testBlueGreen(t, "nginx") },
		"bad release":           testBadRelease,
		"hosts":                 testHostProblems,
		"nodes":                 testNodeProblems,
	} {
		sites.Go(func() { t.Run(name, test) })
	}
	sites.Wait()
}

// An empty service is an outage only if a route or a request needs it.
func testBlueGreen(t *testing.T, kind string) {
	t.Helper()
	s := startShop(t, kind, "blue", "green")
	web, blues, green := s.join(t, "web", "web1")[0], s.join(t, "blue", "blue1", "blue2"), s.join(t, "green", "green1")[0]
	s.route(t, "blue")
	s.wantServed(t, shopRoute, blues...)

	t.Run("the retired side stops", func(t *testing.T) {
		visitors := s.startVisitors(t)
		s.route(t, "green")
		for _, h := range blues {
			endService(t, h.Agent, syscall.SIGTERM)
		}
		s.wantNoProblem(t) // The applications still run.
		if _, reached := s.sample(t, shopRoute, blues...); len(reached) > 0 {
			t.Errorf("%s still gets requests", reached[0].Key)
		}
		for _, h := range blues {
			s.stop(t, h)
		}
		s.wantNoProblem(t)
		s.wantServed(t, shopRoute, green)
		s.wantAllAnswered(t, visitors, append(blues, green)...)
	})

	t.Run("the default service stops", func(t *testing.T) {
		s.stop(t, web)
		if kind == "haproxy" { // nginx does not count whether anybody needs it.
			s.awaitLine(t, "only requests that match no route", "status")
			s.awaitStatus(t, shopPatience, "no outage without visitors", func(status shopStatus) bool { return status.code == 3 })
			s.sample(t, "")
		}
		s.awaitStatus(t, shopPatience, "an outage of web", func(status shopStatus) bool { return status.hasOutageOf(s.site.Prefix("web")) })
		s.awaitPage(t, "outage", true)
		s.wantServed(t, shopRoute, green)
	})

	t.Run("the routed side stops", func(t *testing.T) {
		s.wantServed(t, "", s.join(t, "web", "web2")...)
		s.stop(t, green)
		s.awaitStatus(t, shopPatience, "an outage of the route, and none of web", func(status shopStatus) bool {
			return status.isRouteOutage() && !status.hasOutageOf(s.site.Prefix("web"))
		})
		s.awaitPage(t, "outage", true)
		s.wantOutage(t)
	})
}

var rollbackCommand = regexp.MustCompile(`"registry (route set ` + regexp.QuoteMeta(shopRoute) + ` blue\b[^"]*)"`)

// A route is as well as its requests are.
func testBadRelease(t *testing.T) {
	t.Helper()
	s := startShop(t, "haproxy", "blue", "green")
	s.join(t, "web", "web1")
	blue, green := s.join(t, "blue", "blue1")[0], s.join(t, "green", "green1")[0]
	green.failsVisits.Store(true)
	s.route(t, "blue")
	s.startVisitors(t)
	s.wantServed(t, shopRoute, blue)
	s.route(t, "green")

	rollback := "route set " + shopRoute + " blue"
	t.Run("fails all requests", func(t *testing.T) {
		status := s.awaitStatus(t, shopPatience, "an outage of the route", shopStatus.isRouteOutage)
		if s.wantOutage(t); green.visits.Load() == 0 {
			t.Error("green has got no request")
		}
		for _, p := range status.Problems {
			if found := rollbackCommand.FindStringSubmatch(p.Action); found != nil {
				rollback = found[1]
				return
			}
		}
		t.Errorf("no action has the command %q: %+v", rollback, status.Problems)
	})

	t.Run("is rolled back", func(t *testing.T) {
		s.succeeds(t, strings.Fields(rollback)...)
		s.awaitStatus(t, 20*time.Second, "no problem", shopStatus.isWell)
		s.wantServed(t, shopRoute, blue)
	})

	t.Run("the only HAProxy dies", func(t *testing.T) {
		s.Proxy.Kill()
		s.awaitStatus(t, shopPatience, "an outage of the route", shopStatus.isRouteOutage)
		s.wantOutage(t)
	})
}

func testHostProblems(t *testing.T) {
	t.Helper()
	s := startShop(t, "haproxy", "canary")
	webs, canaries := s.join(t, "web", "web1", "web2", "web3"), s.join(t, "canary", "green1", "green2")
	s.route(t, "canary")
	s.wantServed(t, "", webs...)

	t.Run("one of three is killed", func(t *testing.T) {
		s.kill(t, webs[2])
		s.wantServed(t, "", webs[:2]...)
		s.awaitLine(t, `web3 +\S+ +missing\b`, "hosts", "pool web")
		s.wantNoProblem(t)
	})

	t.Run("redundancy is lost and restored", func(t *testing.T) {
		s.kill(t, webs[1])
		s.wantServed(t, "", webs[0])
		s.awaitStatus(t, shopPatience, "exit code 3", func(status shopStatus) bool { return status.code == 3 })
		s.awaitPage(t, "warn", true)
		s.wantServed(t, "", webs[0], s.join(t, "web", "web4")[0])
		s.wantNoProblem(t)
	})

	t.Run("a drain by key ends by name", func(t *testing.T) {
		s.succeeds(t, "drain", "/services/canary/green1", "--wait", shopPatience.String())
		if failed, reached := s.sample(t, shopRoute, canaries[0]); failed > 0 || len(reached) > 0 {
			t.Errorf("%d requests fail, and the drained host gets some: %v", failed, len(reached) > 0)
		}
		s.succeeds(t, "undrain", "green1")
		s.succeeds(t, "applied", canaries[0].Key, "--healthy", "--timeout", shopPatience.String())
		s.wantServed(t, shopRoute, canaries...)
	})

	t.Run("a check fails with 503", func(t *testing.T) { testFailedCheck(t, s, webs[0]) })
}

// testFailedCheck looks for the reason wherever users do. It must not wake watchers at each check.
func testFailedCheck(t *testing.T, s shop, h *shopHost) {
	t.Helper()
	h.failsCheck.Store(true)
	s.succeeds(t, "applied", h.Key, "--gone")
	down, err := s.site.Client.Get(t.Context(), h.Key, client.GetOptions{})
	must(t, err)
	checks := h.failedChecks.Load()
	if failed, reached := s.sample(t, "", h); failed > 0 || len(reached) > 0 {
		t.Errorf("%d requests fail, and the host that is down gets some: %v", failed, len(reached) > 0)
	}
	const code = `[^\w.:]503\b` // It is no part of an address or a time.
	s.awaitLine(t, h.Name+`.*`+code, "hosts", "/ui")
	s.awaitLine(t, code, "why "+h.Name, "/ui/host?key="+h.Key)

	ctx, cancel := context.WithTimeout(t.Context(), shopTTL)
	defer cancel()
	event, err := s.site.Client.Watch(h.Key, client.WatchOptions{AfterIndex: down.Index}).Next(ctx)
	switch {
	case err == nil:
		t.Errorf("the entry was %s, and a watch has seen: %s %s", down.Node.Value, event.Action, event.Node.Value)
	case !errors.Is(err, context.DeadlineExceeded):
		t.Error(err)
	case h.failedChecks.Load() < checks+3:
		t.Error("the agent has stopped checking")
	}
}
