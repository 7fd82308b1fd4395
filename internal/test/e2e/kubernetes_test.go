//go:build kubernetes

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

var clusterDir = flag.String("kubernetes", "", "the folder of the cluster in whose network the tests of Kubernetes run")

// The manual's commands install the secure cluster, and machines outside join it.
func TestKubernetesSecure(t *testing.T) {
	k := newKubernetesTrial(t, "manual.sh", "secure.sh")
	k.run("clean_up install only_routes pods_register machines_join")
	k.visitBoth("80", nil)
	k.underLoad(0, "https")
	k.visitBoth("443", k.siteTLS())
	k.underLoad(0, "settings vm_drains canary node_and_volume_lost stranger forgotten_values certificates_renew")
	k.underLoad(0, "new_version new_address restore backup_and_test")
	k.run("clean_up")
}

// The pod sync and a load balancer join a cluster on VMs.
func TestKubernetesJoined(t *testing.T) {
	k := newKubernetesTrial(t, "manual.sh", "joined.sh")
	k.run("clean_up quick_start only_sync balancer_joins")
	k.visitBoth("80", nil)
	k.visitBoth("443", k.siteTLS())
	k.underLoad(0, "pods_roll other_service chart_rolls first_node_lost only_balancer")
	k.run("clean_up")
}

// The released chart is upgraded and has its troubles, while requests go through its load balancer to pods and to a server outside.
// Only those may fail that a machine has when it loses its power, or a balancer when its pod is deleted by force.
func TestKubernetesUpgrade(t *testing.T) {
	k := newKubernetesTrial(t, "upgrade.sh")
	t.Setenv("OUTSIDE", lbtest.NewBackend(t, "outside", "172.30.0.1").Addr)
	k.run("install_release")
	k.visitors["inside"] = visitorsOf("r-rollcall-balancer.default.svc.cluster.local.:80", nil)
	const inFlight = 12 // the clients of a load
	k.underLoad(0, "upgrade_release roll_back upgrade_release pods_come_and_go second_port rolling_restart scale tls_and_rules group routes")
	k.underLoad(inFlight, "balancer_deleted_by_force")
	k.underLoad(0, "policy_and_backup second_release restore")
	k.underLoad(inFlight, "machine_without_power")
	k.run("reinstall")
}

// A kubernetesTrial runs steps, which are functions of the scripts in testdata/kubernetes.
type kubernetesTrial struct {
	t        *testing.T
	preamble string
	visitors map[string]func(*http.Client) // by a name for the log
}

func newKubernetesTrial(t *testing.T, scripts ...string) *kubernetesTrial {
	t.Helper()
	if *clusterDir == "" {
		t.Fatal(`-kubernetes is not set; run "make try-kubernetes"`)
	}
	repository, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("REPOSITORY", repository)
	k := &kubernetesTrial{t: t, visitors: map[string]func(*http.Client){}}
	for _, script := range scripts {
		k.preamble += `. "$REPOSITORY/internal/test/e2e/testdata/kubernetes/` + script + `"; `
	}
	return k
}

func (k *kubernetesTrial) run(steps string) {
	k.t.Helper()
	for step := range strings.FieldsSeq(steps) {
		runScript(k.t, *clusterDir, k.preamble+"trap show EXIT; set -x; "+step+"; trap - EXIT")
	}
}

// underLoad allows each kind of visitors a number of failed requests in each step.
func (k *kubernetesTrial) underLoad(allowed int, steps string) {
	k.t.Helper()
	for step := range strings.FieldsSeq(steps) {
		began := time.Now()
		loads := map[string]*lbtest.Load{}
		for name, visitors := range k.visitors {
			loads[name] = lbtest.StartLoad(k.t, "80", 60/len(k.visitors), visitors)
		}
		k.run(step)
		var counts []string
		for _, name := range slices.Sorted(maps.Keys(loads)) {
			failures := loads[name].Stop()
			counts = append(counts, fmt.Sprintf("%s %d of %d", name, len(failures), loads[name].Done()))
			if len(failures) > allowed {
				k.t.Errorf("%s, %s: %.1000s", step, name, fmt.Sprint(loads[name].Failures()))
			}
		}
		k.t.Logf("%s: %v, failed requests: %s", step, time.Since(began).Round(time.Second), strings.Join(counts, ", "))
	}
}

// visitBoth adds visitors at the chart's load balancer and at vm6.
func (k *kubernetesTrial) visitBoth(port string, conf *tls.Config) {
	k.visitors["inside:"+port] = visitorsOf("rollcall-balancer.rollcall.svc.cluster.local.:"+port, conf)
	k.visitors["outside:"+port] = visitorsOf("172.30.0.26:"+port, conf)
}

// siteTLS trusts the certificate that a step has uploaded.
func (k *kubernetesTrial) siteTLS() *tls.Config {
	k.t.Helper()
	certificate, err := os.ReadFile(filepath.Join(*clusterDir, "shop.crt"))
	if err != nil {
		k.t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	return &tls.Config{RootCAs: roots, ServerName: kubernetesSite}
}

const kubernetesSite = "shop.example.com"

// visitorsOf sends a load's requests to an address, by TLS unless conf is nil.
func visitorsOf(address string, conf *tls.Config) func(*http.Client) {
	dial := new(net.Dialer).DialContext
	if conf != nil {
		dial = (&tls.Dialer{Config: conf}).DialContext
	}
	return func(c *http.Client) {
		transport := c.Transport.(*http.Transport)
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx, "tcp4", address) }
		c.Transport = kubernetesSiteTransport{transport}
	}
}

type kubernetesSiteTransport struct{ *http.Transport }

func (t kubernetesSiteTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	named := r.Clone(r.Context())
	named.Host = kubernetesSite
	return t.Transport.RoundTrip(named)
}
