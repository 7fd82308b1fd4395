package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/lbtest/ports"
	"rollcall/registry/client"
)

// deadYAML lets two of four hosts go, so that only their heartbeats tell two unreachable hosts apart.
const deadYAML = `listen: %[1]s
services:
  web: {prefix: /web, max_loss: 50%%}
haproxy:
  - config: %[2]s/haproxy.cfg
    bind: "127.0.0.1:%[3]s"
    runtime_socket: %[2]s/admin.sock
    services: [web]
    check: [%[4]s, -c, -f, "{file}"]
    reload: [sh, -c, "kill -USR2 %[5]d"]
`

// serveName starts a web server that answers with its name.
func serveName(t *testing.T, addr, name string) *http.Server {
	t.Helper()
	server, err := ports.Serve(t.Context(), addr, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, name) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	return server
}

// sendHeartbeats registers a host with the agent's defaults. It does not remove the entry when it stops.
func sendHeartbeats(t *testing.T, c *client.Client, key, addr string) (stop func()) {
	t.Helper()
	entry, err := c.NewRegistration(key, addr, client.RegisterOptions{TTL: 15 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := entry.KeepAlive(ctx); err != nil {
			t.Error(err)
		}
	}()
	stop = func() { cancel(); <-done }
	t.Cleanup(stop)
	return stop
}

// A dead machine leaves HAProxy before its entry expires, although lbsync knows only a node that does not own the lease.
// All steps must fit between a missed heartbeat and the expiry, so it runs alone.
func TestDeadMachineLeavesBeforeItsEntry(t *testing.T) {
	testenv.Long(t)
	for _, place := range []string{"beside the node", "inside the node"} {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			program, port, status := testenv.Program(t, "haproxy"), lbtest.FreePort(t), nodetest.FreeAddress(t)
			d := &nodetest.LbsyncDir{Path: t.TempDir()}
			yaml := fmt.Sprintf(deadYAML, status, d.Path, port, program, lbtest.StartHAProxy(t, d.File("haproxy.cfg"), port).PID)
			others := nodetest.RunCluster(t, "a", "b")
			args := []string{nodetest.AnyPort, "--gossip-listen=127.0.0.1:0", "--join=" + others[0].GossipAddr()}
			d.Write(t, "haproxy.cfg", "") // lbsync replaces an empty file.
			if d.Write(t, "lbsync.yaml", yaml); place == "inside the node" {
				args = append(args, "--lbsync="+d.File("lbsync.yaml"))
			}
			followed := nodetest.StartProcess(t, []string{"PATH=" + os.Getenv("PATH")}, args...)
			if followed.WaitReady(t); place == "beside the node" {
				d.Write(t, "lbsync.yaml", nodetest.Endpoints(followed.Base)+"\n"+yaml)
				nodetest.StartLbsync(t, d.File("lbsync.yaml"), "PATH="+os.Getenv("PATH"))
			}
			watchMachineDie(t, d, nodetest.NewClient(t, others[1].URL()), port, status)
		})
	}
}

func watchMachineDie(t *testing.T, d *nodetest.LbsyncDir, owner *client.Client, port, status string) {
	t.Helper()
	addrs, servers, stops := map[string]string{}, map[string]*http.Server{}, map[string]func(){}
	for _, name := range []string{"one", "two", "dead", "closed"} {
		addrs[name] = "127.0.0.2:" + lbtest.FreePort(t)
		servers[name], stops[name] = serveName(t, addrs[name], name), sendHeartbeats(t, owner, "/web/"+name, addrs[name])
	}
	only := func(who ...string) {
		t.Helper()
		lbtest.Eventually(t, 20*time.Second, fmt.Sprint("HAProxy serves ", who), func() bool { return lbtest.Only(t.Context(), port, who...) })
	}
	inFile := func(name string) bool {
		text, _ := os.ReadFile(d.File("haproxy.cfg"))
		return strings.Contains(string(text), addrs[name])
	}
	only("one", "two", "dead", "closed")
	lbtest.Eventually(t, 20*time.Second, "the file has followed HAProxy", func() bool { return inFile("dead") && inFile("closed") })
	stops["dead"]()
	servers["dead"].Close()
	servers["closed"].Close()
	lbtest.Eventually(t, 20*time.Second, "the dead machine leaves", func() bool { return !inFile("dead") })
	if _, err := owner.Get(t.Context(), "/web/dead", client.GetOptions{}); err != nil || !inFile("closed") {
		t.Fatalf("its entry: %v; the host that sends heartbeats is in the pool: %v", err, inFile("closed"))
	}
	endpoints := "--endpoints=" + owner.Endpoints()[0]
	for _, args := range [][]string{{"lbsync", "explain", "dead", "--status=http://" + status}, {"pool", "/web", endpoints}, {"why", "/web/dead", endpoints}} {
		lbtest.Eventually(t, 10*time.Second, fmt.Sprint(args, " says why"), func() bool {
			out, _ := exec.CommandContext(t.Context(), "registry", args...).CombinedOutput()
			return strings.Contains(string(out), "it missed a heartbeat and the health check cannot connect")
		})
	}
	load := lbtest.StartLoad(t, port, 50)
	serveName(t, addrs["dead"], "dead") // It needs no heartbeat to return.
	if _, err := owner.Get(t.Context(), "/web/dead", client.GetOptions{}); err != nil {
		t.Fatalf("the entry has expired before the host could return: %v", err)
	}
	only("one", "two", "dead")
	if failed := load.Stop(); len(failed) > 0 {
		t.Errorf("requests failed: %v", failed)
	}
}
