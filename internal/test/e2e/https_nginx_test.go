//go:build linux

package e2e

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// After one edit, the server block of "lbsync init --routes" serves each new name.
func TestHTTPSWithNginx(t *testing.T) {
	site, ca, b := startNginxWithCA(t, withNginx)
	site.run(t, "https enable ops@example.com --ca "+ca.url)
	var lines []string
	pollSlowly(t, time.Minute, "the lines are printed", func() bool {
		lines = printedLines(t, site)
		return len(lines) > 0
	})
	t.Log(site.run(t, "https ls"))
	text, err := os.ReadFile(b.Frontend)
	must(t, err, b.Write(b.Frontend, testsite.FollowNginxAdvice(string(text), lines)))
	b.Proxy.Reload()
	wantHTTPSFromNginx(t, site, ca)
}

// A joined nginx needs no edit. While another program has port 443, it says so, and still reloads.
func TestHTTPSWithJoinedNginx(t *testing.T) {
	site, ca, b := startNginxWithCA(t, withFreshNginx)
	frontend := readFile(t, b.Frontend)
	otherProgram, err := new(net.ListenConfig).Listen(t.Context(), "tcp", ca.balancerIP(1)+":443")
	must(t, err)
	site.run(t, "https enable ops@example.com --ca "+ca.url)
	pollSlowly(t, time.Minute, "the port is named", func() bool {
		_, said := site.ask(t.Context(), "https", "ls")
		return strings.Contains(said, "port 443 is not available")
	})
	site.run(t, "service set web --balance leastconn --wait 30s")
	must(t, otherProgram.Close())
	pollSlowly(t, time.Minute, "nginx takes the port", func() bool {
		_, said := site.ask(t.Context(), "https", "ls")
		return !strings.Contains(said, "port 443")
	})

	wantHTTPSFromNginx(t, site, ca)
	if readFile(t, b.Frontend) != frontend {
		t.Error("the operator's file has changed")
	}
}

func startNginxWithCA(t *testing.T, o testsite.BalancerOptions) (*site, *pebbleCA, *testsite.Balancer) {
	t.Helper()
	runsLight(t)
	testenv.Root(t)
	lbtest.Program(t, "nginx")
	ca := startPebbleCA(t, "127.0.0.1", time.Hour)
	site := startSite(t, testsite.Options{Env: ca.env})
	site.list(t, startStreamingHost(t))
	o.Bind = ca.balancerBind(1)
	b := site.joinBalancer(t, o)
	must(t, os.Chmod(filepath.Dir(b.Path("")), 0o755), b.Start(t.Context())) // nginx's workers pass through it.
	site.run(t, "applied /services/web/one")
	return site, ca, b
}

// wantHTTPSFromNginx publishes two names. A renewal then fails no visit and cuts no download.
func wantHTTPSFromNginx(t *testing.T, site *site, ca *pebbleCA) {
	t.Helper()
	visitor := tlsVisitor{ca.balancerBind(1), ca.roots}
	serial := func(name string) string {
		leaf, err := visitor.visit(t.Context(), "http://"+name)
		must(t, err)
		return leaf.SerialNumber.String()
	}
	for _, name := range []string{"shop.example.com", "blog.example.com"} {
		site.run(t, "route set "+name+" web --wait 1m")
		visitor.keepVisiting(t, name, visitor.download)
	}
	previous := serial("shop.example.com")
	site.run(t, "https renew shop.example.com --wait 1m")
	if serial("shop.example.com") == previous {
		t.Error("nginx still serves the previous certificate")
	}
	if lines := printedLines(t, site); len(lines) > 0 {
		t.Errorf("nginx needs another edit: %q", lines)
	}
	site.run(t, "status")
}
