//go:build linux

package e2e

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/ops/machines"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/feed"
	"rollcall/registry/client"
)

// run runs a command with the credential.
func (h credentialHolder) run(s *site, command string) (code int, output string) {
	h.t.Helper()
	flags := " --cert " + h.files.Cert + " --key " + h.files.Key
	if h.token.Token != "" {
		must(h.t, s.Nodes[0].Write("token", h.token.Token))
		flags = " --token-file " + s.Nodes[0].Path("token")
	}
	return outcome(s.Command(h.t.Context(), strings.Fields(command+flags)...))
}

// In a new cluster only administrators read /creds. All else that hosts, load balancers and readers do works.
func TestCredsAreSecret(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	s.run(t, "set /creds/db 127.9.9.9:5432")
	host := joinWebHost(t, s, "fe1")
	balancer := s.joinBalancer(t, testsite.BalancerOptions{Name: "lb1"})
	must(t, host.Agent.Start(), balancer.Start(t.Context()))
	s.run(t, "applied "+host.Key)
	address := regexp.MustCompile(`127.0.0.1:\d+`).FindString(s.run(t, "get "+host.Key))
	for _, h := range []credentialHolder{holderOf(t, host.Machine, "host"), holderOf(t, balancer.Machine, "balancer"), newReaderToken(t, s)} {
		for _, command := range []string{"get /creds/db", "ls /creds", "backup -"} {
			if code, out := h.run(s, command); code == 0 || !strings.Contains(out, "secrets: true") {
				t.Errorf("%s: exit code %d: %.200q", command, code, out)
			}
		}
		for command, want := range map[string]string{
			"status": "no access to /creds", "services": "web", "hosts": "fe1", "why fe1": "registered", "machines": "lb1", "balancers": "lb1",
			"ls /": "/services", "ls --recursive /": host.Key, "pool /services/web": "fe1", "applied fe1": "",
		} {
			if code, out := h.run(s, command); code != 0 || !strings.Contains(out, want) || strings.Contains(out, "/creds/db") {
				t.Errorf("%s: exit code %d: %s", command, code, out)
			}
		}
		for _, url := range []string{s.Nodes[0].URL + "/ui", s.Nodes[0].URL + "/v1/sd/prometheus?prefix=/", "http://" + balancer.Status + feed.PathPrometheus} {
			status, body := h.get(url)
			if got, _ := io.ReadAll(body); status != http.StatusOK || !strings.Contains(string(got), address) || strings.Contains(string(got), "127.9.9.9") {
				t.Errorf("%s: %d %.300s", url, status, got)
			}
		}
	}
	leavesAsInCloud(t, s, host)
}

// leavesAsInCloud stops an agent, and waits with its credential as an agent does before it approves a termination.
func leavesAsInCloud(t *testing.T, s *site, host *testsite.Host) {
	t.Helper()
	conf, err := holderOf(t, host.Machine, "host").files.Config()
	must(t, err)
	c, err := client.New(s.Endpoints(), client.Options{TLS: conf})
	must(t, err)
	defer c.Close()
	before, other := time.Now(), httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	s.run(t, "set /services/web/other "+other.Listener.Addr().String())
	endService(t, host.Agent, syscall.SIGTERM)
	must(t, (&machines.Machines{Client: c, Reports: dirs.Reports}).AwaitLeft(t.Context(), []string{host.Name}, before))
}

func TestStatusComparesAccessOfNodes(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{Nodes: 2})
	s.run(t, "status")
	n2 := s.Nodes[1]
	endService(t, n2.Service, syscall.SIGTERM)
	must(t, n2.Edit("etc/rollcall/registry.yaml", "\nsecret_prefix:", "\n#"), n2.Edit("etc/rollcall/access.yaml", "role: balancer", "role: admin"))
	must(t, n2.Start(), n2.AwaitReady(t.Context()))
	code, out := outcome(s.Command(t.Context(), "status", "--endpoints", n2.URL))
	if code == 0 || !strings.Contains(out, "secret prefixes: /creds on n1; none on n2") || !strings.Contains(out, "differ in their access rules") {
		t.Errorf("exit code %d: %s", code, out)
	}
	conf := s.TLS.Clone()
	conf.GetClientCertificate = nil
	anonymous, err := client.New(s.Endpoints(), client.Options{TLS: conf})
	must(t, err)
	defer anonymous.Close()
	if found, err := anonymous.Readiness(t.Context(), s.Endpoints()); err != nil || found.Rules != "" || found.SecretPrefixes != nil {
		t.Errorf("without a credential: %+v, %v", found, err)
	}
}
