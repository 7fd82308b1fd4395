//go:build traefik

package lbsync_test

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/lbtest"
)

// startShop has Traefik send shop.test to the two hosts of web.
func startShop(t *testing.T) (s routedSite, one, two *appHost) {
	t.Helper()
	s, _ = startTraefik(t, "")
	one = s.addAppHost(t, "web", "one")
	two = s.addAppHost(t, "web", "two")
	routetest.AddHost(t, s.client, "marker", "one")
	routetest.Set(t, s.client, "shop.test", "web")
	nodetest.RunLbsync(t, s.LbsyncDir)
	s.Await(t, "shop.test/", "one")
	return s, one, two
}

// setInTraefik returns when Traefik has accepted a feed with the setting.
func (s routedSite) setInTraefik(t *testing.T, service string, name setting.Name, value string) {
	t.Helper()
	nodetest.Set(t, s.client, setting.Key(service, name), value)
	s.askAbout(t, reports.KindFeed, service)
	marker := strings.ToLower(drain.NewID()) + ".test"
	routetest.Set(t, s.client, route.Name(marker), "marker")
	s.Await(t, marker+"/", "marker")
}

func TestTraefikSettingsFailNoRequest(t *testing.T) {
	t.Parallel()
	s, _, _ := startShop(t)
	stop := make(chan struct{})
	result := make(chan map[string]int, 1)
	go func() {
		counts := map[string]int{}
		for t.Context().Err() == nil {
			select {
			case <-stop:
				result <- counts
				return
			default:
				counts[s.Get(t.Context(), "shop.test/")]++
			}
		}
	}()
	s.setInTraefik(t, "web", setting.ResponseTimeout, "1s")
	s.Await(t, "shop.test/slow", "504")
	s.setInTraefik(t, "web", setting.ResponseTimeout, "168h")
	if got := s.Get(t.Context(), "shop.test/slow"); got != "one" && got != "two" {
		t.Errorf("a slow request got %s", got)
	}
	s.setInTraefik(t, "web", setting.Protocol, setting.H2C)
	s.Await(t, "shop.test/protocol", "HTTP/2.0")
	for _, name := range setting.Names {
		for _, value := range name.Choices() {
			s.setInTraefik(t, "web", name, value)
		}
	}
	s.setInTraefik(t, "web", setting.RetryOn, setting.Connect)
	for _, check := range []string{"/health?a=1,2 host=check.test", "/health status=500", "/%zz"} {
		s.setInTraefik(t, "web", setting.HTTPCheck, check)
	}
	for _, name := range setting.Names {
		s.setInTraefik(t, "web", name, setting.Unset)
	}
	close(stop)
	counts := <-result
	t.Log(counts)
	if len(counts) != 2 || counts["one"] == 0 || counts["two"] == 0 {
		t.Error("requests have failed")
	}
}

func TestTraefikSettingsKeepClientsBehindASplit(t *testing.T) {
	t.Parallel()
	s, _, _ := startShop(t)
	s.addAppHost(t, "green", "three")
	s.addAppHost(t, "green", "four")
	routetest.Set(t, s.client, "shop.test", "green=50 web=50")
	s.Await(t, "shop.test/", "three")
	s.Await(t, "shop.test/", "four")
	s.setInTraefik(t, "web", setting.Sticky, setting.Cookie)
	s.setInTraefik(t, "green", setting.Sticky, setting.Cookie)
	url := "http://127.0.0.1:" + s.Port
	hosts := map[*http.Client]string{}
	counts := map[string]int{}
	for range 20 {
		jar, _ := cookiejar.New(nil) // It never fails.
		c := &http.Client{Jar: jar}
		hosts[c] = visit(t, c, url)
		counts[hosts[c]]++
	}
	if len(counts) != 4 {
		t.Errorf("new clients got %v", counts)
	}
	s.setInTraefik(t, "web", setting.HTTPCheck, "/health host=check.test")
	for c, host := range hosts {
		for range 5 {
			if got := visit(t, c, url); got != host {
				t.Fatalf("a client of %s got %s", host, got)
			}
		}
	}
}

func TestTraefikSettingsCheckAndFailOpen(t *testing.T) {
	t.Parallel()
	for _, protocol := range setting.Protocol.Choices() {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			s, one, two := startShop(t)
			answers := func() string { return fmt.Sprint(s.answersTo(t, "shop.test/")) }
			two.isSick.Store(true)
			s.setInTraefik(t, "web", setting.Protocol, protocol)
			s.setInTraefik(t, "web", setting.HTTPCheck, "/health host=check.test")
			nodetest.Eventually(t, "map[one:20]", answers)
			one.isSick.Store(true)
			nodetest.Eventually(t, "map[one:10 two:10]", answers)
			two.isSick.Store(false)
			nodetest.Eventually(t, "map[two:20]", answers)
			two.isSick.Store(true)
			s.setInTraefik(t, "web", setting.FailOpen, setting.False)
			nodetest.Eventually(t, "map[503:20]", answers)
		})
	}
}

func TestTraefikSettingsRetryOnlyConnections(t *testing.T) {
	t.Parallel()
	s, one, two := startShop(t)
	s.setInTraefik(t, "web", setting.RetryOn, setting.Connect)
	s.Get(t.Context(), "shop.test/crash")
	// Go's own transport repeats a GET once if the connection was a kept one.
	if one.crashes.Load() > 0 && two.crashes.Load() > 0 {
		t.Error("a request has crashed both hosts")
	}
	s.setInTraefik(t, "web", setting.RetryOn, setting.None)
	nodetest.Set(t, s.client, "/services/web/two", "127.0.0.2:"+lbtest.FreePort(t))
	s.Await(t, "shop.test/", "502")
	s.setInTraefik(t, "web", setting.RetryOn, setting.Connect)
	if got := s.answersTo(t, "shop.test/"); got["one"] != 20 {
		t.Errorf("beside a dead host: %v", got)
	}
}
