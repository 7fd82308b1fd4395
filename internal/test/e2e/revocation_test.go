//go:build linux

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/feed"
	"rollcall/registry/client"
)

// A credentialHolder sends requests with a machine's certificate or with an API token.
type credentialHolder struct {
	t     *testing.T
	files client.TLSFiles
	token invitation
}

func holderOf(t *testing.T, m *testsite.Machine, role string) credentialHolder {
	t.Helper()
	dir := m.Path("var/lib/rollcall/" + role)
	return credentialHolder{t: t, files: client.TLSFiles{CACert: m.Path("etc/rollcall/ca.pem"), Cert: dir + "/cert.pem", Key: dir + "/key.pem"}}
}

func newReaderToken(t *testing.T, s *site) credentialHolder {
	t.Helper()
	h := credentialHolder{t: t, files: client.TLSFiles{CACert: s.Nodes[0].Path("etc/rollcall/ca.pem")}}
	must(t, json.Unmarshal([]byte(s.run(t, "token create --json --role reader")), &h.token))
	return h
}

// get returns when the headers have arrived.
func (h credentialHolder) get(url string) (status int, body io.Reader) {
	h.t.Helper()
	conf, err1 := h.files.Config()
	r, err2 := http.NewRequestWithContext(h.t.Context(), http.MethodGet, url, http.NoBody)
	must(h.t, err1, err2)
	if h.token.Token != "" {
		r.SetBasicAuth("any", h.token.Token)
	}
	resp, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}, Timeout: 20 * time.Second}).Do(r)
	must(h.t, err)
	h.t.Cleanup(func() { resp.Body.Close() })
	return resp.StatusCode, resp.Body
}

// administer runs a command as the administrator.
// joinWebHost joins a host with a web server. It does not start the agent.
func joinWebHost(t *testing.T, s *site, name string) *testsite.Host {
	t.Helper()
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	h, err := s.JoinHost(t.Context(), testsite.HostOptions{Name: name, Address: server.Listener.Addr().String()})
	must(t, err)
	return h
}

func TestRevocationEndsOpenResponses(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	host, reader := holderOf(t, joinWebHost(t, s, "fe1").Machine, "host"), newReaderToken(t, s)
	const key = "/services/web/listed"
	s.run(t, "set "+key+" 127.0.0.1:1")
	open := map[string]io.Reader{}
	for _, path := range []string{
		"/v2/keys" + key + "?wait=true", "/v2/keys/?wait=true&recursive=true&stream=true", "/v2/keys/idle?wait=true", "/ui/events", "/ui/host/events?key=" + key,
	} {
		_, open["host "+path] = host.get(s.Nodes[0].URL + path)
		_, open["reader "+path] = reader.get(s.Nodes[0].URL + path)
	}
	s.run(t, "machines revoke fe1")
	s.run(t, "token revoke "+reader.token.ID)
	s.run(t, "set "+key+" 127.0.0.99:1")
	for name, body := range open {
		if got, err := io.ReadAll(body); !errors.Is(err, io.ErrUnexpectedEOF) || strings.Contains(string(got), "127.0.0.99") {
			t.Errorf("%s: %v after %.200s", name, err, got)
		}
	}
}

// The port refuses a revoked machine and serves the others, also when lbsync restarts while no node runs.
func TestLbsyncRefusesRevokedMachine(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	revoked, other := holderOf(t, joinWebHost(t, s, "fe1").Machine, "host"), holderOf(t, joinWebHost(t, s, "fe2").Machine, "host")
	b := s.joinBalancer(t, testsite.BalancerOptions{Name: "lb1"})
	own := holderOf(t, s.Nodes[0].Machine, "node").files
	must(t, b.Configure(fmt.Sprintf("listen_tls: {cert: %q, key: %q, client_ca: %q}", own.Cert, own.Key, own.CACert)))
	must(t, b.Lbsync.Start(), b.Lbsync.AwaitListening(t.Context(), b.Status))
	statusOf := func(h credentialHolder, path string) int {
		status, _ := h.get("https://" + b.Status + path)
		return status
	}
	if got := statusOf(revoked, "/status"); got != http.StatusOK {
		t.Fatalf("before the revocation: %d", got)
	}
	s.run(t, "machines revoke fe1")
	t.Log(pollSlowly(t, 10*time.Second, "fe1 is refused", func() bool { return statusOf(revoked, "/status") == http.StatusUnauthorized }))
	endService(t, b.Lbsync, syscall.SIGTERM)
	s.Nodes[0].Kill()
	must(t, b.Lbsync.Start(), b.Lbsync.AwaitListening(t.Context(), b.Status))
	if fe1, fe2 := statusOf(revoked, feed.PathTraefik), statusOf(other, "/status"); fe1 != http.StatusUnauthorized || fe2 != http.StatusOK {
		t.Errorf("without a node, fe1 gets %d and fe2 gets %d", fe1, fe2)
	}
}
