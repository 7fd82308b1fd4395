package node_test

import (
	"bytes"
	"net/http"
	"strings"
	"testing"
	"time"

	"rollcall/internal/security/tlsfiles"
	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

// newMutual returns the configuration of a node whose clients need a certificate of an authority.
func newMutual(t *testing.T, d tlstest.Dir, ca, clients *tlstest.CA) tlsfiles.Config {
	t.Helper()
	cfg := nodetest.TLS(t, d, ca.Issue(t, tlstest.Cert{}))
	cfg.ClientCA = d.Write(t, "clients.pem", clients.PEM)
	return cfg
}

// Only clients with a certificate reach keys, and the others are told why not.
func TestClientCertificates(t *testing.T) {
	t.Parallel()
	ca, clients := tlstest.NewCA(t, "a"), tlstest.NewCA(t, "clients")
	n, _ := nodetest.Run(t, node.Config{Name: "dot", MaxBody: 1 << 20, TLS: newMutual(t, tlstest.NewDir(t), ca, clients)})
	for name, tt := range map[string]struct {
		own    []tlstest.Pair
		status int
		want   string
	}{
		"good":            {[]tlstest.Pair{clients.Issue(t, tlstest.Cert{Client: true})}, http.StatusOK, `"action":"get"`},
		"none":            {nil, http.StatusUnauthorized, `"cause":"a client certificate is required`},
		"other authority": {[]tlstest.Pair{ca.Issue(t, tlstest.Cert{Client: true})}, http.StatusUnauthorized, "signed by unknown authority"},
		"expired":         {[]tlstest.Pair{clients.Issue(t, tlstest.Cert{Client: true, End: time.Now().Add(-time.Minute)})}, http.StatusUnauthorized, "certificate has expired"},
		"a server's":      {[]tlstest.Pair{clients.Issue(t, tlstest.Cert{})}, http.StatusUnauthorized, "incompatible key usage"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := tlstest.NewClient(t, ca, tt.own...)
			c.Want(t, n.URL()+"/v2/keys/", tt.status, tt.want)
			c.Want(t, n.URL()+"/v2/keys/", tt.status, tt.want)
			for _, path := range []string{"/livez", "/livez/store", "/readyz", "/readyz/store", "/health", "/metrics"} {
				c.Want(t, n.URL()+path, http.StatusOK, "")
			}
			if tt.status == http.StatusOK {
				return
			}
			for _, path := range []string{"/", "/version", "/v1/backup", "/v2/members", "/v2/stats/self", "/metrics/x/y", "/livez/../v2/keys/a/b", "//livez"} {
				status, body, err := c.Ask(t, http.MethodGet, n.URL()+path, "")
				if err != nil || status != http.StatusUnauthorized || !strings.HasPrefix(body, `{"cause":`) {
					t.Errorf("%s: %d %q, %v", path, status, body, err)
				}
			}
			if status, _, err := c.Ask(t, http.MethodPut, n.URL()+"/v2/keys/a", "value=1"); err != nil || status != http.StatusUnauthorized {
				t.Errorf("PUT: %d, %v", status, err)
			}
		})
	}
}

// What looks like a probe's path and leads elsewhere is answered by a redirect at most.
func TestOpenPathsLeadNowhere(t *testing.T) {
	t.Parallel()
	ca := tlstest.NewCA(t, "a")
	n, _ := nodetest.Run(t, node.Config{Name: "dot", TLS: newMutual(t, tlstest.NewDir(t), ca, ca)})
	c := tlstest.NewClient(t, ca)
	for _, path := range []string{"/livez/..", "/readyz/%2e%2e", "/livez/..%2fv2%2fkeys"} {
		status, body, err := c.Ask(t, http.MethodGet, n.URL()+path, "")
		if err != nil || status != http.StatusMovedPermanently && status != http.StatusUnauthorized || strings.Contains(body, "action") {
			t.Errorf("%s: %d %q, %v", path, status, body, err)
		}
	}
}

// The authorities change, and connections of before are held to the new ones.
func TestClientAuthorityChanges(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	ca, first, second := tlstest.NewCA(t, "a"), tlstest.NewCA(t, "first"), tlstest.NewCA(t, "second")
	d := tlstest.NewDir(t)
	n, _ := nodetest.Run(t, node.Config{Name: "dot", TLS: newMutual(t, d, ca, first)})
	old, next := tlstest.NewClient(t, ca, first.Issue(t, tlstest.Cert{Client: true})), tlstest.NewClient(t, ca, second.Issue(t, tlstest.Cert{Client: true}))
	both := func(oldStatus, nextStatus int) {
		t.Helper()
		for range 2 {
			old.Want(t, n.URL()+"/v2/keys/", oldStatus, "")
			next.Want(t, n.URL()+"/v2/keys/", nextStatus, "")
		}
	}
	change := func(who *tlstest.Client, status int, pems ...[]byte) {
		t.Helper()
		d.Write(t, "clients.pem", bytes.Join(pems, nil))
		lbtest.Eventually(t, 10*time.Second, "the file is taken over", func() bool {
			got, _, err := who.Ask(t, http.MethodGet, n.URL()+"/v2/keys/", "")
			return err == nil && got == status
		})
	}
	both(http.StatusOK, http.StatusUnauthorized)
	change(next, http.StatusOK, first.PEM, second.PEM)
	both(http.StatusOK, http.StatusOK)
	change(old, http.StatusUnauthorized, second.PEM)
	both(http.StatusUnauthorized, http.StatusOK)
}
