package traffic_test

import (
	"path"
	"testing"

	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
)

// Access rules allow a balancer only keys of this shape, and programs take whatever parses there for a report.
func TestSummaryIsNoReport(t *testing.T) {
	t.Parallel()
	s := traffic.Summary{Name: "lb1", Config: "/pools.cfg", Services: map[string]traffic.Service{"web": {Verdict: traffic.Answering}}}
	twin := s
	twin.Member = "0123"
	if ok, _ := path.Match("/_lbsync/*/lb1.????????", s.Key("/_lbsync")); !ok || s.Key("/") == twin.Key("/") {
		t.Errorf("the keys are %s and %s", s.Key("/_lbsync"), twin.Key("/_lbsync"))
	}
	if _, err := reports.Parse(s.Text()); err == nil {
		t.Error("it passes for a report")
	}
}
