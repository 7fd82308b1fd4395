package explain

import (
	"strings"
	"testing"

	"rollcall/internal/model/route"
	"rollcall/lbsync"
)

func TestRoutesAreExplained(t *testing.T) {
	status := someStatus()
	status.Targets[0].Routes = &lbsync.RouteStatus{Count: 5, Error: "disk\x1b full", MoreProblems: 2, Problems: []route.State{
		{Name: "a.test", Target: route.To("web"), Reason: route.UnknownService, Detail: "new"},
	}}
	var all, host strings.Builder
	if err := PrintStatus(&all, status); err != nil {
		t.Fatal(err)
	}
	if err := PrintHosts(&host, status.Time, Host(status, "fe1")); err != nil {
		t.Fatal(err)
	}
	const state = `; 5 routes, 3 route problems; failed to apply routes: disk\x1b full`
	if got := all.String(); !strings.Contains(got, state) || !strings.Contains(got, "web     the load balancer has no HTTP service new\nand 2 more\n") {
		t.Error(got)
	}
	if !strings.Contains(host.String(), state) {
		t.Error(host.String())
	}
}

func TestPreviewOfRouteMap(t *testing.T) {
	p := previewPrinter{}
	p.print(lbsync.Preview{Config: "routes.map", Kind: "haproxy", After: []byte("a.test/ web\n"), Plan: lbsync.Plan{Running: true}, IsRouteMap: true})
	if got := p.String(); !strings.HasSuffix(got, "would be set to those of this file, without a reload\n") {
		t.Error(got)
	}
}
