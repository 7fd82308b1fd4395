package e2e

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// A node alone is ready at once, feeds the watchdog, says how it fares, and says when it ends.
func TestNotifyOfNodeAlone(t *testing.T) {
	runsLight(t)
	systemd := nodetest.NewSystemd(t)
	node := nodetest.StartProcess(t, []string{systemd.Env(), "WATCHDOG_USEC=100000"}, nodetest.AnyPort)
	systemd.Until(t, "READY=1")
	systemd.Until(t, "STATUS=serving "+strings.TrimPrefix(node.Base, "http://")+": 0 keys, 0 watching")
	nodetest.Answer(t, "PUT", node.Base+"/v2/keys/a", "value=1")
	beats := systemd.Until(t, "STATUS=serving "+strings.TrimPrefix(node.Base, "http://")+": 1 key, 0 watching")
	if beats[0] != "WATCHDOG=1" {
		t.Errorf("a sign of life: %q", beats)
	}
	for range 3 {
		systemd.Until(t, "WATCHDOG=1")
	}
	node.Stop(t, syscall.SIGTERM)
	if lines := systemd.Until(t, "STOPPING=1"); slices.Contains(lines, "READY=1") {
		t.Errorf("ready twice: %q", lines)
	}
}

// A node of a cluster is ready when it serves, and asks for more time until then.
func TestNotifyOfCluster(t *testing.T) {
	runsLight(t)
	systemd := nodetest.NewSystemd(t)
	one, two := "127.0.0.1:"+lbtest.FreePort(t), "127.0.0.1:"+lbtest.FreePort(t)
	node := nodetest.StartProcess(t, []string{systemd.Env()}, nodetest.AnyPort, "--name=one", "--gossip-listen", one, "--join", two)
	before := systemd.Until(t, "STATUS=not ready: ")
	nodetest.StartProcess(t, nil, nodetest.AnyPort, "--name=two", "--gossip-listen", two, "--join", one)
	before = append(before, systemd.Until(t, "READY=1")...)
	if resp := nodetest.Request(t, "GET", node.Base+"/readyz", ""); resp.StatusCode != http.StatusOK {
		t.Errorf("systemd is told before the node is ready: %s", resp.Status)
	}
	if !slices.Contains(before, "EXTEND_TIMEOUT_USEC=50000000") {
		t.Errorf("before it was ready: %q", before)
	}
	systemd.Until(t, "STATUS=serving ")
}

// lbsync is ready when the balancers run what the registry has, and tells of its reloads.
func TestNotifyOfLbsync(t *testing.T) {
	runsLight(t)
	systemd, d := nodetest.NewSystemd(t), nodetest.NewLbsyncDir(t, nodetest.Endpoints(nodetest.StartRegistry(t, http.StatusOK, nodetest.ListingOfTwo)))
	lbsync := nodetest.StartLbsync(t, d.File("lbsync.yaml"), systemd.Env(), "WATCHDOG_USEC=100000")
	systemd.Until(t, "READY=1")
	if text, err := os.ReadFile(d.File("haproxy.cfg")); err != nil || !strings.Contains(string(text), "# 10.0.1.1:8080") {
		t.Errorf("systemd is told before the file is there: %s, %v", text, err)
	}
	systemd.Until(t, "STATUS=1 of 1 file in sync")
	for _, yaml := range []string{d.YAML, "nonsense: 1\n", d.YAML} {
		d.Write(t, "lbsync.yaml", yaml)
		lbsync.Hangup(t)
		lines := systemd.Until(t, "RELOADING=1")
		if since := lines[len(lines)-1]; !strings.HasPrefix(since, "MONOTONIC_USEC=") || since == "MONOTONIC_USEC=0" {
			t.Errorf("since when: %q", since)
		}
		systemd.Until(t, "READY=1")
		systemd.Until(t, "WATCHDOG=1")
	}
	lbsync.Stop(t, syscall.SIGTERM)
	systemd.Until(t, "STOPPING=1")
}

// A service that has ended has told so before, however short its end was.
func TestNotifyOfTheEnd(t *testing.T) {
	runsLight(t)
	d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(nodetest.StartRegistry(t, http.StatusOK, nodetest.ListingOfTwo)))
	d.Write(t, "lbsync.yaml", strings.Replace(d.YAML, "listen: 127.0.0.1:0\n", "", 1))
	for range 20 {
		systemd := nodetest.NewSystemd(t)
		lbsync := nodetest.StartLbsync(t, d.File("lbsync.yaml"), systemd.Env())
		systemd.Until(t, "READY=1")
		if code := lbsync.Stop(t, syscall.SIGTERM); code != 0 {
			t.Fatalf("exit code %d", code)
		}
		if lines := systemd.Waiting(t); !slices.Contains(lines, "STOPPING=1") {
			t.Fatalf("lbsync ended, after it had told %q", lines)
		}
	}
}
