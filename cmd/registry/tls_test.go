package main

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
)

// A request in plain HTTP to a port with TLS gets the answer of net/http.
func TestPlainHTTPToTLS(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "dot", TLS: nodetest.TLS(t, tlstest.NewDir(t), tlstest.NewCA(t, "a").Issue(t, tlstest.Cert{}))})
	plain := "http://" + strings.TrimPrefix(n.URL(), "https://")
	resp := nodetest.Request(t, http.MethodGet, plain+"/v2/keys/", "")
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusBadRequest || string(body) != "Client sent an HTTP request to an HTTPS server.\n" {
		t.Errorf("%s %q, %v", resp.Status, body, err)
	}
	got := runCommand(t.Context(), testEnv([]string{"get", "/a", "--endpoints", plain}))
	if got.code != exitUnavailable || !strings.Contains(got.stderr, "the node requires TLS, use https://") {
		t.Errorf("exit %d: %s", got.code, got.stderr)
	}
}

// Clients refuse certificates that are not good, and say why.
func TestTLSClientsRefuse(t *testing.T) {
	t.Parallel()
	ca := tlstest.NewCA(t, "a")
	for name, tt := range map[string]struct {
		pair tlstest.Pair
		want string
	}{
		"expired":         {ca.Issue(t, tlstest.Cert{End: time.Now().Add(-time.Minute)}), "certificate has expired or is not yet valid"},
		"other authority": {tlstest.NewCA(t, "b").Issue(t, tlstest.Cert{}), "certificate signed by unknown authority"},
		"other name":      {ca.Issue(t, tlstest.Cert{Name: "other.example"}), "cannot validate certificate for 127.0.0.1"},
		"client's":        {ca.Issue(t, tlstest.Cert{Client: true}), "incompatible key usage"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := tlstest.NewDir(t)
			n, _ := nodetest.Run(t, node.Config{Name: "dot", TLS: nodetest.TLS(t, d, tt.pair)})
			args := []string{"mk", "/a", "1", "--endpoints", n.URL(), "--cacert", d.Write(t, "ca.pem", ca.PEM)}
			got := runCommand(t.Context(), testEnv(args)) // Not "may have been done or not": nothing was sent.
			if got.code != exitUnavailable || !strings.Contains(got.stderr, "no registry node answers") || !strings.Contains(got.stderr, tt.want) {
				t.Errorf("exit %d: %s; want %q", got.code, got.stderr, tt.want)
			}
		})
	}
}

func TestServeRefusesBadTLS(t *testing.T) {
	t.Parallel()
	ca, d := tlstest.NewCA(t, "a"), tlstest.NewDir(t)
	cert, key := d.WritePair(t, "node", ca.Issue(t, tlstest.Cert{}))
	_, otherKey := d.WritePair(t, "other", ca.Issue(t, tlstest.Cert{}))
	empty := d.Write(t, "empty", nil)
	for _, tt := range []struct{ cert, key, ca, want string }{
		{cert, otherKey, "", "--tls-cert " + cert + ", --tls-key " + otherKey + ": tls: private key does not match public key"},
		{cert, "", "", "--tls-cert and --tls-key must be set together"},
		{"", key, "", "--tls-cert and --tls-key must be set together"},
		{"", "", cert, "--tls-client-ca: needs --tls-cert and --tls-key"},
		{cert + "x", key, "", "--tls-cert: open " + cert + "x: no such file"},
		{cert, key + "x", "", "--tls-key: open " + key + "x: no such file"},
		{cert, key, cert + "x", "--tls-client-ca: open " + cert + "x: no such file"},
		{empty, key, "", "failed to find any PEM data in certificate input"},
		{cert, key, empty, "--tls-client-ca " + empty + ": no PEM certificate found"},
	} {
		got := runCommand(t.Context(), testEnv([]string{"serve", nodetest.AnyPort, "--tls-cert", tt.cert, "--tls-key", tt.key, "--tls-client-ca", tt.ca}))
		if got.code != exitFailure || !strings.Contains(got.stderr, tt.want) {
			t.Errorf("exit %d, %q; want %q", got.code, got.stderr, tt.want)
		}
	}
}
