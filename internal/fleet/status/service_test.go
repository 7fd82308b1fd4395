package status_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"rollcall/internal/fleet/status"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
	"rollcall/lbsync/lbtest"
)

// The service blue has a host, and web has none.
func TestSiteWithOnlyRoutes(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		routes, direct, byDefault, joinedTo string
		atWeb                               traffic.Verdict
		want                                status.Health
	}{
		"web never had a host":       {"a.test blue", "web", "web", "blue", traffic.Idle, status.OK},
		"scanners come":              {"a.test blue", "web", "web", "blue", traffic.Failing, status.Degraded},
		"web had a host":             {"a.test blue", "web", "web", "web", traffic.Idle, status.Degraded},
		"its visitors fail":          {"a.test blue", "web", "web", "web", traffic.Failing, status.Outage},
		"its first visitor fails":    {"a.test blue", "web", "web", "web", traffic.Unclear, status.Outage},
		"nothing counts them":        {"a.test blue", "web", "web", "web", "", status.Outage},
		"web is the reserve":         {"a.test web=0 blue=100", "web", "web", "web", traffic.Idle, status.Degraded},
		"the reserve behind nginx":   {"a.test web=0 blue=100", "web", "web", "web", "", status.Degraded},
		"the reserve has visitors":   {"a.test web=0 blue=100", "web", "web", "web", traffic.Failing, status.Outage},
		"blue takes its share":       {"a.test web=90 blue=10", "web", "web", "web", traffic.Idle, status.Degraded},
		"its pods are gone":          {"a.test blue", "web", "web", "", traffic.Failing, status.Outage},
		"they were behind nginx":     {"a.test blue", "web", "web", "", "", status.Outage},
		"nobody misses them":         {"a.test blue", "web", "web", "", traffic.Idle, status.Degraded},
		"nginx has only routes":      {"a.test blue", "web", "web", "blue", "", status.OK},
		"a route needs web":          {"a.test blue;b.test web", "web", "web", "blue", traffic.Idle, status.Outage},
		"the operator's rule does":   {"a.test blue", "web", "blue", "blue", traffic.Idle, status.Outage},
		"the last route is removed":  {"", "web", "web", "blue", traffic.Idle, status.Outage},
		"the same without a default": {"", "", "web", "blue", traffic.Idle, status.Outage},
		"an own backend serves":      {"", "own", "web", "blue", traffic.Idle, status.OK},
		"it does after a removal":    {"a.test@removed ", "own", "web", "blue", traffic.Idle, status.Degraded},
		"a rule leads to blue":       {"", "blue", "web", "blue", traffic.Idle, status.OK},
	} {
		lb := balancer("lb1", "web")
		lb.RoutesOnly = true
		lb.Direct = strings.Fields(tt.direct)
		lb.DeadEnd = tt.direct == ""
		web := service(t, "web", tt.atWeb, 0)
		web.Prefix = "/services/web"
		if tt.atWeb == traffic.Unclear {
			web.Balancers[0].Traffic.Failed = 1
		}
		var c status.Cluster
		c.DefaultService = tt.byDefault
		c.DefaultHadHosts = tt.joinedTo != "blue"
		c.Machines = append(c.Machines, machineOf(pki.Host, "h", "revoked"))
		c.Machines[0].Services = []string{tt.joinedTo}
		if s := judge(view(tt.routes, lb), c, service(t, "blue", traffic.Idle, 1), web); s.Health != tt.want {
			t.Errorf("%s: %s, %+v", name, s.Health, s.Problems)
		}
	}
}

func TestStalledDeploy(t *testing.T) {
	t.Parallel()
	past := time.Now().Add(-time.Minute)
	future := time.Now().Add(time.Hour)
	for name, tt := range map[string]struct {
		key     string
		mark    drain.Mark
		command string
	}{
		"a deploy has died":       {"/web/h0", drain.Mark{Reason: "deploy", Turn: past}, `"registry undrain /web/h0 --reason deploy"`},
		"it has named a machine":  {"/h0", drain.Mark{Reason: "deploy", Turn: past}, `"registry undrain h0 --reason deploy"`},
		"it has given no reason":  {"/web/h0", drain.Mark{Turn: past}, `"registry undrain /web/h0 --all"`},
		"a deploy runs":           {"/web/h0", drain.Mark{Turn: future}, ""},
		"an operator has drained": {"/web/h0", drain.Mark{At: past}, ""},
		"the drain ends in time":  {"/web/h0", drain.Mark{Turn: past, Until: future}, ""},
		"the host is retired":     {"/web/old", drain.Mark{Turn: past}, ""},
	} {
		web := service(t, "web", traffic.Answering, 2)
		web.Marks = hoststate.Marks{tt.key: tt.mark.Value()}
		web.Drained = []string{"old"}
		got := judge(view(""), status.Cluster{}, web).Problems
		if (len(got) > 0) != (tt.command != "") || !strings.Contains(fmt.Sprint(got), tt.command) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestMassLoss(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		healthy, lost int
		isCutOff      bool
		want          string
	}{{2, 8, false, "lost_hosts"}, {2, 3, false, "lost_hosts"}, {3, 3, false, "host"}, {1, 2, false, "host"}, {2, 8, true, "host"}} {
		s := service(t, "web", traffic.Answering, tt.healthy)
		s.Missing = map[string]hoststate.Missing{}
		for i := range tt.lost {
			s.Missing[fmt.Sprint("m", i)] = hoststate.Missing{Value: "10.0.2.1:80"}
		}
		if tt.isCutOff {
			s.Balancers = nil
		}
		if got := judge(view(""), status.Cluster{}, s).Problems; len(got) != 1 || got[0].Kind.String() != tt.want {
			t.Errorf("%+v: %+v", tt, got)
		}
	}
}

func TestOutliersAreOneProblem(t *testing.T) {
	t.Parallel()
	for outliers, want := range map[int]string{
		1: "/web/h0: weight lowered by lb1 h.cfg: 1 of 4 requests failed in the last minute",
		2: "/web/h1: weight lowered by lb1 h.cfg: 3 of 8 requests failed in the last minute",
	} {
		hosts := map[netip.AddrPort]traffic.Host{}
		for i := 1; i <= outliers; i++ {
			counts := traffic.Counts{Requests: 4, Failed: int64(i)}
			hosts[netip.MustParseAddrPort(fmt.Sprintf("10.0.1.%d:80", i))] = traffic.Host{Counts: counts, Failing: true, Outlier: traffic.Errors}
		}
		web := service(t, "web", traffic.Answering, 4)
		web.Balancers[0].Traffic.Hosts = hosts
		s := judge(view(""), status.Cluster{}, web)
		if s.Health != status.Degraded || len(s.Problems) != 1 {
			t.Fatalf("%s: %+v", s.Health, s.Problems)
		}
		if p := s.Problems[0]; !strings.HasSuffix(p.Text, want) || !strings.Contains(p.Action, "registry drain /web/h0") {
			t.Errorf("got %+v, want %q", p, want)
		}
	}
}

// The quicker hosts may be the broken ones.
func TestLateOutlierIsNoCaseForADrain(t *testing.T) {
	t.Parallel()
	web := service(t, "web", traffic.Answering, 2)
	late := traffic.Host{Failing: true, Outlier: traffic.Delays}
	web.Balancers[0].Traffic.Hosts = map[netip.AddrPort]traffic.Host{netip.MustParseAddrPort("10.0.1.1:80"): late}
	if got := judge(view(""), status.Cluster{}, web).Problems; len(got) != 1 || strings.Contains(got[0].Action, "drain") {
		t.Errorf("%+v", got)
	}
}

// A load balancer without visitors sees no answers, however many the host gives to another one.
func TestStandbyBalancerDoesNotMakeAHostHung(t *testing.T) {
	t.Parallel()
	const value = `{"addr":"10.0.1.1:80","state":"down","check":"timed out after 2s"}`
	for _, tt := range []struct {
		atFirst          traffic.Progress
		requestsAtSecond int64
		want             string
	}{
		{traffic.Pausing, 0, "overloaded"},
		{traffic.Pausing, 9, "Restart the application"},
		{traffic.Hung, 0, "Restart the application"},
	} {
		web := service(t, "web", traffic.Answering, 1)
		web.Entries["h0"] = hoststate.Entry{Value: value}
		web.Balancers = nil
		for i, progress := range []traffic.Progress{tt.atFirst, traffic.Hung} {
			line := lbtest.HostReport(t, "h0 10.0.1.1:80 open 0 -")
			b := hoststate.NewBalancer(reports.Report{
				Version: 1, Complete: true, InSync: true, Name: fmt.Sprint("lb", i), Service: "web", Hosts: []reports.Host{line},
			})
			b.Traffic.Hosts = map[netip.AddrPort]traffic.Host{line.Addr: {Progress: progress}}
			web.Balancers = append(web.Balancers, b)
		}
		web.Balancers[1].Traffic.Requests = tt.requestsAtSecond
		if got := fmt.Sprint(judge(view(""), status.Cluster{}, web).Problems); !strings.Contains(got, tt.want) {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}
