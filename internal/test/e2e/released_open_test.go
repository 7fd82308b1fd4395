package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// openLbsyncYAML has only keys that the first release knows.
const openLbsyncYAML = `endpoints: [%s]
state_dir: DIR/state
services:
  web: {prefix: /services/web, damping: false}
haproxy:
  - config: DIR/haproxy.cfg
    services: [web]
    bind: 127.0.0.1:%s
    runtime_socket: DIR/admin.sock
    master_socket: DIR/master.sock
    check: [haproxy, -c, -f, "{file}"]
`

// rollOpenCluster is [rollBothWays] for a cluster that is set up by hand, as every release can. No request fails, and after each step
// a host can come and go.
func rollOpenCluster(t *testing.T, released, current string) {
	t.Helper()
	dir, port := lbtest.ShortDir(t), lbtest.FreePort(t)
	installed, config := filepath.Join(dir, "registry"), filepath.Join(dir, "lbsync.yaml")
	installProgram(t, released, installed)
	start := func(args ...string) *nodetest.Process {
		p := nodetest.NewProcess(t, &lbtest.Log{}, nil, append([]string{installed}, args...)...)
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("%v:\n%s", args, p.Log)
			}
		})
		p.Run(t)
		return p
	}
	gossip := []string{nodetest.FreeAddress(t), nodetest.FreeAddress(t), nodetest.FreeAddress(t)}
	var steps []*nodetest.Process
	var urls []string
	for i, addr := range gossip {
		listen := nodetest.FreeAddress(t)
		urls, steps = append(urls, "http://"+listen), append(steps, start("serve", fmt.Sprint("--name=vm", 1+i), "--listen="+listen,
			"--data-dir="+t.TempDir(), "--gossip-listen="+addr, "--join="+strings.Join(gossip, ",")))
	}
	awaitNodes := func() {
		for _, url := range urls {
			c := nodetest.NewClient(t, url)
			nodetest.Eventually(t, "<nil>", func() string {
				_, err := c.Get(t.Context(), "/", client.GetOptions{}) // A node refuses this until it is ready.
				return fmt.Sprint(err)
			})
		}
	}
	awaitServed := func(hosts ...string) {
		t.Helper()
		lbtest.Eventually(t, time.Minute, fmt.Sprint("requests go to ", hosts), func() bool { return lbtest.Only(t.Context(), port, hosts...) })
	}
	awaitNodes()
	nodetest.Set(t, nodetest.NewClient(t, urls[0]), "/services/web/vm4", lbtest.NewBackend(t, "vm4", "127.0.0.4").Addr)
	lbtest.StartHAProxy(t, filepath.Join(dir, "haproxy.cfg"), port, "-S", filepath.Join(dir, "master.sock"))
	must(t, os.Remove(filepath.Join(dir, "haproxy.cfg"))) // lbsync replaces no file of somebody else's.
	must(t, os.WriteFile(config, []byte(strings.ReplaceAll(fmt.Sprintf(openLbsyncYAML, strings.Join(urls, ", "), port), "DIR", dir)), 0o600))
	steps = append(steps, start("lbsync", "--config="+config))
	awaitServed("vm4")

	other, load := lbtest.NewBackend(t, "vm5", "127.0.0.5"), lbtest.StartLoad(t, port, 150)
	for _, program := range []string{current, released} {
		installProgram(t, program, installed)
		for i, p := range steps {
			p.Stop(t, syscall.SIGTERM)
			p.Run(t)
			awaitNodes()
			c := nodetest.NewClient(t, urls[i%len(urls)])
			nodetest.Set(t, c, "/services/web/vm5", other.Addr)
			awaitServed("vm4", "vm5")
			nodetest.Remove(t, c, "/services/web/vm5")
			awaitServed("vm4")
		}
		slices.Reverse(steps)
	}
	wantNoFailures(t, load)
}
