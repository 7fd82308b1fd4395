//go:build linux

package e2e

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/test/testsite"
)

// trust adds a root for the visitors, and for the machines that start later.
func (p *pebbleCA) trust(t *testing.T, root httpstest.Pair) {
	t.Helper()
	p.roots.AddCert(root.Cert)
	path := strings.TrimPrefix(p.env[0], "SSL_CERT_FILE=")
	bundle, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, slices.Concat(bundle, root.CertPEM()), 0o644))
}

// No visit fails after a self-signed upload, nor when the certificates in the middle of the next upload's chain expire.
func TestHTTPSChainsNeverBreakASite(t *testing.T) {
	runsLight(t)
	root := httpstest.NewCA("root")
	pebble := startPebbleCA(t, "127.0.0.1", time.Hour)
	pebble.trust(t, root)
	s := startSecuredSite(t, pebble, testsite.Options{})
	b := s.addBalancer(t)
	s.run(t, "route set shop.example.com web --wait 1m")

	s.upload(t, issueForMonth(root, "shop.example.com").SelfSigned(), "--wait 1m")
	resp, err := b.get(t.Context(), "http://shop.example.com", nil)
	must(t, err)
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK || resp.TLS != nil {
		t.Errorf("after a self-signed upload, plain HTTP gets %s from %s", resp.Status, resp.Request.URL)
	}

	end := time.Now().Add(40 * time.Second).Truncate(time.Second)
	crossSigned := httpstest.NewCA("old root").Certify(root, end.Add(-20*time.Second))
	upper := crossSigned.Certify(httpstest.NewCA("upper"), end)
	issuer := upper.Certify(httpstest.NewCA("issuer"), end.AddDate(1, 0, 0))
	pair := issueForMonth(issuer, "shop.example.com")
	s.upload(t, pair, "--wait 1m")
	stop := b.keepVisiting(t, "shop.example.com")
	if listing := s.run(t, "https ls --json"); !strings.Contains(listing, end.UTC().Format(time.RFC3339)) {
		t.Errorf("the chain ends at %v, but the list is %s", end, listing)
	}
	s.run(t, "https enable ops@example.com --ca "+pebble.url)
	pollSlowly(t, time.Minute, "the upload has expired", func() bool { return time.Now().After(end) })
	s.wantServed(t, "http://shop.example.com")
	stop()
	if issued := pebble.issued(t); issued != 1 {
		t.Errorf("%d certificates were issued, want 1", issued)
	}
}
