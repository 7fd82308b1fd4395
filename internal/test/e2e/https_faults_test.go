//go:build linux

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testca"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// startFaultyCA serves a CA in place of Pebble. It validates at the first load balancer.
func startFaultyCA(t *testing.T, ca *testca.CA) *pebbleCA {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, "api.pem")
	trusted := append(writeServerPair(t, path, "127.0.0.1"), ca.Root.CertPEM()...)
	pair, err := tls.LoadX509KeyPair(path, path)
	bundle := filepath.Join(dir, "trusted.pem")
	must(t, err, os.WriteFile(bundle, trusted, 0o644))

	p := &pebbleCA{roots: x509.NewCertPool(), httpPort: lbtest.FreePort(t)}
	p.roots.AppendCertsFromPEM(trusted)
	p.env = []string{"SSL_CERT_FILE=" + bundle, "HTTPS_PROXY=", "https_proxy="}
	ca.Fetch = func(url string) (string, error) {
		request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		request.URL.Host = p.balancerBind(1)
		response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		return string(body), err
	}
	server := httptest.NewUnstartedServer(ca)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.StartTLS()
	t.Cleanup(server.Close)
	p.url = server.URL + "/directory"
	return p
}

// After each kind of fault the operator reads the CA's words, and the same command succeeds as soon as the fault has ended.
func TestHTTPSCommandsSucceedAfterFaultsOfTheCA(t *testing.T) {
	runsLong(t)
	ca := testca.New()
	s := startSecuredSite(t, startFaultyCA(t, ca), testsite.Options{Nodes: 3})
	s.addBalancer(t)
	s.run(t, "applied /services/web/one --healthy")
	s.run(t, "https enable ops@example.com --wait 1m --ca "+s.ca.url)
	wantOutput := func(command string, succeeds bool, words string) {
		t.Helper()
		output, err := s.Command(t.Context(), strings.Fields(command)...).CombinedOutput()
		if err == nil != succeeds || !strings.Contains(string(output), words) {
			t.Fatalf("%s: got %v, want %q in:\n%s", command, err, words, output)
		}
	}

	const set = "route set shop.example.com web --https on --wait 1m"
	wrongDNS := testca.Problem("connection", http.StatusBadRequest, "192.0.2.9: Timeout during connect")
	for _, staysPending := range []bool{true, false, false, false, false} {
		ca.Set(testca.Faults{Validation: wrongDNS, StaysPending: staysPending})
		wantOutput(set, false, wrongDNS.Detail)
	}
	ca.Set(testca.Faults{})
	s.run(t, set)
	s.wantServed(t, "http://shop.example.com")
	wantOutput("https ls", true, strings.TrimSuffix(s.ca.url, "directory")+"account/")

	ca.Set(testca.Faults{SigningFails: true})
	for range 2 {
		wantOutput("https renew shop.example.com --wait 4s", false, testca.SigningError)
	}
	busy := testca.Problem("rateLimited", http.StatusServiceUnavailable, "Service busy")
	ca.Set(testca.Faults{At: testca.NewOrder, Handler: testca.Refuse(busy, 2*time.Second)})
	time.AfterFunc(3*time.Second, func() { ca.Set(testca.Faults{}) })
	s.run(t, "https renew shop.example.com --wait 30s")
	s.wantServed(t, "http://shop.example.com")
	if got := ca.Counts(); got.Issued != 2 || got.Limited != 0 {
		t.Errorf("the CA has issued %d certificates, and limited %d orders", got.Issued, got.Limited)
	}
}
