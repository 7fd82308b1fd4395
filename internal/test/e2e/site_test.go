package e2e

import (
	"cmp"
	"flag"
	"testing"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

var siteProgram = flag.String("site.program", "", "absolute `path` of the build that test sites run; default: that of this tree")

// startSite starts a site that ends with the test. A failed test shows its logs.
func startSite(t *testing.T, o testsite.Options) *testsite.Site {
	t.Helper()
	lbtest.Program(t, "haproxy")
	o.Program = cmp.Or(o.Program, *siteProgram)
	s, err := testsite.Start(t.Context(), o)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.Logs())
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// startBalancerOf joins an HAProxy to a site, and starts it.
func startBalancerOf(t *testing.T, s *testsite.Site) *testsite.Balancer {
	t.Helper()
	b, err := s.JoinBalancer(t.Context(), testsite.BalancerOptions{Name: "lb"})
	must(t, err)
	must(t, b.Start(t.Context()))
	return b
}

// onNode returns the first line of a script that runs as on a site's first node.
func onNode(s *testsite.Site) string {
	return "export ROLLCALL_CLIENT_CONFIG=" + s.Nodes[0].Path("etc/rollcall/client.yaml") + "\n"
}

// must ends the test at the first of some errors.
func must(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}
