package hoststate_test

import (
	"net/netip"
	"strings"
	"testing"

	. "rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/lbtest"
)

var (
	addr  = netip.MustParseAddrPort("10.0.1.1:80")
	addrs = []netip.AddrPort{addr}
)

// met has a letter for each goal that is met: Applied, Ready, Healthy, Gone, and L for GoneOrLast.
func met(b *Balancer, h Host) string {
	var found []rune
	for goal, letter := range "ARHGL" {
		if _, is := b.Meets(h, Goal(goal)); is {
			found = append(found, letter)
		}
	}
	return string(found)
}

func balancerOf(t *testing.T, r reports.Report, lines ...string) *Balancer {
	t.Helper()
	for _, line := range lines {
		r.Hosts = append(r.Hosts, lbtest.HostReport(t, line))
	}
	return new(NewBalancer(r))
}

// The host is fe1 at 10.0.1.1:80, and its entry has the value v.
func TestVerdicts(t *testing.T) {
	t.Parallel()
	const up = "fe1 10.0.1.1:80 up 0 v"
	type lines = []string
	all := reports.Report{Complete: true}
	unseen, stopped := reports.Report{IncompleteReason: "why"}, reports.Report{Kind: "nginx", Complete: true, Stopped: true}
	for name, tt := range map[string]struct {
		report reports.Report
		lines  lines
		state  State
		text   string
		met    string
	}{
		"up": {all, lines{up}, Active, "serves it", "ARH"},
		"presumed dead": {
			reports.Report{Complete: true, Dead: []string{"fe1"}},
			nil, Unhealthy, // It may return by itself, so it is not safe to stop.
			"has removed it as dead: it missed a heartbeat and the health check cannot connect", "",
		},
		"dead, leaving": {
			reports.Report{Complete: true, Dead: []string{"fe1"}},
			lines{"fe1 10.0.1.1:80 leaving 0 v"},
			Unhealthy,
			"has removed it as dead: it missed a heartbeat and the health check cannot connect", "",
		},
		"dead, not applied": {reports.Report{Complete: true, Dead: []string{"fe1"}}, lines{up}, Active, "serves it", "ARH"},
		"older value":       {all, lines{"fe1 10.0.1.1:80 up 0 w"}, Active, "serves an older value", ""},
		"moved":             {all, lines{"fe1 10.0.1.2:80 leaving 9 w", up}, Active, "serves it", "ARH"},
		"without a key":     {all, lines{"- 10.0.1.1:80 up 0 -"}, Active, "serves an older value", ""},
		"another key":       {all, lines{"fe2 10.0.1.1:80 up 0 v"}, Active, "serves it as fe2", ""},
		"a state to come":   {all, lines{"fe1 10.0.1.1:80 maint 0 v"}, Active, "serves an older value", ""},
		"another backend":   {all, lines{"fe1 10.0.1.1:80 down 0 v", "fe1 10.0.1.1:80 elsewhere 0 -"}, Active, "still serves it in another backend; remove it there too", ""},
		"sticky":            {all, lines{"fe1 10.0.1.1:80 drain 2 v", "fe1 10.0.1.1:80 sticky 2 -"}, Active, "sticky sessions still reach it while it drains; use registry drain --down", ""},
		"the last":          {all, lines{up, "fe1 10.0.1.1:80 open 0 -"}, Active, "still serves it because too few other hosts are healthy", "AL"},
		"the last, before":  {all, lines{"fe1 10.0.1.1:80 up 0 w", "fe1 10.0.1.1:80 open 0 -"}, Active, "serves an older value", ""},
		"unchecked":         {reports.Report{Unchecked: addrs}, lines{up}, Active, "serves it, but has not health-checked it yet", "A"},
		"a duplicate":       {reports.Report{Complete: true, Duplicates: map[string]netip.AddrPort{"fe1": netip.MustParseAddrPort("10.0.1.9:80")}}, lines{"fe2 10.0.1.9:80 up 0 v"}, Active, "serves it as fe2", ""},
		"one failed check":  {reports.Report{CheckFailed: addrs}, lines{up}, Active, "serves it, although it failed the latest health check", "A"},

		"backup":    {reports.Report{Standby: addrs}, lines{up}, Standby, "has it as a backup", "ARH"},
		"replica":   {reports.Report{Failing: addrs, Replicas: addrs}, lines{up}, Standby, "has it as a replica, which fails the check for the primary", "AR"},
		"unhealthy": {reports.Report{Failing: addrs}, lines{up}, Unhealthy, "sends it no requests, because it fails the health check", "A"},

		"sessions":           {all, lines{"fe1 10.0.1.1:80 down 1 v"}, Draining, "still 1 session", ""},
		"sessions, no key":   {all, lines{"- 10.0.1.1:80 drain 2 -"}, Draining, "still 2 sessions", ""},
		"sessions, as fe2":   {all, lines{"fe1 10.0.1.1:80 drain 0 v", "fe2 10.0.1.1:80 leaving 2 -"}, Draining, "still 2 sessions as fe2", ""},
		"at the old address": {all, lines{"fe1 10.0.1.1:80 drain 0 v", "fe1 10.0.1.2:80 leaving 2 w"}, Draining, "still 2 sessions", ""},
		"old worker":         {all, lines{"fe1 10.0.1.1:80 leaving 0 v", "fe1 10.0.1.1:80 old-worker 0 -"}, Draining, "an old worker may still send it requests", ""},
		"in the file":        {all, lines{"fe1 10.0.1.1:80 file 0 -"}, Draining, "its configuration file still has it, so a reload would bring it back", ""},
		"drained again":      {all, lines{"fe1 10.0.1.1:80 drain 0 w"}, Draining, "has not applied the latest value yet", ""},

		"drained":       {all, lines{"fe1 10.0.1.1:80 drain 0 v", "fe1 10.0.1.2:80 leaving 0 w"}, None, "has no session with it", "GL"},
		"absent":        {all, lines{"fe2 10.0.1.2:80 up 0 v", "- 10.0.1.9:80 drain 2 -"}, None, "does not have it", "GL"},
		"second site's": {all, lines{"(remote)/fe1 10.0.2.1:80 up 0 v"}, None, "does not have it", "GL"},

		"stopped":           {stopped, lines{"fe1 10.0.1.1:80 drain 0 v"}, None, "sends it no requests, because nginx is not running", "ARHGL"},
		"stopped, has it":   {stopped, lines{"fe1 10.0.1.1:80 file 0 -"}, Standby, "has it in its configuration file, but nginx is not running", "ARH"},
		"unseen":            {unseen, nil, Unknown, "incomplete view: why", ""},
		"unseen, idle":      {unseen, lines{"fe1 10.0.1.1:80 leaving 0 v"}, Unknown, "incomplete view: why", ""},
		"unseen, a session": {unseen, lines{"fe1 10.0.1.1:80 leaving 1 v"}, Draining, "still 1 session", ""},
		"unseen, up":        {unseen, lines{up}, Active, "serves it", "ARH"},
		"old lbsync":        {reports.Report{}, lines{"fe1 10.0.1.1:80 drain 0 v"}, Unknown, "its lbsync is too old to report whether its view is complete; upgrade it", ""},
	} {
		b, h := balancerOf(t, tt.report, tt.lines...), Host{Key: "fe1", Addrs: addrs, Hash: reports.ValueHash("v")}
		if v := b.Of(h); v.State() != tt.state || v.String() != tt.text || met(b, h) != tt.met || v.SafeToStop() != (tt.state == None) {
			t.Errorf("%s: %s, %q, meets %q; want %s, %q, %q", name, v.State(), v, met(b, h), tt.state, tt.text, tt.met)
		}
	}
}

func TestHostWithoutEntry(t *testing.T) {
	t.Parallel()
	all := reports.Report{Complete: true}
	for _, tt := range []struct {
		host Host
		line string
		want Reason
	}{
		{Host{Key: "fe1"}, "fe1 10.0.1.1:80 up 0 v", Serves},
		{Host{Key: "fe1"}, "- 10.0.1.1:80 leaving 1 -", UnknownKeys},
		{Host{Key: "fe1"}, "- 10.0.1.1:80 leaving 0 -", Absent},
		{Host{Key: "fe1", Addrs: addrs, Successors: map[netip.AddrPort]string{addr: "/web/fe2"}}, "fe2 10.0.1.1:80 up 0 v", Succeeded},
	} {
		if got := balancerOf(t, all, tt.line).Of(tt.host); got.Reason != tt.want {
			t.Errorf("%s: %+v, want %s", tt.line, got, tt.want)
		}
	}
}

// A member's report counts only if it names this very change.
func TestConfirmation(t *testing.T) {
	t.Parallel()
	const drained, up = "fe1 10.0.1.1:80 drain 0 v", "fe1 10.0.1.1:80 up 0 v"
	for name, tt := range map[string]struct {
		host Host
		line string
		met  string
	}{
		"this mark":               {Host{Mark: "m"}, drained, "GL"},
		"an earlier mark":         {Host{Mark: "newer"}, drained, ""},
		"this question":           {Host{Question: "q"}, up, "ARH"},
		"an earlier question":     {Host{Question: "newer"}, up, ""},
		"a question, no mark":     {Host{Question: "q", Mark: "newer"}, drained, ""},
		"a machine that it lacks": {Host{Question: "q", Mark: "newer"}, "fe2 10.0.1.2:80 up 0 v", "GL"},
		"absent before":           {Host{Question: "newer"}, "fe2 10.0.1.2:80 up 0 v", ""},
	} {
		tt.host.Key = "fe1"
		if got := met(balancerOf(t, reports.Report{Complete: true, Member: "1", Confirmed: []string{"m", "q"}}, tt.line), tt.host); got != tt.met {
			t.Errorf("%s: meets %q, want %q", name, got, tt.met)
		}
	}
	if got := met(balancerOf(t, reports.Report{Complete: true}, drained), Host{Key: "fe1", Mark: "m"}); got != "GL" {
		t.Errorf("an older lbsync, which names nothing, meets %q", got)
	}
}

func TestRoster(t *testing.T) {
	t.Parallel()
	var r Roster
	for _, m := range []reports.Member{
		{ID: "1", Name: "reports"},
		{ID: "2", Name: "reports", Clone: true},
		{ID: "3", Name: "downgraded"},
		{ID: "4", Name: "ended", Ended: true},
		{ID: "5", Name: "elsewhere", Prefixes: []string{"/api"}},
	} {
		if m.Config = "a.cfg"; m.Prefixes == nil {
			m.Prefixes = []string{"web/"}
		}
		r.Add(m.Key("/r"), m.Text())
	}
	for _, name := range []string{"old", "downgraded"} {
		r.Add("/r/:missing/"+name+".9", `{"name":"`+name+`","config":"a.cfg","prefixes":"/api\n/web","since":"2026-01-02T03:04:05Z"}`)
	}
	var reporting []Balancer
	for _, report := range []reports.Report{{Name: "reports", Member: "1"}, {Name: "downgraded"}, {Name: "ended", Member: "4", Ended: true, Stopped: true}} {
		report.Config, report.Complete = "a.cfg", true
		reporting = append(reporting, NewBalancer(report))
	}
	var got []string
	for _, b := range r.Complete("/web", reporting) {
		v := b.Of(Host{Key: "fe1"})
		if got = append(got, b.Name+":"+string(v.Reason)+v.Detail); !b.Reports() && met(&b, Host{Key: "fe1"}) != "" {
			t.Errorf("%s is silent, and meets a goal", b.Name)
		}
	}
	if want := "reports:absent downgraded:absent reports:silentreports.2 old:silentold.9"; strings.Join(got, " ") != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
