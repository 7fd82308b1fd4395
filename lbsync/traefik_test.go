//go:build traefik

package lbsync_test

import (
	"crypto/tls"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"

	"rollcall/internal/model/route"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/lbtest"
)

// These tests need Traefik 3, which `make test-traefik` installs.

const traefikYAML = `endpoints: [ENDPOINT]
listen: FEED
routes: ` + routetest.AllowAll + `
services:
  all: {prefix: /services/*}
`

const traefikStatic = `global: {checkNewVersion: false, sendAnonymousUsage: false}
entryPoints:
  web: {address: "127.0.0.1:PORT"}
  websecure: {address: "SECURE", http: {tls: {}}}
providers:
  providersThrottleDuration: 10ms
  file: {filename: DIR/own.yaml}
  http: {endpoint: "http://FEED/feeds/traefik.json", pollInterval: 50ms}
`

const traefikOwn = `http:
  routers:
    own: {rule: "PathPrefix(\"/own\")", service: own}
    default: {rule: "PathPrefix(\"/\")", service: default, priority: -3000}
  services:
    own: {loadBalancer: {servers: [{url: "http://OWN"}]}}
    default: {loadBalancer: {servers: [{url: "http://DEFAULT"}]}}
`

// startTraefik starts a node and Traefik with more static settings, but no lbsync. Secure is the address of the entry point with TLS.
func startTraefik(t *testing.T, settings string) (s routedSite, secure string) {
	t.Helper()
	n, _ := nodetest.Run(t, node.Config{})
	b := &routetest.Balancer{LbsyncDir: &nodetest.LbsyncDir{Path: t.TempDir()}, Kind: "traefik", Port: lbtest.FreePort(t)}
	secure = nodetest.FreeAddress(t)
	fill := strings.NewReplacer("ENDPOINT", n.URL(), "FEED", nodetest.FreeAddress(t), "DIR", b.Path, "PORT", b.Port, "SECURE", secure,
		"OWN", lbtest.NewBackend(t, routetest.Own, "127.0.0.1").Addr, "DEFAULT", lbtest.NewBackend(t, routetest.Default, "127.0.0.1").Addr).Replace
	b.Write(t, "lbsync.yaml", fill(traefikYAML))
	b.Write(t, "traefik.yaml", fill(traefikStatic+settings))
	b.Write(t, "own.yaml", fill(traefikOwn))
	b.Daemon = lbtest.Start(t, lbtest.Program(t, "traefik"), "--configFile="+b.File("traefik.yaml"))
	b.Await(t, "any.test/own", routetest.Own)
	return routedSite{b, nodetest.NewClient(t, n.URL())}, secure
}

func TestTraefikMatches(t *testing.T) {
	t.Parallel()
	for syntax, settings := range map[string]string{"default": "", "v2": "core: {defaultRuleSyntax: v2}\n"} {
		t.Run(syntax, func(t *testing.T) {
			t.Parallel()
			checkTraefikMatches(t, settings)
		})
	}
}

func checkTraefikMatches(t *testing.T, settings string) {
	t.Helper()
	routes, requests := matchingCases()
	routes["case.test/a"], routes["case.test/A"] = "web", "api"
	maps.Copy(requests, map[string]string{"case.test/a": "web", "case.test/A": "api", "Z.W.test.:80/api": "api", "z.wxtest/": routetest.Default})
	requests["a.test/%61pi"] = "api" // Traefik decodes the path first.
	maps.Copy(requests, map[string]string{".w.test/": routetest.Default, "z.w.test.x/": routetest.Default, "z_1.w.test/": "web"})
	// Traefik refuses the whole feed for one part that it cannot read.
	for _, name := range []route.Name{"1", "1.2.3.4", "true", "tls", "a-.test", "xn--bcher-kva.test", "odd.test/~a/.b/..c/_-"} {
		routes[name], requests[string(name)+"/"] = "api", "api"
	}
	routes["invalid.test"], requests["invalid.test/"] = "api=1", routetest.Default
	routes["in`valid.test"] = "api"
	s, _ := startTraefik(t, settings)
	if cleansPaths := s.Get(t.Context(), "any.test/x/../own") == routetest.Own; cleansPaths { // Traefik 3.0 does not.
		maps.Copy(requests, map[string]string{"a.test//api": "api", "a.test/x/../api": "api", "a.test/api/../x": "web"})
	}
	routetest.AddHost(t, s.client, "web", "one")
	routetest.AddHost(t, s.client, "api", "one")
	nodetest.Set(t, s.client, "/services/empty/one", "invalid")
	for name, target := range routes {
		routetest.Set(t, s.client, name, target)
	}
	nodetest.RunLbsync(t, s.LbsyncDir)
	s.awaitAnswer(t, "all.test", "api=100 web=0", "")
	routetest.Set(t, s.client, "last.test", "web")
	s.Await(t, "last.test/", "web")
	for request, want := range requests {
		if got := s.Get(t.Context(), request); got != want {
			t.Errorf("%s: got %q, want %q", request, got, want)
		}
	}
}

// visit returns who answers a client at a URL, for the host name shop.test.
func visit(t *testing.T, c *http.Client, url string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	req.Host = "shop.test"
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func TestTraefikServesHTTPSAtAnEntryPointWithTLS(t *testing.T) {
	t.Parallel()
	s, secure := startTraefik(t, "")
	routetest.AddHost(t, s.client, "web", "one")
	routetest.Set(t, s.client, "shop.test", "web")
	nodetest.RunLbsync(t, s.LbsyncDir)
	s.Await(t, "shop.test/", "web")
	selfSigned := &tls.Config{InsecureSkipVerify: true} // Traefik makes its default certificate when it starts.
	c := &http.Client{Transport: &http.Transport{TLSClientConfig: selfSigned, DisableKeepAlives: true}}
	nodetest.Eventually(t, "web", func() string { return visit(t, c, "https://"+secure) })
}

func TestTraefikShifts(t *testing.T) {
	t.Parallel()
	s, _ := startTraefik(t, "")
	routetest.AddHost(t, s.client, "blue", "one")
	routetest.AddHost(t, s.client, "blue", "two")
	green := routetest.AddHost(t, s.client, "green", "one")
	nodetest.RunLbsync(t, s.LbsyncDir)
	shift := func(target, marker string) {
		routetest.Set(t, s.client, "shop.test", target)
		routetest.Set(t, s.client, "marker.test", marker)
		s.awaitAnswer(t, "shop.test", target, "")
		s.Await(t, "marker.test/", marker)
	}
	shift("blue=90 green=10", "green")
	url, sides, counts := "http://127.0.0.1:"+s.Port, map[*http.Client]string{}, map[string]int{}
	for range 100 {
		jar, _ := cookiejar.New(nil) // It never fails.
		c := &http.Client{Jar: jar}
		sides[c] = visit(t, c, url)
		counts[sides[c]]++
	}
	if counts["green"] < 8 || counts["green"] > 12 || counts["blue"]+counts["green"] != 100 {
		t.Errorf("new clients got %v, want 90 and 10", counts)
	}
	expect := func(when string, want func(side string) string) {
		for c, side := range sides {
			if got := visit(t, c, url); got != want(side) {
				t.Fatalf("%s: a client of %s got %q", when, side, got)
			}
		}
	}
	routetest.Set(t, s.client, "shop.test/same", "blue=50 green=50")
	shift("blue=50 green=50", "blue")
	expect("at 50", func(side string) string { return side })
	for c, side := range sides {
		if got := visit(t, c, url+"/same"); got != side {
			t.Fatalf("a client of %s got %q at a path with the same shares", side, got)
		}
	}
	routetest.Set(t, s.client, "shop.test/other", "blue=20 green=80")
	shift("blue=50 green=50", "green")
	clear(counts)
	for c := range sides {
		counts[visit(t, c, url+"/other")+visit(t, c, url+"/other")]++
	}
	if counts["greengreen"] < 78 || counts["greengreen"]+counts["blueblue"] != 100 {
		t.Errorf("two visits of a path with other shares got %v, want 20 and 80", counts)
	}
	expect("after another path", func(side string) string { return side })
	shift("blue=0 green=100", "blue")
	expect("at 100", func(string) string { return "green" })

	shift("blue=1 green=99", "green")
	nodetest.Set(t, s.client, "/services/green/one", "127.0.0.2:"+lbtest.FreePort(t))
	s.awaitAnswer(t, "shop.test", "blue=1 green=99", "no_healthy_host")
	routetest.Set(t, s.client, "last.test", "blue")
	s.Await(t, "last.test/", "blue")
	expect("green refuses connections", func(string) string { return "blue" })

	nodetest.Set(t, s.client, "/services/green/one", green.Addr)
	s.awaitAnswer(t, "shop.test", "blue=1 green=99", "")
	routetest.Set(t, s.client, "last.test", "green")
	s.Await(t, "last.test/", "green")
	expect("green has recovered", func(side string) string { return side })
}
