package e2e

import (
	"fmt"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// haproxyTarget is the part of lbsync.yaml that has the HAProxy of [startHAProxy] serve a service.
func haproxyTarget(t *testing.T, d *nodetest.LbsyncDir, port, service string) string {
	t.Helper()
	return fmt.Sprintf(`haproxy: [{config: %s, bind: "127.0.0.1:%s", services: [%s], runtime_socket: %s, master_socket: %s, check: [%s, -c, -f, "{file}"]}]`,
		d.File("haproxy.cfg"), port, service, d.File("r"), d.File("m"), lbtest.Program(t, "haproxy"))
}

// startHAProxy starts a real HAProxy with some more flags, and returns the directory with the lbsync.yaml for it.
func startHAProxy(t *testing.T, flags ...string) (d *nodetest.LbsyncDir, port string) {
	t.Helper()
	d, port = &nodetest.LbsyncDir{Path: lbtest.ShortDir(t)}, lbtest.FreePort(t)
	d.Write(t, "lbsync.yaml", "services: {frontends: {prefix: '/services/*'}}\n"+haproxyTarget(t, d, port, "frontends"))
	lbtest.StartHAProxy(t, d.File("haproxy.cfg"), port, append([]string{"-S", d.File("m")}, flags...)...)
	d.Write(t, "haproxy.cfg", "") // It is lbsync's now.
	return d, port
}

// A real HAProxy keeps a drained host out of service over many heartbeats and a restart of the registry and of lbsync, until the time of
// the drain is over.
func TestDrainHolds(t *testing.T) {
	runsLight(t)
	d, port := startHAProxy(t)
	address, data := nodetest.FreeAddress(t), t.TempDir()
	serve := func() *nodetest.Process {
		return nodetest.StartProcess(t, []string{"PATH=" + os.Getenv("PATH")}, "--listen="+address, "--data-dir="+data, "--lbsync="+d.File("lbsync.yaml"))
	}
	registry := func(args ...string) {
		t.Helper()
		if err := nodetest.Command(t, append(args, "--endpoints=http://"+address)...); err != nil {
			t.Fatal(err)
		}
	}
	s := serve()
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	heartbeats := func() {
		nodetest.Answer(t, http.MethodPut, "http://"+address+"/v2/keys/services/web/fe1", "ttl=60&value="+one.Addr)
		nodetest.Answer(t, http.MethodPut, "http://"+address+"/v2/keys/services/web/fe2", "ttl=60&value="+two.Addr)
	}
	heartbeats()
	lbtest.Eventually(t, 20*time.Second, "both get traffic", func() bool { return lbtest.Only(t.Context(), port, "one", "two") })

	registry("drain", "/services/web/fe2")
	lbtest.Eventually(t, 20*time.Second, "two is out", func() bool { return lbtest.Only(t.Context(), port, "one") })
	registry("applied", "/services/web/fe2", "--gone")
	for range 20 {
		heartbeats()
		if got := lbtest.Answers(t.Context(), port, 5); got["one"] != 5 {
			t.Fatalf("after heartbeats: %v", got)
		}
	}
	s.Stop(t, syscall.SIGTERM)
	serve()
	heartbeats()
	three := lbtest.NewBackend(t, "three", "127.0.0.4")
	nodetest.Answer(t, http.MethodPut, "http://"+address+"/v2/keys/services/web/fe3", "value="+three.Addr)
	lbtest.Eventually(t, 20*time.Second, "lbsync is at work again", func() bool {
		got := lbtest.Answers(t.Context(), port, 5)
		if got["two"] > 0 {
			t.Fatalf("after a restart: %v", got)
		}
		return got["three"] > 0
	})
	nodetest.Answer(t, http.MethodDelete, "http://"+address+"/v2/keys/services/web/fe3", "")
	registry("undrain", "/services/web/fe2")
	lbtest.Eventually(t, 20*time.Second, "two is back", func() bool { return lbtest.Only(t.Context(), port, "one", "two") })
	registry("applied", "/services/web/fe2")
	registry("drain", "/services/web/fe2")
	lbtest.Eventually(t, 20*time.Second, "two is out again", func() bool { return lbtest.Only(t.Context(), port, "one") })
	registry("drain", "/services/web/fe2", "--for=1s")
	pollSlowly(t, 20*time.Second, "the time is over", func() bool { return lbtest.Only(t.Context(), port, "one", "two") })
}
