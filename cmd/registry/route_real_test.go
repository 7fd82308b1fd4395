package main

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/ops/routes"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
)

// A routedFleet is a node, HAProxy as lb1 and nginx as lb2. Their lbsyncs are processes.
type routedFleet struct {
	fleet
	balancers []*routetest.Balancer
	lbsyncs   []*nodetest.Process
}

func newRoutedFleet(t *testing.T, services ...string) routedFleet {
	t.Helper()
	f := routedFleet{fleet: newFleet(t)}
	for _, service := range services {
		routetest.AddHost(t, f.Client, service, "one")
	}
	f.balancers = []*routetest.Balancer{routetest.HAProxy(t, "lb1", f.url, routetest.AllowAll), routetest.Nginx(t, "lb2", f.url, routetest.AllowAll)}
	for _, b := range f.balancers {
		f.lbsyncs = append(f.lbsyncs, nodetest.StartLbsync(t, b.File("lbsync.yaml")))
	}
	nodetest.Eventually(t, "2", func() string {
		v, _ := snapshot.Source{Client: f.Client, Reports: reportRoot}.ReadRoutes(t.Context())
		enrolled := 0
		for _, r := range v.Reports {
			if r.Member != "" {
				enrolled++
			}
		}
		return strconv.Itoa(enrolled)
	})
	return f
}

// wantAnswer sends requests to each load balancer, without waiting for anything.
func (f routedFleet) wantAnswer(hostAndPath, want string) {
	f.t.Helper()
	for range 5 {
		for _, b := range f.balancers {
			if got := b.Get(f.t.Context(), hostAndPath); got != want {
				f.t.Fatalf("%s answers %s with %q, want %q", b.Kind, hostAndPath, got, want)
			}
		}
	}
}

func TestRouteWaitEndsWhenAllBalancersServe(t *testing.T) {
	t.Parallel()
	f := newRoutedFleet(t, "blue")
	f.want("route set shop.test blue --wait 30s", 0, "lb1: serves blue", "lb2: serves blue", "To undo: registry route rm shop.test")
	f.wantAnswer("shop.test/", "blue")

	routetest.AddHost(t, f.Client, "green", "one") // No load balancer has this service yet.
	for _, service := range []string{"green", "blue", "green"} {
		f.want("route set shop.test "+service+" --wait 30s", 0)
		f.wantAnswer("shop.test/", service)
	}
	f.want("route set shop.test/api blue=100 green=0 --wait 30s", 0)
	f.wantAnswer("shop.test/api/x", "blue")
	f.want("route ls", 0, "shop.test/api  blue=100 green=0  operator  lb1, lb2\n")

	nodetest.Eventually(t, "[lb1 pools.cfg lb2 pools.conf]", func() string { // Reports about hosts are written on their own.
		var e routes.Explanation
		if err := json.Unmarshal([]byte(f.want("why https://shop.test/api/x --json", 0)), &e); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(e.Decisions[0].Balancers)
	})
	f.want("why https://Shop.test:8443/api/x?y=1", 0, "route shop.test/api -> blue=100 green=0\n  blue gets 100% of the clients\n    one 127.0.0.2:")

	undo := f.want("route rm shop.test/api --wait 30s", 0, "lb1: has removed the route", "lb2: has removed the route")
	f.wantAnswer("shop.test/api/x", "green")
	_, undo, _ = strings.Cut(undo, "To undo: registry ")
	f.want(undo, 0)
	f.wantAnswer("shop.test/api/x", "blue")
}

func TestRouteWaitNeedsEveryLbsync(t *testing.T) {
	t.Parallel()
	f := newRoutedFleet(t, "blue", "green")
	f.want("route set shop.test blue --wait 30s", 0)
	f.want("route set other.test green --wait 30s", 0)
	f.lbsyncs[1].Stop(t, syscall.SIGKILL)
	f.want("route set shop.test green --wait 2s", exitTimeout, "lb2: its lbsync has not confirmed",
		"To undo: registry route set shop.test blue")
	if got := f.balancers[1].Get(t.Context(), "shop.test/"); got != "blue" {
		t.Errorf("nginx answers %q without its lbsync", got)
	}
	for line := range strings.Lines(f.want("balancers", 0)) {
		if id, _, _ := strings.Cut(line, " "); strings.HasPrefix(id, "lb2.") {
			f.want("balancers --forget "+id, 0)
		}
	}
	f.want("route set shop.test green --wait 5s", 0, "(unchanged)") // Its report has not expired yet.
	f.balancers = f.balancers[:1]
	f.wantAnswer("shop.test/", "green")
}
