package hoststate_test

import (
	"net/netip"
	"testing"
	"time"

	. "rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
)

func TestOutliers(t *testing.T) {
	t.Parallel()
	host := func(symptom traffic.Symptom, failed, sent int64) traffic.Host {
		return traffic.Host{Requests: sent, Failed: failed, Failing: true, Outlier: symptom}
	}
	failing := host(traffic.Errors, 3, 4)
	const by = "weight lowered by lb1 h.cfg"
	for name, tt := range map[string]struct {
		at1, at2 traffic.Host
		note     string
	}{
		"a full weight":   {at1: host("", 9, 9)},
		"at one":          {failing, host("", 0, 90), by + ": 3 of 4 requests failed in the last minute"},
		"at both":         {failing, failing, by + ", lb2 h.cfg: 6 of 8 requests failed in the last minute"},
		"no requests":     {at1: host(traffic.Errors, 0, 0), note: by + ": requests failed when last tried"},
		"a newer symptom": {at1: host("new", 0, 0), note: by + ": requests failed when last tried"},
		"late":            {at1: host(traffic.Delays, 0, 2), note: by + ": answers come late or never"},
		"a timeout": {
			at1: host(traffic.Delays, 1, 0), note: by + ": answers come late or never, and 1 of 1 request failed in the last minute",
		},
	} {
		s := Service{Prefix: "/web", Entries: map[string]Entry{"fe1": {Value: addr.String()}}}
		now := time.Now()
		for i, counted := range []traffic.Host{tt.at1, tt.at2} {
			r := reports.Report{Version: 1, Complete: true, Name: []string{"lb1", "lb2"}[i], Config: "h.cfg"}
			b := balancerOf(t, r, "fe1 10.0.1.1:80 up 0 10.0.1.1:80")
			b.Traffic = traffic.Service{Verdict: traffic.Answering, Hosts: map[netip.AddrPort]traffic.Host{addr: counted}}
			s.Balancers = append(s.Balancers, *b)
			if healthy := s.HealthyWithout(b, nil, now); (healthy == nil) != (counted.Outlier != "") {
				t.Errorf("%s: %s has the healthy hosts %v", name, b.Name, healthy)
			}
		}
		if h := s.Summarize(now)[0]; h.Note != tt.note || h.IsOutlier != (tt.note != "") || h.Word() != WordUp {
			t.Errorf("%s: %+v", name, h)
		}
		if s.IsReleased("fe1", now) {
			t.Errorf("%s: it is safe to stop", name)
		}
	}
}
