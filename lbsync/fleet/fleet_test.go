package fleet

import (
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
	"rollcall/lbsync/lbtest"
)

// Balancers that differ are named, with what they do otherwise than the registry asks, and why. What has just changed does not count.
func TestDifferences(t *testing.T) {
	t.Parallel()
	now := time.Now()
	s := Service{
		Entries: map[string]Entry{
			"fe1": {Value: "10.0.1.1:80"}, "fe2": {Value: "10.0.1.2:80"}, "fe3": {Value: "10.0.1.3:80"}, "fe4": {Value: "10.0.1.4:80"}, "fe5": {Value: "10.0.1.5:80"},
			"new": {Value: "10.0.1.9:80", Since: now.Add(-time.Second)},
		},
		Drained: map[string]string{"fe5": ""},
	}
	for _, b := range []struct {
		name   string
		report reports.Report
		hosts  []string
	}{
		{"lb1", reports.Report{InSync: true}, []string{"fe1 10.0.1.1:80 up 0 v", "fe2 10.0.1.2:80 up 0 v", "fe3 10.0.1.3:80 up 0 v", "fe4 10.0.1.4:80 up 0 v", "new 10.0.1.9:80 up 0 v"}},
		{"lb2", reports.Report{Complete: true}, nil},
		{"lb3", reports.Report{InSync: true}, []string{"fe1 10.0.1.1:80 up 0 v", "fe2 10.0.1.2:80 up 0 v", "fe3 10.0.1.3:80 up 0 v", "fe4 10.0.1.4:80 leaving 0 v", "fe5 10.0.1.5:80 up 0 v"}},
		{"standby", reports.Report{Stopped: true}, []string{"fe1 10.0.1.1:80 file 0 -", "fe5 10.0.1.5:80 drain 0 v"}},
		{"lb4", reports.Report{IncompleteReason: "its socket does not answer"}, []string{"fe1 10.0.1.1:80 up 0 v", "fe2 10.0.1.2:80 up 0 v", "fe3 10.0.1.3:80 up 0 v", "gone 10.0.1.7:80 up 0 v"}},
	} {
		b.report.Name, b.report.Config = b.name, "/etc/haproxy.cfg"
		for _, h := range b.hosts {
			b.report.Hosts = append(b.report.Hosts, lbtest.HostReport(t, h))
		}
		s.Reports = append(s.Reports, NewReport(b.report))
	}
	want := []Problem{
		{Text: "Load balancer standby haproxy.cfg: HAProxy or nginx is not running"},
		{Text: "Requests to /web fail on lb2 haproxy.cfg: no host is in service", IsOutage: true},
		{Text: `lb2 haproxy.cfg does not serve /web/fe1, /web/fe2 and 2 more: it is not running its latest configuration; run "registry lbsync status" there for details`, Host: "fe1"},
		{Text: `lb3 haproxy.cfg does not serve /web/fe4: run "registry lbsync explain" there for details`, Host: "fe4"},
		{Text: `lb3 haproxy.cfg still serves /web/fe5: run "registry lbsync explain" there for details`, Host: "fe5"},
		{Text: "lb4 haproxy.cfg does not serve /web/fe4: its socket does not answer", Host: "fe4"},
		{Text: "lb4 haproxy.cfg still serves /web/gone: its socket does not answer", Host: "gone"},
	}
	if diff := cmp.Diff(want, s.Problems("/web", s.Hosts(now), now)); diff != "" {
		t.Error(diff)
	}
	if got := s.Differences("/web", s.Hosts(now), now); len(got) != 5 || got[0] != want[2].Text {
		t.Errorf("differences: %q", got)
	}
	if got := s.Hosts(now)[0].Balancers; got != "lb1 haproxy.cfg, lb3 haproxy.cfg, standby haproxy.cfg (not running), lb4 haproxy.cfg" {
		t.Errorf("fe1 is served by %s", got)
	}
	s.Reports = s.Reports[:1]
	if got := s.Problems("/web", s.Hosts(now), now); got != nil {
		t.Errorf("one balancer alone has problems: %+v", got)
	}
}

// Visitors get answers if some host works at the load balancer that they come to.
func TestOutages(t *testing.T) {
	t.Parallel()
	fe1, fe2 := netip.MustParseAddrPort("10.0.1.1:80"), netip.MustParseAddrPort("10.0.1.2:80")
	served := []string{"fe1 10.0.1.1:80 up 0 v", "fe2 10.0.1.2:80 up 0 v"}
	type balancer struct {
		hosts  []string
		report reports.Report
	}
	all := balancer{served, reports.Report{}}
	sick := balancer{served, reports.Report{Checked: true, Failing: []netip.AddrPort{fe1, fe2}}}
	none := balancer{nil, reports.Report{Complete: true}}
	stopped := balancer{[]string{"fe1 10.0.1.1:80 file 0 -"}, reports.Report{Stopped: true}}
	for name, tt := range map[string]struct {
		balancers []balancer
		want      []string
	}{
		"all work":             {[]balancer{all, all}, nil},
		"one host is sick":     {[]balancer{{served, reports.Report{Checked: true, Failing: []netip.AddrPort{fe1}}}}, nil},
		"all hosts are sick":   {[]balancer{sick, sick}, []string{"Requests to /web fail: all 2 hosts fail the load balancer's health check"}},
		"sick at one balancer": {[]balancer{sick, all}, []string{"Requests to /web fail on lb0 haproxy.cfg: all 2 hosts fail the load balancer's health check"}},
		"all are drained":      {[]balancer{none}, []string{"Requests to /web fail: no host is in service"}},
		"nobody knows":         {[]balancer{{nil, reports.Report{IncompleteReason: "no socket"}}}, nil},
		"one does not run":     {[]balancer{all, stopped}, []string{"Load balancer lb1 haproxy.cfg: HAProxy or nginx is not running"}},
		"none runs":            {[]balancer{stopped}, []string{"Load balancer lb0 haproxy.cfg: HAProxy or nginx is not running", "Requests to /web fail: no load balancer is running"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := Service{Entries: map[string]Entry{"fe1": {Value: "10.0.1.1:80"}, "fe2": {Value: "10.0.1.2:80"}}}
			for i, b := range tt.balancers {
				b.report.Name, b.report.Config = "lb"+strconv.Itoa(i), "/etc/haproxy.cfg"
				for _, h := range b.hosts {
					b.report.Hosts = append(b.report.Hosts, lbtest.HostReport(t, h))
				}
				s.Reports = append(s.Reports, NewReport(b.report))
			}
			var got []string
			for _, p := range s.Problems("/web", nil, time.Now()) {
				got = append(got, p.Text)
				if p.IsOutage != strings.HasPrefix(p.Text, "Requests to ") {
					t.Errorf("%+v", p)
				}
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// A machine may be stopped on this word, so every doubt counts.
func TestIsFree(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		report reports.Report
		host   string
		want   bool
	}{
		"it is gone":                {reports.Report{Complete: true}, "fe2 10.0.1.2:80 up 0 v", true},
		"it drains without request": {reports.Report{Complete: true}, "fe1 10.0.1.1:80 drain 0 v", true},
		"it has a request":          {reports.Report{Complete: true}, "fe1 10.0.1.1:80 drain 1 v", false},
		"it gets requests":          {reports.Report{Complete: true}, "fe1 10.0.1.1:80 up 0 v", false},
		"a file may bring it back":  {reports.Report{Complete: true}, "fe1 10.0.1.1:80 file 0 -", false},
		"a host without a key":      {reports.Report{Complete: true}, "- 10.0.1.1:80 leaving 1 -", false},
		"not all hosts are seen":    {reports.Report{Complete: false, IncompleteReason: "no socket"}, "fe2 10.0.1.2:80 up 0 v", false},
	} {
		tt.report.Hosts = []reports.Host{lbtest.HostReport(t, tt.host)}
		s := Service{Reports: []Report{NewReport(tt.report)}}
		if got := s.IsFree(Host{Key: "fe1"}); got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
	if (Service{}).IsFree(Host{Key: "fe1"}) {
		t.Error("free although no load balancer reports")
	}
}

// A host that gets requests against its own word is held, and the note says why.
func TestFailOpen(t *testing.T) {
	t.Parallel()
	const value = `{"addr":"10.0.1.1:80","state":"down"}`
	report := reports.Report{Name: "lb1", Config: "/etc/haproxy.cfg", Hosts: []reports.Host{
		lbtest.HostReport(t, "fe1 10.0.1.1:80 up 0 "+value), lbtest.HostReport(t, "fe1 10.0.1.1:80 open 0 -"),
	}}
	s := Service{Entries: map[string]Entry{"fe1": {Value: value}}, Reports: []Report{NewReport(report)}}
	want := Host{
		Key: "fe1", Machine: "fe1", Addr: "10.0.1.1:80", State: StateHeld, Traffic: "active", Weight: 100, Balancers: "lb1 haproxy.cfg",
		Note: "its entry has state down, but too few other hosts are healthy",
	}
	if diff := cmp.Diff([]Host{want}, s.Hosts(time.Now())); diff != "" {
		t.Error(diff)
	}
	report.IgnoredChecks, report.Hosts = "2 of 3 fail HAProxy's checks", report.Hosts[:1]
	s = Service{Entries: map[string]Entry{"fe1": {Value: "10.0.1.1:80"}}, Reports: []Report{NewReport(report)}}
	if got := s.Hosts(time.Now())[0]; got.State != "up" || got.Note != report.IgnoredChecks {
		t.Errorf("a balancer ignores its checks: %+v", got)
	}
}

// One balancer's verdict names a host, unless something else already explains its failures.
func TestFailingHost(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(Service){
		"in service": func(Service) {},
		"drained":    func(s Service) { s.Drained["fe1"] = "" },
		"down":       func(s Service) { s.Entries["fe1"] = Entry{Value: `{"addr":"10.0.1.1:80","state":"down"}`} },
		"stopped":    func(s Service) { s.Reports[0].Stopped = true },
		"an outage":  func(s Service) { s.Reports[1].Traffic.Verdict = traffic.Failing },
	} {
		r := NewReport(reports.Report{InSync: true, Hosts: []reports.Host{lbtest.HostReport(t, "fe1 10.0.1.1:80 up 0 v")}})
		s, now := NewService(), time.Now()
		s.Entries["fe1"], s.Reports = Entry{Value: "10.0.1.1:80"}, []Report{r, r}
		s.Reports[0].Traffic = traffic.Service{Verdict: traffic.Answering, Hosts: map[netip.AddrPort]traffic.Host{netip.MustParseAddrPort("10.0.1.1:80"): {Failing: true}}}
		change(s)
		if got := s.Fault(s.Hosts(now)[0], now); (got == traffic.HostFault) != (name == "in service") {
			t.Errorf("%s: %q", name, got)
		}
	}
}
