package lbsync_test

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"rollcall/internal/model/route"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/lbtest"
)

const privateBackend = "backend private\n    http-request return status 200 content-type text/plain string secret\n"

// addOwn adds text to the operator's files, and restarts the load balancer. Remove takes it out again, without a reload.
func (s routedSite) addOwn(t *testing.T, text string) (remove func()) {
	t.Helper()
	name := map[string]string{"haproxy": "haproxy.cfg", "nginx": "conf.d/own.conf"}[s.Kind]
	before, _ := os.ReadFile(s.File(name))
	s.Write(t, name, string(before)+text)
	s.Daemon.Kill(t)
	s.Start(t)
	return func() { s.Write(t, name, string(before)) }
}

// A directory with the name of the operator's backend costs only itself, and no route publishes that backend.
func TestDirectoryWithOperatorsName(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		secret := lbtest.NewBackend(t, "secret", "127.0.0.2")
		remove := s.addOwn(t, map[string]string{"haproxy": privateBackend, "nginx": "upstream Private { server " + secret.Addr + "; }\n"}[s.Kind])
		routetest.AddHost(t, s.client, "private", "a")
		routetest.Set(t, s.client, "private.test", "private")
		supervisor, log, hangUp := nodetest.RunLbsync(t, s.LbsyncDir)
		for _, name := range []string{"web", "api"} { // With the second, lbsync's own file has the first.
			routetest.AddHost(t, s.client, name, "a")
			routetest.Set(t, s.client, route.Name(name+".test"), name)
			s.Await(t, name+".test/", name)
		}
		s.Await(t, "web.test/", "web")
		s.Await(t, "private.test/", "503")
		nodetest.Eventually(t, "1", func() string { return strconv.Itoa(len(supervisor.Status().Ignored)) })
		if !log.Has("directory ignored", "/services/private", "rivate in "+s.Path, "rename") {
			t.Errorf("the log lacks cause and fix: %s", log)
		}

		remove()
		hangUp()
		nodetest.Eventually(t, "private", func() string {
			got := s.Get(t.Context(), "private.test/")
			if got == "secret" {
				t.Fatal("the route has reached the operator's backend before the reload")
			}
			return got
		})
		if got := supervisor.Status().Ignored; len(got) > 0 {
			t.Errorf("still ignored: %v", got)
		}
	})
}

// Neither a service that lbsync.yaml names nor a route in an earlier map publishes the operator's backend.
func TestRouteToOperatorsBackend(t *testing.T) {
	t.Parallel()
	for name, edits := range map[string][]string{
		"named":     {"services:\n", "services:\n  private: {prefix: /private}\n", "[all]", "[all, private]"},
		"inherited": nil,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, _ := nodetest.Run(t, node.Config{})
			s := routedSite{routetest.HAProxy(t, "lb1", n.URL(), routetest.AllowAll), nodetest.NewClient(t, n.URL())}
			earlier := make(route.Table, 1)
			earlier[0].Name, earlier[0].Target = "private.test", route.Target{First: "private", Share: 100}
			earlier[0].To = earlier[0].Target
			s.Write(t, "routes.map", string(earlier.AppendComments([]byte(haproxy.MapHeader+"private.test/ private\n"))))
			s.Write(t, "lbsync.yaml", strings.NewReplacer(edits...).Replace(s.YAML))
			s.addOwn(t, privateBackend)
			s.Await(t, "private.test/", "secret")
			routetest.Set(t, s.client, "private.test", "private")
			s.run(t)
			s.Await(t, "private.test/", "503")
		})
	}
}

// A directory is left out only if the load balancer would refuse it.
func TestNamesThatDoNotClash(t *testing.T) {
	t.Parallel()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) { //nolint:thelper // It is the test.
		want := "web"
		if s.Kind == "haproxy" {
			s.addOwn(t, ".if 0\nbackend skipped\n.endif\ndefaults base\n    timeout client 1s\nfrontend web\n    bind "+s.File("web.sock")+"\n")
			if exec.CommandContext(t.Context(), lbtest.Program(t, s.Kind), "-cc", "version_atleast(3.3)").Run() == nil {
				want = "503"
			}
		} else {
			s.addOwn(t, "# upstream web { server 127.0.0.2:1; }\n")
		}
		for _, name := range []string{"web", "base", "skipped", "api"} {
			routetest.AddHost(t, s.client, name, "a")
			routetest.Set(t, s.client, route.Name(name+".test"), name)
		}
		s.run(t)
		s.Await(t, "api.test/", "api")
		s.Await(t, "web.test/", want)
		s.Has(t, map[string]string{"haproxy": "pools.cfg", "nginx": "conf.d/pools.conf"}[s.Kind], " skipped")
	})
}
