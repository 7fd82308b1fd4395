//go:build kubernetes

package e2e

import (
	"context"
	"flag"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

var clusterDir = flag.String("kubernetes", "", "the folder of the cluster in whose network TestKubernetes runs")

// The released chart is upgraded in a real cluster and has its troubles, while requests go through its load balancer to pods and to a
// server outside. Only those may fail that a machine has when it loses its power, or a balancer when its pod is deleted by force.
func TestKubernetes(t *testing.T) {
	if *clusterDir == "" {
		t.Fatal("-kubernetes is not set; run \"make try-kubernetes\"")
	}
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("CHART", filepath.Join(here, "../../../charts/rollcall"))
	t.Setenv("OUTSIDE", lbtest.NewBackend(t, "outside", "172.30.0.1").Addr)
	run := func(step string) {
		t.Helper()
		runScript(t, *clusterDir, ". "+here+"/testdata/kubernetes.sh; trap 'kubectl get pods -o wide' EXIT; set -x; "+step)
	}
	run("install_release")
	toBalancer := func(c *http.Client) {
		c.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp4", "r-rollcall-balancer.default.svc.cluster.local.:80")
		}
	}
	const clients = 12 // of a load
	for step := range strings.FieldsSeq("upgrade_release pods_come_and_go second_port rolling_restart scale tls_and_rules group routes balancer_deleted_by_force policy_and_backup second_release restore machine_without_power") {
		began, load := time.Now(), lbtest.StartLoad(t, "80", 60, toBalancer)
		run(step)
		failures := load.Stop()
		t.Logf("%s: %v, %d of %d requests have failed", step, time.Since(began).Round(time.Second), len(failures), load.Done())
		if len(failures) > clients || len(failures) > 0 && step != "machine_without_power" && step != "balancer_deleted_by_force" {
			t.Errorf("%.1000q", failures)
		}
	}
	run("reinstall")
}
