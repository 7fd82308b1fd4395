package lbsync_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
)

// The report names the services that get requests without a route, as the operator's files are edited and reloaded.
func TestReportNamesDirectServices(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) {
		t.Helper()
		file, place, static, dynamic := "haproxy.cfg", "    use_backend own.app",
			"use_backend blue if { path /direct }\n", "use_backend %[urlp(to)] if { path /direct }\n"
		if s.Kind == "nginx" {
			file, place, static, dynamic = "nginx.conf", "location /own",
				"location /direct { proxy_pass http://blue; }", "location /direct { proxy_pass http://$arg_to; }"
		}
		original, err := os.ReadFile(s.File(file))
		if err != nil {
			t.Fatal(err)
		}
		await := func(want string) {
			t.Helper()
			nodetest.Eventually(t, want, func() string { r := s.report(t); return fmt.Sprint(r.RoutesOnly, r.Direct) })
		}
		load := func(rule, answer string) {
			t.Helper()
			s.Write(t, file, strings.Replace(string(original), place, rule+place, 1))
			if s.Kind == "nginx" {
				s.Daemon.Signal(t, syscall.SIGHUP)
			} else {
				s.Daemon.ReloadHAProxy(t)
			}
			s.Await(t, "other.test/direct?to=green", answer)
		}
		routetest.AddHost(t, s.client, "blue", "one")
		routetest.AddHost(t, s.client, "green", "one")
		s.run(t)
		s.shift(t, "blue")
		await("true []")
		load(dynamic, "green")
		await("false [*]")
		load(static+strings.Replace(dynamic, "/direct", "/other", 1), "blue")
		await("false [* blue]")
		load(static, "blue")
		await("true [blue]")

		s.Write(t, file, string(original)) // Without a reload, the rule stays.
		s.awaitAnswer(t, "a.test", "blue", "")
		await("true [blue]")
		load("", routetest.Default)
		await("true []")
	})
}
