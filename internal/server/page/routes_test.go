package page_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/server/page"
	"rollcall/registry"
	"rollcall/registry/client"
)

// routeReport is that of a load balancer with the services mail and x.
func routeReport(name string, unhealthy ...string) route.Report {
	limits := route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}, {Domains: []string{"*.example.com"}, Services: []string{"*"}, FromHosts: true}}
	return route.Report{
		Name: name, Config: "/etc/haproxy.cfg", Limits: limits, Services: []string{"mail", "x"},
		Unhealthy: unhealthy,
	}
}

// showRoutes adds routes to [showFleet].
func showRoutes(t *testing.T, c *client.Client) {
	t.Helper()
	for _, name := range []string{"lb1", "lb2", "lb3"} {
		r := routeReport(name)
		nodetest.Set(t, c, reports.Routes.Key("/_lbsync", r.Header), r.Text())
	}
	nodetest.Set(t, c, route.Name("shop.example.com").Key(), "x=90 mail=10")
	nodetest.Set(t, c, route.Name("mail.example.com").HostKey(), "mail")
	nodetest.Set(t, c, route.Name("example.com/old").Key(), "x=1 mail=1")
}

// Routes appear, move and go in an open page. What strangers write is text.
func TestRoutesInBrowser(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	c := nodetest.NewClient(t, n.URL())
	showFleet(t, c)
	b := open(t, n.URL())
	b.sees("live", "no routes:")
	showRoutes(t, c)
	b.sees("routes: 2 ok, 1 degraded", "Route example.com/old: invalid target", "No service invalid route",
		"shop.example.com 90% /frontends ok", "321/s requests", "shop.example.com 10% mail.example.com from a host /mail ok 2 up")

	const script = `<img src=x onerror=alert(1)>`
	down := routeReport("lb2", "mail")
	down.Problems = []route.State{{Name: script + "\n\ndata: x", Target: route.To("x"), Reason: route.NotInRegistry}}
	nodetest.Set(t, c, reports.Routes.Key("/_lbsync", down.Header), down.Text())
	nodetest.Set(t, c, dirs.Routes+"/"+script, "x")
	b.sees("Requests to mail.example.com fail on lb2", "mail.example.com from a host outage",
		"/_routes/"+script+" degraded: invalid name", script+`\n\ndata: x degraded: kept although`)
	if got := eval[int](b, `document.querySelectorAll("main img, main script").length`); got > 0 {
		t.Errorf("%d elements are made of texts", got)
	}
	nodetest.Remove(t, c, route.Name("mail.example.com").HostKey())
	b.sees("no from a host", "no Requests to mail.example.com")
}

func routedPage(secret ...registry.Key) (*page.Page, *registry.Store) {
	store := registry.New(registry.Options{})
	return page.New(page.Options{Name: "n1", Store: store, Reports: "/_lbsync", Secret: secret, Ready: func() error { return nil }}), store
}

// Of many routes the page shows problems and splits. It does not judge them again for a heartbeat of a report.
func TestManyRoutes(t *testing.T) { //nolint:paralleltest // It counts allocations.
	synctest.Test(t, func(t *testing.T) {
		const routes = 10_000
		p, store := routedPage()
		for i := range routes - 2 {
			set(t, store, fmt.Sprintf("/_routes/r%04d.test", i), "x", 0)
		}
		set(t, store, "/_routes/split.test", "mail=1 x=99", 0)
		set(t, store, "/_routes/typo.test", "y", 0)
		r := routeReport("lb1")
		show := func(query string) string {
			set(t, store, reports.Routes.Key("/_lbsync", r.Header), r.Text(), 0)
			time.Sleep(time.Second) // The previous look is too old.
			return get(t, p, "/ui?q="+query).Body.String()
		}
		for query, want := range map[string]string{
			"": "9999 ok, 1 outage\ntypo.test outage: the load balancer has no HTTP service y\ny no hosts known\n" +
				"r0000.test\nr0001.test\nr0002.test\nand 9995 more\nsplit.test\n99%\nx no hosts known\nsplit.test\n1%\nmail",
			"R9997":  "1 outage\nr9997.test\nx no hosts known\nRegistry nodes",
			"mail":   "1 outage\nsplit.test\n99%\n",
			"outage": "\ny no hosts known\nRegistry nodes",
			"xyz":    "nothing found",
		} {
			if got := textOf(show(query)); !strings.Contains(got, want) {
				t.Errorf("search for %q:\n%.1500s", query, got)
			}
		}
		if n := testing.AllocsPerRun(3, func() { show("") }); n > routes {
			t.Errorf("%.0f allocations for a page of unchanged routes", n)
		}
	})
}

// After a switch to a service that fails, the page offers the way back.
func TestRollback(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		for _, target := range []string{"web", "web-next", "web-next"} {
			s.set(route.Name("shop.example.com").Key(), target)
		}
		s.services["web-next"].failing = 1
		s.play(time.Minute)
		wantText(t, textOf(s.show("web")), "What to do: Roll back with registry route set shop.example.com web. ")
	})
}

// Reports about routes reveal no secret route, and nothing about a secret service.
func TestSecretRoutes(t *testing.T) {
	t.Parallel()
	for secret, hidden := range map[registry.Key][]string{
		dirs.Routes:          {"routes:", ".test"},
		route.HostsDir:       {"host.test", "lost.test"},
		"/_routes/lost.test": {"lost.test"},
		"/creds":             {"no healthy host", "10.0.9.9"},
	} {
		page := func(secret ...registry.Key) string {
			p, store := routedPage(secret...)
			r := routeReport("lb1", "x")
			r.Problems = []route.State{{Name: "lost.test", Target: route.To("mail"), Reason: route.NotInRegistry}}
			for key, value := range map[string]string{
				reports.Routes.Key("/_lbsync", r.Header): r.Text(), "/_routes/a.test": "x", "/_routes/from_hosts/host.test": "mail",
				"/creds/db": "10.0.9.9:80", "/_lbsync/creds/lb1": report(t, "lb1", "/creds"),
			} {
				set(t, store, key, value, 0)
			}
			return textOf(get(t, p, "/ui").Body.String())
		}
		without, with := page(), page(secret)
		for _, part := range hidden {
			if !strings.Contains(without, part) || strings.Contains(with, part) {
				t.Errorf("%q must show only while %s is not secret:\n%s\n\n%s", part, secret, without, with)
			}
		}
	}
}
