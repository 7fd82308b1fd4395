package tlsfiles

import (
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/test/testenv"
)

// A connection's client is verified once, until the certificate has expired.
func TestClientVerdictEnds(t *testing.T) {
	t.Parallel()
	ca := tlstest.NewCA(t, "a")
	d := tlstest.NewDir(t)
	cfg := testConfig(t, d, ca.Issue(t, tlstest.Cert{}))
	cfg.ClientCA = d.Write(t, "clients.pem", ca.PEM)
	k, _ := newTestKeeper(t, cfg)
	end := time.Now().Add(time.Minute).Truncate(time.Second)
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	var admitted []bool
	server.Config.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		for _, now := range []time.Time{time.Now(), end.Add(-time.Second), end.Add(time.Second)} {
			admitted = append(admitted, k.admit(r, now) == nil)
		}
	})
	server.Listener = k.Listen(server.Config, server.Listener)
	server.Start()
	defer server.Close()
	c := tlstest.NewClient(t, ca, ca.Issue(t, tlstest.Cert{Client: true, End: end}))
	c.Want(t, strings.Replace(server.URL, "http", "https", 1), http.StatusOK, "")
	if !slices.Equal(admitted, []bool{true, true, false}) {
		t.Errorf("admitted now, shortly before and after the end: %v", admitted)
	}
}

// A connection that outlives a renewed certificate gets one more answer, and then needs the new one. Other certificates get none.
func TestConnectionOutlivesCertificate(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	ca, d := tlstest.NewCA(t, "a"), tlstest.NewDir(t)
	cfg := testConfig(t, d, ca.Issue(t, tlstest.Cert{}))
	cfg.ClientCA = d.Write(t, "clients.pem", ca.PEM)
	end := time.Now().Add(5 * time.Second).Truncate(time.Second)
	cfg.IsRenewed = func(cert *x509.Certificate) bool { return cert.NotAfter.Equal(end) }
	k, _ := newTestKeeper(t, cfg)
	server := httptest.NewUnstartedServer(k.Protect(http.NotFoundHandler(), func(w http.ResponseWriter, _ error) { w.WriteHeader(http.StatusUnauthorized) }))
	server.Listener = k.Listen(server.Config, server.Listener)
	server.Start()
	defer server.Close()
	url := strings.Replace(server.URL, "http", "https", 1)
	renewed := tlstest.NewClient(t, ca, ca.Issue(t, tlstest.Cert{Client: true, End: end}))
	other := tlstest.NewClient(t, ca, ca.Issue(t, tlstest.Cert{Client: true, End: end.Add(-time.Second)}))
	renewed.Want(t, url, http.StatusNotFound, "")
	other.Want(t, url, http.StatusNotFound, "")

	<-time.After(time.Until(end.Add(time.Millisecond)))
	renewed.Want(t, url, http.StatusNotFound, "")
	renewed.Want(t, url, http.StatusUnauthorized, "")
	other.Want(t, url, http.StatusUnauthorized, "")
}
