//go:build linux

package e2e

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// withEachBalancer runs a test with HAProxy and with nginx, at the address with a number. Both have HTTPS enabled and their lines.
func withEachBalancer(t *testing.T, number int, test func(*testing.T, *securedSite, securedBalancer)) {
	t.Helper()
	for _, program := range []string{"haproxy", "nginx"} {
		t.Run(program, func(t *testing.T) {
			runsLight(t)
			testenv.Root(t)
			lbtest.Program(t, program)
			ca := startPebbleCA(t, "127.0.0.1", time.Hour)
			s := startSecuredSite(t, ca, testsite.Options{})
			joined := s.joinBalancer(t, testsite.BalancerOptions{Name: "lb", Nginx: program == "nginx", Bind: ca.balancerBind(number)})
			must(t, os.Chmod(filepath.Dir(joined.Path("")), 0o755), joined.Start(t.Context())) // nginx's workers pass through it.
			b := securedBalancer{joined, tlsVisitor{ca.balancerBind(number), ca.roots}}
			s.balancers = append(s.balancers, b)
			s.run(t, "applied /services/web/one")
			s.run(t, "https enable ops@example.com --ca "+ca.url)
			if program == "nginx" {
				s.pasteLines(t, b)
			}
			test(t, s, b)
		})
	}
}

// pasteLines adds what "registry https ls" prints for the only nginx, and returns when it prints no more. A wait fails while it does.
func (s *securedSite) pasteLines(t *testing.T, b securedBalancer) {
	t.Helper()
	var lines []string
	readLines := func() bool {
		var list struct{ Balancers []struct{ Lines []string } }
		out, err := s.Run(t.Context(), "https", "ls", "-o", "json")
		must(t, err, json.Unmarshal([]byte(out), &list))
		lines = nil
		for _, one := range list.Balancers {
			lines = append(lines, one.Lines...)
		}
		return len(lines) > 0
	}
	pollSlowly(t, time.Minute, "the lines are printed", readLines)
	text, err := os.ReadFile(b.Frontend)
	must(t, err, b.Write(b.Frontend, testsite.FollowNginxAdvice(string(text), lines)))
	b.Proxy.Reload()
	pollSlowly(t, time.Minute, "lbsync has read the lines", func() bool { return !readLines() })
}

// A certificate with 400 names has one file. Each name gets its latest upload, also after a start without the registry.
func TestHTTPSWithManyNames(t *testing.T) {
	withEachBalancer(t, 1, func(t *testing.T, s *securedSite, b securedBalancer) {
		t.Helper()
		var names []string
		for i := range 400 {
			names = append(names, fmt.Sprintf("n%03d.example.com", i))
		}
		ca := s.ownCA()
		all := ca.Issue(time.Now(), time.Now().AddDate(0, 1, 0), names...)
		later := ca.Issue(time.Now(), time.Now().AddDate(0, 2, 0), names[200:300]...)
		s.upload(t, all, "--wait 1m")
		s.upload(t, later, "--wait 1m")
		files, err := os.ReadDir(b.Path("etc/rollcall/https/certs"))
		if len(files) != 2 {
			t.Errorf("two certificates have %d files: %v", len(files), err)
		}
		visitSome := func() {
			for _, i := range []int{0, 199, 200, 299, 300, 399} {
				leaf, err := b.visit(t.Context(), "https://"+names[i])
				must(t, err)
				if leaf.Equal(later.Cert) != (200 <= i && i < 300) {
					t.Errorf("%s gets the certificate of %s", names[i], leaf.DNSNames[0])
				}
			}
		}
		visitSome()

		for _, n := range s.Nodes {
			n.Kill()
		}
		must(t, b.Kill(t.Context()), b.Start(t.Context()), b.Lbsync.AwaitListening(t.Context(), b.Status))
		pollSlowly(t, time.Minute, "lbsync has seen the overlapping names", func() bool { return b.hasMetric(t, names[299], later.Cert) })
		visitSome()
	})
}

// hasMetric reports whether lbsync has seen that a name gets a certificate with a leaf's expiry.
func (b securedBalancer) hasMetric(t *testing.T, name string, leaf *x509.Certificate) bool {
	t.Helper()
	series := fmt.Sprintf(`rollcall_https_certificate_expiry_timestamp_seconds{name=%q} %g`, name, float64(leaf.NotAfter.Unix()))
	return strings.Contains(b.metrics(t), series)
}
