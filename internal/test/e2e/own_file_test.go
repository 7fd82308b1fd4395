package e2e

import (
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// exitForeign is the exit code for a file that lbsync did not write.
const exitForeign = 6

// lbsyncOnce runs "registry lbsync --once" on their file.
func (s *ownBalancers) lbsyncOnce(t *testing.T, flags ...string) (code int, output string) {
	t.Helper()
	args := append([]string{"lbsync", "--once", "--config", filepath.Join(s.dir, "lbsync.yaml")}, flags...)
	cmd := exec.CommandContext(t.Context(), "registry", args...)
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The files that HAProxy and nginx run stay byte for byte, and so do the balancers. Taken over by --adopt, both have a copy
// that neither balancer loads.
func TestOperatorsFilesAreRefused(t *testing.T) {
	runsLight(t)
	s := startOwnBalancers(t)
	haproxy, nginx := filepath.Join(s.dir, "haproxy.cfg"), filepath.Join(s.dir, "conf.d", "frontends.conf")
	before := map[string]string{haproxy: readFile(t, haproxy), nginx: readFile(t, nginx)}
	s.register(t, "fe1", "127.0.0.2", time.Minute)
	lbtest.Eventually(t, 10*time.Second, "fe1 is registered", func() bool {
		return nodetest.Request(t, http.MethodGet, s.node+"/v2/keys/frontends/fe1", "").StatusCode == http.StatusOK
	})

	code, output := s.lbsyncOnce(t)
	if code != exitForeign || strings.Count(output, "did not write this file") != 2 || strings.Contains(output, "reload") {
		t.Errorf("exit code %d: %s", code, output)
	}
	for path, text := range before {
		if readFile(t, path) != text {
			t.Errorf("%s became\n%s", path, readFile(t, path))
		}
	}
	for name, port := range s.balancer {
		if _, trouble := lbtest.Get(t.Context(), port); !strings.HasPrefix(trouble, "50") {
			t.Errorf("%s answers otherwise: %q", name, trouble)
		}
	}

	if code, output := s.lbsyncOnce(t, "--adopt"); code != 0 {
		t.Fatalf("exit code %d: %s", code, output)
	}
	s.only(t, "haproxy", "fe1")
	s.only(t, "nginx", "fe1")
	for path, text := range before {
		kept := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".before-lbsync-1")
		if readFile(t, kept) != text {
			t.Errorf("%s is\n%s", kept, readFile(t, kept))
		}
	}
	if code, output := s.lbsyncOnce(t); code != 0 {
		t.Errorf("exit code %d: %s", code, output)
	}
}

// besideYAML keeps pools.cfg, which HAProxy loads after a file of the operator's.
const besideYAML = `endpoints: [NODE]
listen: LISTEN
report: none
services:
  frontends: {prefix: /frontends}
haproxy:
  - config: DIR/pools.cfg
    bind: "127.0.0.1:HAPROXY"
    services: [frontends]
    runtime_socket: DIR/admin.sock
    master_socket: DIR/master.sock
    check: [HAPROXYBIN, -c, -f, DIR/mine.cfg, -f, "{file}"]
`

// HAProxy loads the operator's file and lbsync's one, as the refusal proposes and docs/guides/recipes.md describes. Both may
// declare the same socket.
func TestOwnFileBesideTheOperators(t *testing.T) {
	runsLight(t)
	n, _ := nodetest.Run(t, node.Config{Name: "dot"})
	pools, mine := lbtest.FreePort(t), lbtest.FreePort(t)
	s := &ownBalancers{dir: t.TempDir(), node: n.URL(), listen: "127.0.0.1:" + lbtest.FreePort(t)}
	s.balancer = map[string]string{"haproxy": pools}
	s.write(t, "mine.cfg", "global\n    stats socket DIR/admin.sock mode 660 level admin\n"+
		lbtest.HAProxyConf(mine))
	s.write(t, "pools.cfg", "")
	s.write(t, "lbsync.yaml", besideYAML)
	lbtest.Start(t, lbtest.Program(t, "haproxy"), "-W", "-S", filepath.Join(s.dir, "master.sock"),
		"-f", filepath.Join(s.dir, "mine.cfg"), "-f", filepath.Join(s.dir, "pools.cfg"))
	answers := func() bool {
		_, trouble := lbtest.Get(t.Context(), mine)
		return strings.HasPrefix(trouble, "503")
	}
	lbtest.Eventually(t, 10*time.Second, "HAProxy is up", answers)
	before := readFile(t, filepath.Join(s.dir, "mine.cfg"))
	nodetest.StartLbsync(t, filepath.Join(s.dir, "lbsync.yaml"))
	s.register(t, "fe1", "127.0.0.2", time.Minute)
	s.only(t, "haproxy", "fe1")
	s.register(t, "fe2", "127.0.0.3", time.Minute)
	s.only(t, "haproxy", "fe1", "fe2")
	if !answers() || readFile(t, filepath.Join(s.dir, "mine.cfg")) != before {
		t.Error("the operator's part has changed")
	}
	if got := nodetest.Answer(t, http.MethodGet, "http://"+s.listen+"/metrics", ""); !strings.Contains(got, `kind="haproxy",result="success"} 1`) {
		t.Errorf("the second host did not come by a command alone:\n%s", got)
	}
}
