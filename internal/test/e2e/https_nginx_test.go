//go:build linux

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// After one edit, the server block of "lbsync init --routes" serves each new name. A renewal fails no visit and cuts no download.
func TestHTTPSWithNginx(t *testing.T) {
	runsLight(t)
	testenv.Root(t)
	lbtest.Program(t, "nginx")
	ca := startPebbleCA(t, "127.0.0.1", time.Hour)
	site := startSite(t, testsite.Options{Env: ca.env})
	run := func(command string) string {
		out, err := site.Run(t.Context(), strings.Fields(command)...)
		must(t, err)
		return out
	}
	site.list(t, startStreamingHost(t))
	b := site.joinBalancer(t, testsite.BalancerOptions{Name: "lb", Nginx: true, Bind: ca.balancerBind(1)})
	must(t, os.Chmod(filepath.Dir(b.Path("")), 0o755), b.Start(t.Context())) // nginx's workers pass through it.
	run("applied /services/web/one")
	run("https enable ops@example.com --ca " + ca.url)

	var lines []string
	readLines := func() bool {
		lines = printedLines(t, site)
		return len(lines) > 0
	}
	pollSlowly(t, time.Minute, "the lines are printed", readLines)
	t.Log(run("https ls"))
	text, err := os.ReadFile(b.Frontend)
	must(t, err, b.Write(b.Frontend, testsite.FollowNginxAdvice(string(text), lines)))
	b.Proxy.Reload()

	visitor := tlsVisitor{ca.balancerBind(1), ca.roots}
	serial := func(name string) string {
		leaf, err := visitor.visit(t.Context(), "http://"+name)
		must(t, err)
		return leaf.SerialNumber.String()
	}
	for _, name := range []string{"shop.example.com", "blog.example.com"} {
		run("route set " + name + " web --wait 1m")
		visitor.keepVisiting(t, name, visitor.download)
	}
	previous := serial("shop.example.com")
	run("https renew shop.example.com --wait 1m")
	if serial("shop.example.com") == previous {
		t.Error("nginx still serves the previous certificate")
	}
	if readLines() {
		t.Errorf("nginx needs another edit: %q", lines)
	}
	run("status")
}
