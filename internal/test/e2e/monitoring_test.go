//go:build linux

package e2e

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/lbtest/ports"
)

// askPort returns the status and the body of a response, or 0 without one.
func askPort(ctx context.Context, conf *tls.Config, method, url string) (status int, body string) {
	req, err := http.NewRequestWithContext(ctx, method, url, http.NoBody)
	if err != nil {
		return 0, err.Error()
	}
	c := http.Client{Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}, Timeout: 10 * time.Second}
	resp, err := c.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}

var loopbackAddress = regexp.MustCompile(`127\.0\.0\.1:\d+`)

// awaitListed waits until the first node lists so many metrics ports of a role, and returns them.
func awaitListed(t *testing.T, s *site, role string, want int) (addresses []string) {
	t.Helper()
	pollSlowly(t, 20*time.Second, "the list of the role "+role, func() bool {
		status, body := askPort(t.Context(), s.TLS, http.MethodGet, s.Nodes[0].URL+"/v1/sd/prometheus?role="+role)
		addresses = loopbackAddress.FindAllString(body, -1)
		return status == http.StatusOK && len(addresses) == want
	})
	return addresses
}

// The probe for whatever is in front of a load balancer passes exactly while a visitor reaches the host of its route.
func TestProbeFollowsVisitors(t *testing.T) {
	runsLight(t)
	for _, kind := range []string{"haproxy", "nginx"} {
		t.Run(kind, func(t *testing.T) { probeFollowsVisitors(t, kind) })
	}
}

func probeFollowsVisitors(t *testing.T, kind string) {
	t.Helper()
	lbtest.Program(t, kind)
	s := startSite(t, testsite.Options{})
	node := s.Nodes[0]
	b := s.joinBalancer(t, testsite.BalancerOptions{Name: "lb", Nginx: kind == "nginx"})
	address, err := ports.FreeAddr(t.Context())
	must(t, err, b.Write(testsite.MonitoringFile, "lbsync: "+address))
	awaitProbe := func(when string, want int) {
		t.Helper()
		lbtest.Eventually(t, 30*time.Second, when, func() bool {
			status, _ := askPort(t.Context(), nil, http.MethodGet, "http://"+address+"/readyz")
			return status == want
		})
		status, body := askPort(t.Context(), nil, http.MethodGet, "http://localhost:"+b.Port)
		reachesHost := body == "api"
		if reachesHost != (want == http.StatusOK) {
			t.Errorf("%s: the probe says %d, and a visitor gets %d %s", when, want, status, body)
		}
	}
	routed := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "api") }))
	t.Cleanup(routed.Close)
	host := joinWebHost(t, s, "fe1")
	second := joinWebHost(t, s, "fe2")
	s.run(t, "set /services/api/a "+loopbackAddress.FindString(routed.URL))
	s.run(t, "route set localhost api --force")
	node.Kill()
	must(t, b.Start(t.Context()))
	awaitProbe("a new one without the registry", http.StatusServiceUnavailable)
	time.Sleep(time.Second) // lbsync has applied what its file had.
	awaitProbe("a second later", http.StatusServiceUnavailable)
	must(t, node.Start(), node.AwaitReady(t.Context()), host.Agent.Start())
	awaitProbe("with its first host", http.StatusOK)

	own, err := os.ReadFile(b.Frontend)
	must(t, err, b.Write(b.Frontend, string(own)+"\ntypo\n"), second.Agent.Start())
	pollSlowly(t, 30*time.Second, "lbsync is out of sync", func() bool {
		status, _ := askPort(t.Context(), nil, http.MethodGet, "http://"+b.Status+"/readyz")
		return status == http.StatusServiceUnavailable
	})
	awaitProbe("while changes are refused", http.StatusOK)
	node.Kill()
	b.Lbsync.Kill()
	must(t, b.Lbsync.Start())
	awaitProbe("after a restart of lbsync without the registry", http.StatusOK)

	_, err = b.Proxy.End(syscall.SIGTERM)
	must(t, err)
	awaitProbe("after the load balancer has stopped", http.StatusServiceUnavailable)
	must(t, b.Write(b.Frontend, string(own)), b.Proxy.Start())
	awaitProbe("after its start", http.StatusOK)
}

func TestMonitoringPorts(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	b := s.addBalancer(t, withHAProxy)
	host := joinWebHost(t, s, "fe1")
	blocked := joinWebHost(t, s, "blocked")
	must(t, blocked.Write(testsite.MonitoringFile, "agent: 127.0.0.1:"+b.Port), host.Agent.Start(), blocked.Agent.Start())
	s.run(t, "applied "+host.Key)
	s.run(t, "applied "+blocked.Key)

	for _, role := range []string{"host", "balancer"} {
		base := "http://" + awaitListed(t, s, role, 1)[0]
		status, body := askPort(t.Context(), nil, http.MethodGet, base+"/metrics")
		if status != http.StatusOK || loopbackAddress.MatchString(body) {
			t.Errorf("metrics of the %s: %d, with the address %q", role, status, loopbackAddress.FindString(body))
		}
		for _, request := range []string{
			"GET /status", "GET /feeds/prometheus", "POST /v3/discovery:endpoints", "POST /v1/services/web/release",
		} {
			method, path, _ := strings.Cut(request, " ")
			if status, _ := askPort(t.Context(), nil, method, base+path); status != http.StatusNotFound {
				t.Errorf("%s at the %s: %d", request, role, status)
			}
		}
	}
	stranger := s.TLS.Clone()
	stranger.Certificates = nil
	stranger.GetClientCertificate = nil
	stranger.ClientSessionCache = nil
	for query, want := range map[string]int{"node": 200, "host": 401, "balancer": 401, "node&prefix=/services": 401, "host&role=node": 401} {
		if status, body := askPort(t.Context(), stranger, http.MethodGet, s.Nodes[0].URL+"/v1/sd/prometheus?role="+query); status != want {
			t.Errorf("role=%s without a credential: %d %s", query, status, body)
		}
	}

	s.run(t, "machines revoke fe1")
	awaitListed(t, s, "host", 0)
	_, err := b.Lbsync.End(syscall.SIGTERM)
	must(t, err, b.Write(testsite.MonitoringFile, "lbsync: 127.0.0.1:"+b.Port), b.Lbsync.Start())
	s.run(t, "applied "+blocked.Key)
	awaitListed(t, s, "balancer", 0)
}

// A machine from an older release gets a port only for what is new on it.
func TestOnlyNewRolesOpenPorts(t *testing.T) {
	runsLight(t)
	lbtest.Program(t, "haproxy")
	m := newRootDir(t, "n1")
	m.run("init")
	joinAsHost := m.invite("--role host --service web").Command + " --no-start"
	m.run(joinAsHost)
	must(t, os.Remove(m.path(testsite.MonitoringFile)))
	m.run(joinAsHost)
	m.write("haproxy.cfg", "defaults\n mode http\nfrontend f\n bind :80\n default_backend web\nbackend web\n server a 127.0.0.9:81\n")
	for _, command := range []string{
		m.invite("--role balancer").Command, "lbsync init --yes --config " + m.path("lbsync.yaml") + " " + m.path("haproxy.cfg"),
	} {
		m.run(command)
		if got := m.read(testsite.MonitoringFile); !strings.HasSuffix(got, "agent: \"\"\nlbsync: \":4004\"\n") {
			t.Errorf("after %s:\n%s", command, got)
		}
		must(t, os.Remove(m.path(testsite.MonitoringFile)))
	}
}

// The same edit reaches all load balancers together.
func TestProbePassesWhenAFileIsAdded(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	s.run(t, "set /services/web/a "+lbtest.NewBackend(t, "a", "127.0.0.2").Addr)
	b := s.addBalancer(t, withHAProxy)
	probe := "http://" + awaitListed(t, s, "balancer", 1)[0] + "/readyz"
	passes := func() bool {
		status, _ := askPort(t.Context(), nil, http.MethodGet, probe)
		return status == http.StatusOK
	}
	lbtest.Eventually(t, 30*time.Second, "the probe passes", passes)
	refused := "nginx: [{config: " + b.Path("added.cfg") + `, services: [web], check: ["false", "{file}"], reload: ["true"]}]`
	must(t, b.Configure(refused), b.Lbsync.Signal(syscall.SIGHUP))
	lbtest.Eventually(t, 30*time.Second, "the reload", func() bool {
		_, body := askPort(t.Context(), nil, http.MethodGet, "http://"+b.Status+"/status")
		return strings.Contains(body, "added.cfg")
	})
	if !lbtest.Only(t.Context(), b.Port, "a") {
		t.Error("visitors fail")
	}
	if !passes() {
		t.Error("the probe fails")
	}
}
