//go:build linux

package e2e

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/test/testsite"
)

func (b securedBalancer) metrics(t *testing.T) string {
	t.Helper()
	resp, err := tlsVisitor{bind: b.Status}.get(t.Context(), "http://"+b.Status+"/metrics", nil)
	must(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(t, err)
	return string(text)
}

// lbsync installs certificates before the first host, across its own reloads and with --once, and after "https: false" for as long
// as HAProxy uses them.
func TestHTTPSThroughLbsyncsLife(t *testing.T) {
	runsLight(t)
	pebble := startPebbleCA(t, "127.0.0.1", time.Hour)
	s := &securedSite{site: startSite(t, testsite.Options{}), ca: pebble}
	ca := s.ownCA()
	first := issueForMonth(ca, "shop.example.com")
	s.upload(t, first, "")
	joined := s.joinBalancer(t, testsite.BalancerOptions{Name: "lb", Bind: pebble.balancerBind(1)})
	plainFrontend, err := os.ReadFile(joined.Frontend)
	must(t, err)
	b := securedBalancer{joined, tlsVisitor{pebble.balancerBind(1), pebble.roots}}
	s.balancers = append(s.balancers, b)
	must(t, b.Start(t.Context()), b.Lbsync.AwaitListening(t.Context(), b.Status))
	expiry := float64(first.Cert.NotAfter.Unix())
	series := fmt.Sprintf(`rollcall_https_certificate_expiry_timestamp_seconds{name="shop.example.com"} %g`, expiry)
	pollSlowly(t, time.Minute, "it serves HTTPS without a host", func() bool { return strings.Contains(b.metrics(t), series) })

	s.list(t, startStreamingHost(t))
	s.run(t, "applied /services/web/one")
	s.upload(t, first, "--wait 1m")
	stop := b.keepVisiting(t, "shop.example.com")
	defer stop()
	b.Lbsync.Reload()
	s.upload(t, issueForMonth(ca, "shop.example.com"), "--wait 1m")

	b.Lbsync.Kill()
	s.upload(t, issueForMonth(ca, "once.example.com"), "")
	if out, err := b.Command(t.Context(), "lbsync", "--once", "--config", b.Path(testsite.LbsyncFile)).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s.wantServed(t, "https://once.example.com")

	must(t, b.Configure("{https: false}"), b.Lbsync.Start())
	renewed := issueForMonth(ca, "shop.example.com")
	s.upload(t, renewed, "--wait 1m")
	if leaf, err := b.visit(t.Context(), "http://shop.example.com"); err != nil || !leaf.Equal(renewed.Cert) {
		t.Errorf("visitors are redirected to a certificate that is no longer renewed: %v", err)
	}

	stop()
	must(t, b.Kill(t.Context()))
	s.upload(t, issueForMonth(ca, "off.example.com"), "")
	must(t, b.Write(b.Frontend, string(plainFrontend)), b.Start(t.Context()))
	pollSlowly(t, time.Minute, "it is exempt", func() bool {
		v, err := snapshot.Source{Client: s.Client, Reports: dirs.Reports}.ReadHTTPS(t.Context(), nil)
		return err == nil && len(v.Reports) == 1 && v.Reports[0].IsExempt
	})
	if frontend, _ := os.ReadFile(b.Frontend); string(frontend) != string(plainFrontend) {
		t.Error("it has added the lines again")
	}
	if _, err := os.Stat(b.Path("etc/rollcall/https/certs/off.example.com.pem")); err == nil {
		t.Error("it has installed a certificate")
	}
}

// A name gets its later upload, although the file of another name still has an earlier certificate for both.
func TestHTTPSWithOverlappingUploads(t *testing.T) {
	runsLight(t)
	s := startSecuredSite(t, startPebbleCA(t, "127.0.0.1", time.Hour), testsite.Options{})
	b := s.addBalancer(t)
	ca := s.ownCA()
	s.upload(t, ca.Issue(time.Now(), time.Now().AddDate(0, 1, 0), "a.example.com", "b.example.com"), "--wait 1m")
	later := issueForMonth(ca, "b.example.com")
	s.upload(t, later, "--wait 20s")
	leaf, err := b.visit(t.Context(), "https://b.example.com")
	must(t, err)
	if !leaf.Equal(later.Cert) {
		t.Errorf("the certificate is for %s", leaf.DNSNames)
	}
}
