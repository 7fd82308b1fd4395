package e2e

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"rollcall/internal/testsite"
	"rollcall/lbsync/lbtest"
)

var siteProgram = flag.String("site.program", "", "absolute `path` of the build that test sites run; default: that of this tree")

// startSite starts a site that ends with the test. A failed test shows its logs.
func startSite(t *testing.T, o testsite.Options) *testsite.Site {
	t.Helper()
	lbtest.Program(t, "haproxy")
	o.Program = *siteProgram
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

// must ends the test at the first of some errors.
func must(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Both set-ups serve a host through both load balancers.
func TestSite(t *testing.T) {
	runsLight(t)
	lbtest.Program(t, "nginx")
	for _, byHand := range []bool{false, true} {
		t.Run(fmt.Sprint("by hand ", byHand), func(t *testing.T) {
			s := startSite(t, testsite.Options{ByHand: byHand, Nodes: 2})
			h, err := s.JoinHost(t.Context(), testsite.HostOptions{Name: "fe1", Address: lbtest.NewBackend(t, "fe1", "127.0.0.1").Addr, Check: "/"})
			must(t, err)
			must(t, h.Configure("rise: 1"), h.Agent.Start())
			for name, nginx := range map[string]bool{"lb1": false, "lb2": true} {
				b, err := s.JoinBalancer(t.Context(), testsite.BalancerOptions{Name: name, Nginx: nginx})
				must(t, err)
				must(t, b.Start(t.Context()))
				pollSlowly(t, time.Minute, "the host answers at "+name, func() bool { return lbtest.Only(t.Context(), b.Port, "fe1") })
			}
		})
	}
}
