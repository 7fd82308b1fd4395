package e2e

import (
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"rollcall/internal/server/node/nodetest"
)

func TestServeWithLbsync(t *testing.T) {
	runsLight(t)
	d := nodetest.NewLbsyncDir(t, "") // The node itself.
	s := nodetest.StartProcess(t, []string{"PATH=" + os.Getenv("PATH")}, nodetest.AnyPort, "--lbsync="+d.File("lbsync.yaml"))
	nodetest.Answer(t, http.MethodPut, s.Base+"/v2/keys/frontends/fe1", "value=10.0.1.1")
	d.Has(t, "haproxy.cfg", "# one\n# 10.0.1.1:8080\n")
	nodetest.WantMetrics(t, s.Base, `rollcall_lbsync_config_reloads_total{result="success"} 0`, "rollcall_entries 1")

	d.Write(t, "lbsync.yaml", "nonsense")
	s.Hangup(t)
	nodetest.WantMetrics(t, s.Base, `rollcall_lbsync_config_reloads_total{result="failure"} 1`, "rollcall_lbsync_config_last_reload_success 0")
	nodetest.Answer(t, http.MethodPut, s.Base+"/v2/keys/frontends/fe2", "value=10.0.1.2")
	d.Has(t, "haproxy.cfg", "# 10.0.1.2:8080\n")

	d.Write(t, "lbsync.yaml", strings.Replace(d.YAML, "8080", "9090", 1))
	s.Hangup(t)
	d.Has(t, "haproxy.cfg", "# 10.0.1.2:9090\n")
	if code := s.Stop(t, syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

// A process of its own lives through SIGHUPs and obeys them.
func TestLbsyncProcessReloads(t *testing.T) {
	runsLight(t)
	d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(nodetest.StartRegistry(t, http.StatusOK, nodetest.ListingOfTwo)))
	lbsync := nodetest.StartLbsync(t, d.File("lbsync.yaml"))
	d.Has(t, "haproxy.cfg", "# 10.0.1.1:8080\n")
	for port := range 3 {
		d.Write(t, "lbsync.yaml", strings.Replace(d.YAML, "8080", "808"+strconv.Itoa(port+1), 1))
		lbsync.Hangup(t)
		d.Has(t, "haproxy.cfg", "# 10.0.1.1:808"+strconv.Itoa(port+1)+"\n")
	}
	if code := lbsync.Stop(t, syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d", code)
	}
}
