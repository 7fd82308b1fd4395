package e2e

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/test/testsite"
)

const differs = "differ from those on"

// addOwnRule adds a rule to HAProxy's frontend or to nginx's server block.
func addOwnRule(t *testing.T, b *testsite.Balancer, haproxy, nginx string) {
	t.Helper()
	if b.RuntimeSocket != "" {
		must(t, b.AddRule(haproxy))
		return
	}
	must(t, b.Edit(b.Frontend, "location / {", nginx+"\n        location / {"))
}

func saysDiffer(status siteStatus) bool {
	return slices.ContainsFunc(status.Problems, func(p siteProblem) bool { return strings.Contains(p.Text, differs) })
}

func awaitResponse(t *testing.T, b *testsite.Balancer, name string, want int) {
	t.Helper()
	pollSlowly(t, statusPatience, b.Name+" answers "+http.StatusText(want), func() bool {
		return testsite.Visitor{Name: name}.Visit(t.Context(), b.Port).Status == want
	})
}

func TestStatusNamesDifferentRules(t *testing.T) {
	t.Parallel()
	for _, options := range []testsite.BalancerOptions{withHAProxy, withNginx} {
		t.Run(options.Name, func(t *testing.T) {
			runsLight(t)
			deny := func(b *testsite.Balancer) {
				addOwnRule(t, b, "http-request deny if { hdr(host) -i staging.test }", "if ($host = staging.test) { return 403; }")
			}
			s := startSite(t, twoServices)
			s.addHost(t, defaultService, "")
			first := s.addBalancer(t, options)
			options.Name = "later"
			later := s.addBalancer(t, options)

			deny(first)
			first.Proxy.Reload()
			awaitResponse(t, first, "staging.test", http.StatusForbidden)
			awaitResponse(t, later, "staging.test", http.StatusOK)
			s.awaitLine(t, `NOTICE .*none on later for denials\n.*`+first.Frontend+" from there to later", "status --all")
			s.awaitLine(t, differs, "/ui")
			if !options.Nginx { // Each imported nginx still has a server of its own.
				s.expectExit(t, 0, differs, "status")
			}

			deny(later)
			s.addHost(t, defaultService, "") // HAProxy takes a host without a reload.
			if !options.Nginx && !saysDiffer(s.status(t)) {
				t.Error("an edit counts before the reload")
			}
			later.Proxy.Reload()
			awaitResponse(t, later, "staging.test", http.StatusForbidden)
			s.awaitStatus(t, statusPatience, "equal rules", func(status siteStatus) bool { return !saysDiffer(status) })
		})
	}
}

func TestRuleAnswersRouteWithoutHosts(t *testing.T) {
	t.Parallel()
	for _, options := range []testsite.BalancerOptions{withHAProxy, withNginx} {
		t.Run(options.Name, func(t *testing.T) {
			runsLight(t)
			s := startSite(t, twoServices)
			s.addHost(t, defaultService, "")
			s.addHost(t, defaultService, "")
			b := s.joinBalancer(t, options)
			addOwnRule(t, b, "http-request return status 410 if { hdr(host) -i old.test }", "if ($host = old.test) { return 410; }")
			must(t, b.Start(t.Context()))
			must(t, b.AwaitReady(t.Context()))

			s.expectExit(t, 0, "no visitor reaches nothing", "route", "set", "old.test", "nothing", "--wait=30s")
			awaitResponse(t, b, "old.test", http.StatusGone)
			s.wantNoProblem(t)
			s.expectExit(t, 0, "no visitor reaches "+defaultService, "route", "set", "old.test", defaultService, "--wait=30s")
			s.wantNoProblem(t)
			if code, out := s.ask(t.Context(), "route", "set", "new.test", "nothing", "--wait=2s"); code == 0 {
				t.Errorf("a route that no rule answers needs no hosts:\n%s", out)
			}
			s.expectExit(t, 0, "has removed the route", "route", "rm", "old.test", "--wait=30s")
		})
	}
}

// The image has the file of a load balancer with HTTPS, with another first line and with rules for services without hosts.
func TestImageBringsItsFrontend(t *testing.T) {
	runsLight(t)
	s := startSite(t, twoServices)
	s.addHost(t, defaultService, "")
	b := s.joinBalancer(t, withHAProxy)
	https := b.Path("etc/rollcall/https")
	must(t, b.AddRule("http-request deny if { hdr(host) -i staging.test }"))
	must(t, b.AddRule("http-request deny if { path,map("+https+"/redirects.map) -m found }"))
	must(t, b.AddRule("bind unix@"+b.Path("run/tls.sock")+" ssl crt "+https+"/certs strict-sni"))
	must(t, b.Edit(b.Frontend, "# Frontend created", "# Managed by Ansible.\n# Frontend created"))
	must(t, b.Edit(b.Frontend, "# use_backend api", "use_backend api"))
	db := "frontend db\nmode tcp\nbind unix@" + b.Path("run/db.sock") + "\ndefault_backend db\n"
	must(t, b.Edit(b.Frontend, "frontend rollcall.http", db+"frontend rollcall.http"))
	for _, path := range []string{b.Pools, b.Path(testsite.LbsyncFile), b.Path("etc/haproxy/routes.map")} {
		must(t, os.Remove(path))
	}
	image := readFile(t, b.Frontend)

	token := strings.Fields(s.run(t, "token create --role balancer"))
	at := slices.Index(token, "--token")
	join := b.Command(t.Context(), "join", s.Endpoints()[0], "--token", token[at+1], "--root", b.Path(""), "--name", b.Name, "--no-start")
	if out, err := join.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	must(t, b.Start(t.Context()))
	if got := (testsite.Visitor{Name: "staging.test"}).Visit(t.Context(), b.Port); got.Status != http.StatusForbidden {
		t.Errorf("the first request gets %s", got.Result)
	}
	awaitResponse(t, b, "shop.test", http.StatusOK)
	if readFile(t, b.Frontend) != image {
		t.Error("the join has changed the image's file")
	}
}
