package e2e

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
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
	web, blues, green := s.addServing(t, "web", "web1")[0], s.addServing(t, "blue", "blue1", "blue2"), s.addServing(t, "green", "green1")[0]
	s.routeShop(t, "blue")
	s.wantServed(t, shopRoute, blues...)

	t.Run("the retired side stops", func(t *testing.T) {
		visitors := startShopVisitors(t, s.balancers[0])
		s.routeShop(t, "green")
		for _, h := range blues {
			endService(t, h.Agent, syscall.SIGTERM)
		}
		s.wantNoProblem(t) // The applications still run.
		if _, reached := s.sample(t, shopRoute, blues...); len(reached) > 0 {
			t.Errorf("%s still gets requests", reached[0].Key)
		}
		for _, h := range blues {
			s.switchOff(t, h, syscall.SIGTERM)
		}
		s.wantNoProblem(t)
		s.wantServed(t, shopRoute, green)
		visitors.wantAllAnswered(t, append(blues, green)...)
	})

	t.Run("the default service stops", func(t *testing.T) {
		s.switchOff(t, web, syscall.SIGTERM)
		if kind == "haproxy" { // nginx does not count whether anybody needs it.
			s.awaitLine(t, "only requests that match no route", "status")
			s.awaitStatus(t, statusPatience, "no outage without visitors", func(status siteStatus) bool { return status.code == 3 })
			s.sample(t, "")
		}
		s.awaitStatus(t, statusPatience, "an outage of web", func(status siteStatus) bool { return status.hasOutageOf(s.Prefix("web")) })
		s.awaitPage(t, "outage", true)
		s.wantServed(t, shopRoute, green)
	})

	t.Run("the routed side stops", func(t *testing.T) {
		s.wantServed(t, "", s.addServing(t, "web", "web2")...)
		s.switchOff(t, green, syscall.SIGTERM)
		s.awaitStatus(t, statusPatience, "an outage of the route, and none of web", func(status siteStatus) bool {
			return status.isRouteOutage() && !status.hasOutageOf(s.Prefix("web"))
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
	s.addServing(t, "web", "web1")
	blue, green := s.addServing(t, "blue", "blue1")[0], s.addServing(t, "green", "green1")[0]
	green.set(t, testsite.FailsPages)
	s.routeShop(t, "blue")
	startShopVisitors(t, s.balancers[0])
	s.wantServed(t, shopRoute, blue)
	s.routeShop(t, "green")

	rollback := "route set " + shopRoute + " blue"
	t.Run("fails all requests", func(t *testing.T) {
		status := s.awaitStatus(t, statusPatience, "an outage of the route", siteStatus.isRouteOutage)
		if s.wantOutage(t); green.Visits.Load() == 0 {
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
		s.mustRun(t, strings.Fields(rollback)...)
		s.awaitStatus(t, 20*time.Second, "no problem", siteStatus.isWell)
		s.wantServed(t, shopRoute, blue)
	})

	t.Run("the only HAProxy dies", func(t *testing.T) {
		s.balancers[0].Proxy.Kill()
		s.awaitStatus(t, statusPatience, "an outage of the route", siteStatus.isRouteOutage)
		s.wantOutage(t)
	})
}

func testHostProblems(t *testing.T) {
	t.Helper()
	s := startShop(t, "haproxy", "canary")
	webs, canaries := s.addServing(t, "web", "web1", "web2", "web3"), s.addServing(t, "canary", "green1", "green2")
	s.routeShop(t, "canary")
	s.wantServed(t, "", webs...)

	t.Run("one of three is killed", func(t *testing.T) {
		s.switchOff(t, webs[2], syscall.SIGKILL)
		s.wantServed(t, "", webs[:2]...)
		s.awaitLine(t, `web3 +\S+ +missing\b`, "hosts", "pool web")
		s.wantNoProblem(t)
	})

	t.Run("redundancy is lost and restored", func(t *testing.T) {
		s.switchOff(t, webs[1], syscall.SIGKILL)
		s.wantServed(t, "", webs[0])
		s.awaitStatus(t, statusPatience, "exit code 3", func(status siteStatus) bool { return status.code == 3 })
		s.awaitPage(t, "warn", true)
		s.wantServed(t, "", webs[0], s.addServing(t, "web", "web4")[0])
		s.wantNoProblem(t)
	})

	t.Run("a drain by key ends by name", func(t *testing.T) {
		s.mustRun(t, "drain", "/services/canary/green1", "--wait", statusPatience.String())
		if failed, reached := s.sample(t, shopRoute, canaries[0]); failed > 0 || len(reached) > 0 {
			t.Errorf("%d requests fail, and the drained host gets some: %v", failed, len(reached) > 0)
		}
		s.mustRun(t, "undrain", "green1")
		s.mustRun(t, "applied", canaries[0].Key, "--healthy", "--timeout", statusPatience.String())
		s.wantServed(t, shopRoute, canaries...)
	})

	t.Run("a check fails with 503", func(t *testing.T) { testFailedCheck(t, s, webs[0]) })
}

// testFailedCheck looks for the reason wherever users do. It must not wake watchers at each check.
func testFailedCheck(t *testing.T, s *site, h *host) {
	t.Helper()
	h.SetUnready(true)
	s.mustRun(t, "applied", h.Key, "--gone")
	down, err := s.Client.Get(t.Context(), h.Key, client.GetOptions{})
	must(t, err)
	checks := h.FailedChecks.Load()
	if failed, reached := s.sample(t, "", h); failed > 0 || len(reached) > 0 {
		t.Errorf("%d requests fail, and the host that is down gets some: %v", failed, len(reached) > 0)
	}
	const code = `[^\w.:]503\b` // It is no part of an address or a time.
	s.awaitLine(t, h.Name+`.*`+code, "hosts", "/ui")
	s.awaitLine(t, code, "why "+h.Name, "/ui/host?key="+h.Key)

	ctx, cancel := context.WithTimeout(t.Context(), shopTTL)
	defer cancel()
	event, err := s.Client.Watch(h.Key, client.WatchOptions{AfterIndex: down.Index}).Next(ctx)
	switch {
	case err == nil:
		t.Errorf("the entry was %s, and a watch has seen: %s %s", down.Node.Value, event.Action, event.Node.Value)
	case !errors.Is(err, context.DeadlineExceeded):
		t.Error(err)
	case h.FailedChecks.Load() < checks+3:
		t.Error("the agent has stopped checking")
	}
}

const (
	shopRoute = "shop.test"
	shopTTL   = 4 * time.Second
)

// startShop starts a site with one load balancer. The operator's own rule leads to the service web.
func startShop(t *testing.T, kind string, services ...string) *site {
	t.Helper()
	s := startSite(t, testsite.Options{Services: append([]string{"web"}, services...)})
	s.addBalancer(t, testsite.BalancerOptions{Name: "lb1", Nginx: kind == "nginx"})
	return s
}

// addServing starts hosts of a service with quick agents, and returns when the load balancer has them in service.
func (s *site) addServing(t *testing.T, service string, names ...string) (hosts []*host) {
	t.Helper()
	settings := fmt.Sprintf("{ttl: %v, check_interval: 300ms, check_timeout: 5s, rise: 1, fall: 2}", shopTTL)
	for _, name := range names {
		hosts = append(hosts, s.addNamed(t, name, service, settings))
	}
	for _, h := range hosts {
		s.mustRun(t, "applied", h.Key, "--healthy")
	}
	return hosts
}

// switchOff ends a host's agent with a signal, and then its application. It returns when the load balancer has dropped the host.
func (s *site) switchOff(t *testing.T, h *host, signal syscall.Signal) {
	t.Helper()
	endService(t, h.Agent, signal)
	h.set(t, testsite.Dead)
	s.mustRun(t, "applied", h.Key, "--gone")
}

func (s *site) routeShop(t *testing.T, service string) {
	t.Helper()
	s.mustRun(t, "route", "set", shopRoute, service, "--wait", statusPatience.String())
}
