package status_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
	"rollcall/lbsync/lbtest"
)

// balancer has the services blue, green and web.
func balancer(name string, unhealthy ...string) route.Report {
	limits := route.Limits{{Domains: []string{"*.test"}, Services: []string{"*"}}}
	return route.Report{
		Name: name, Config: "h.cfg", Limits: limits, Services: []string{"blue", "green", "web"},
		Unhealthy: unhealthy,
	}
}

func with(r route.Report, serves string, reason route.Reason, detail string) route.Report {
	r.Problems = []route.State{{Name: "a.test", Target: route.To(serves), Reason: reason, Detail: detail}}
	return r
}

// view takes routes such as "a.test web", with semicolons between them.
func view(routes string, all ...route.Report) *snapshot.Routes {
	var files []snapshot.File
	for line := range strings.SplitSeq(routes, ";") {
		if name, target, found := strings.Cut(line, " "); found {
			files = append(files, snapshot.File{Key: dirs.Routes + "/" + name, Value: target})
		}
	}
	v := snapshot.NewRoutes(files, nil, nil)
	v.Reports = all
	return v
}

func TestVerdicts(t *testing.T) {
	t.Parallel()
	const split = "a.test blue=90 green=10"
	good, failing, stopped, full, silent := balancer("lb1"), balancer("lb1"), balancer("lb2", "web"), balancer("lb1"), view("a.test web")
	failing.Error, stopped.Stopped, full.MoreProblems = "disk full", true, 7
	open, unchecked, public := balancer("lb1", "web"), balancer("lb1", "web"), balancer("lb2")
	open.Readiness, unchecked.Readiness = map[string]route.Readiness{"web": route.FailsOpen}, map[string]route.Readiness{"web": route.Unchecked}
	public.Limits = route.Limits{{Domains: []string{"*"}, Services: []string{"blue"}}}
	unsafe := with(balancer("lb1", "green"), "", route.UnsafeRule, "")
	unsafe.Problems[0].Target = route.Target{First: "blue", Second: "green", Share: 90}
	lacking := route.Report{Name: "lb3", Config: "h.cfg", Limits: good.Limits, Loading: true}
	starting := lacking
	starting.Starting = true
	silent.Silent = []reports.Member{{Name: "lb1", Config: "h.cfg"}, {Name: "missed", ID: "1"}}
	stoppedOrSilent := view("a.test web", stopped)
	stoppedOrSilent.Silent = silent.Silent
	for _, tt := range []struct {
		view *snapshot.Routes
		want []string // the beginnings of the routes, then of the problems
	}{
		{view(""), nil},
		{view("a.test web", good, stopped), []string{"a.test ok"}},
		{view("a.test web", stopped), []string{"a.test outage"}},
		{stoppedOrSilent, []string{"a.test unknown", "UNKNOWN Load balancer lb1 h.cfg does not report its routes"}},
		{view("a.test web"), []string{"a.test no_balancer", "No load balancer takes routes"}},
		{silent, []string{"a.test no_balancer", "UNKNOWN Load balancer lb1 h.cfg does not report its routes"}},
		{view("a.test web", balancer("lb1", "web")), []string{"a.test outage", "OUTAGE Requests to a.test fail: no healthy host in service web"}},
		{view("a.test web", good, balancer("lb2", "web")), []string{"a.test outage", "OUTAGE Requests to a.test fail on lb2 h.cfg: no healthy"}},
		{view("a.test web", open), []string{"a.test degraded", "Route a.test on lb1 h.cfg: service web has no healthy host; its failing or terminating"}},
		{view("a.test web", good, starting), []string{"a.test ok"}},
		{view("a.test web", good, with(starting, "web", route.UnknownService, "web")), []string{"a.test ok"}},
		{view("a.test web", good, with(starting, "", route.AwaitsHost, "web")), []string{"a.test ok"}},
		{view("a.test web", good, lacking), []string{"a.test outage", "OUTAGE Requests to a.test fail on lb3 h.cfg: the load balancer has no"}},
		{view("a.test web", starting), []string{"a.test outage", "OUTAGE Requests to a.test fail: the load balancer has no"}},
		{view("a.test web", stopped, starting), []string{"a.test outage", "OUTAGE Requests to a.test fail on lb3"}},
		{view("a.test typo", good, starting), []string{"a.test outage", "OUTAGE Requests to a.test fail: the load balancer has no"}},
		{view("a.test web", unchecked), []string{"a.test ok"}},
		{view("a.test web", good, public), []string{"a.test ok"}},
		{view("a.test web", public), []string{"a.test degraded", "Route a.test on lb2 h.cfg: routes in lbsync.yaml does not allow"}},
		{view("a.test web", with(good, "web", route.UnsafeRule, "")), []string{"a.test degraded", "Route a.test on lb1 h.cfg: a request can bypass"}},
		{view("a.test web", with(balancer("lb1", "web"), "web", route.UnsafeRule, "")), []string{"a.test outage", "OUTAGE Requests", "Route a.test on"}},
		{view(split, unsafe), []string{"a.test degraded", "Route a.test on lb1 h.cfg: a request can bypass", "Route a.test on lb1 h.cfg: service green has no"}},
		{view("a.test typo", good), []string{"a.test outage", "OUTAGE Requests to a.test fail: the load balancer has no HTTP service typo"}},
		{view("a.test new", with(good, "web", route.UnknownService, "new")), []string{"a.test degraded", "Route a.test on lb1 h.cfg: the load"}},
		{view(split, balancer("lb1", "green")), []string{"a.test degraded", "Route a.test on lb1 h.cfg: service green has no healthy host; the other"}},
		{view(split, balancer("lb1", "blue", "green")), []string{"a.test outage", "OUTAGE Requests to a.test fail: no healthy host in service blue or green"}},
		{view("a.test blue=100 green=0", balancer("lb1", "green")), []string{"a.test ok"}},
		{view("", with(good, "web", route.NotInRegistry, "")), []string{"a.test degraded", "Route a.test on lb1 h.cfg: kept although"}},
		{view("", with(balancer("lb1", "web"), "web", route.NotInRegistry, "")), []string{"a.test outage", "OUTAGE Requests", "Route a.test on"}},
		{view("a.test a b c", good), []string{"a.test degraded", "Route a.test: invalid target"}},
		{view("a.org web", good), []string{"a.org degraded", "Route a.org on lb1 h.cfg: routes in lbsync.yaml does not list"}},
		{view("a.test web;b.test web", failing), []string{"a.test degraded", "b.test degraded", "Load balancer lb1 h.cfg: lbsync failed to apply routes: disk"}},
		{view("", failing), []string{"Load balancer lb1 h.cfg: lbsync failed"}}, // It may still serve a removed route.
		{view("", full), []string{"Load balancer lb1 h.cfg has problems with 7 more routes"}},
		{
			view("a.test web;b.test blue=1 web=99;c.org web;d.test x;e.test x;f.test x;g.test x", good),
			[]string{"d.test", "e.test", "f.test", "g.test", "c.org", "b.test", "a.test", "OUTAGE Requests to d.test, e.test and 2 more fail", "Route c.org"},
		},
	} {
		balancers := []snapshot.Balancer{{Name: "missed", ID: "missed.1", Silent: true, Keys: []string{""}}}
		s := new(status.Judge).Status(&snapshot.Snapshot{Routes: tt.view, Balancers: balancers}, status.Cluster{})
		var got []string
		for _, r := range s.Routes {
			got = append(got, fmt.Sprint(r.Name, " ", r.Health))
		}
		for _, p := range s.Problems {
			if p.Kind == status.OfRoute {
				got = append(got, strings.TrimPrefix(strings.ToUpper(string(p.Severity))+" "+p.Text, "DEGRADED "))
			}
		}
		if !slices.EqualFunc(got, tt.want, strings.HasPrefix) {
			t.Errorf("-want +got\n%s", cmp.Diff(tt.want, got))
		}
	}
}

// judge returns the status of some routes, and of services that the load balancer lb1 follows.
func judge(routes *snapshot.Routes, c status.Cluster, services ...hoststate.Service) *status.Status {
	snap := &snapshot.Snapshot{Routes: routes, At: time.Now()}
	for _, s := range services {
		snap.Services = append(snap.Services, &snapshot.Service{Service: s, Hosts: s.Summarize(snap.At)})
	}
	return new(status.Judge).Status(snap, c)
}

// service has some hosts that lb1 serves, and for which it has counted something.
func service(t *testing.T, name string, verdict traffic.Verdict, hosts int) hoststate.Service {
	t.Helper()
	s := hoststate.Service{Prefix: "/" + name, Entries: map[string]hoststate.Entry{}}
	r := reports.Report{Version: 1, Complete: true, InSync: true, Name: "lb1", Config: "h.cfg", Service: name}
	for i := range hosts {
		addr := fmt.Sprintf("10.0.1.%d:80", i+1)
		s.Entries[fmt.Sprint("h", i)], r.Hosts = hoststate.Entry{Value: addr}, append(r.Hosts, lbtest.HostReport(t, fmt.Sprintf("h%d %s up 0 %[2]s", i, addr)))
	}
	s.Balancers = []hoststate.Balancer{hoststate.NewBalancer(r)}
	s.Balancers[0].Traffic.Verdict = verdict
	return s
}

func TestStartingBalancerMayLackHosts(t *testing.T) {
	t.Parallel()
	for isStarting, want := range map[bool]status.Health{true: status.OK, false: status.Degraded} {
		blue := service(t, "blue", "", 2)
		blue.Balancers = append(blue.Balancers, service(t, "blue", "", 1).Balancers...)
		blue.Balancers[1].Name = "lb2"
		second := balancer("lb2")
		second.Starting = isStarting
		s := judge(view("a.test blue", balancer("lb1"), second), status.Cluster{}, blue)
		if s.Services[0].Health != want {
			t.Errorf("starting: %v, problems: %+v", isStarting, s.Problems)
		}
	}
}

// A service without hosts is an outage unless it is proven that no request fails.
func TestEmptyService(t *testing.T) {
	t.Parallel()
	const split, ok, degraded, outage = "a.test blue=90 green=10", status.OK, status.Degraded, status.Outage
	down := balancer("lb1", "green")
	known, failing := down, down
	known.RoutesOnly, failing.Error = true, "disk full"
	direct, crowded, unapplied, bothDown := known, known, known, known
	direct.Direct, crowded.MoreProblems, unapplied.Error, bothDown.Unhealthy = []string{"green"}, 1, "disk full", []string{"blue", "green"}
	computed, both, partial := down, down, view("a.test blue", known)
	computed.Direct, both.Direct, partial.IsPartial = []string{route.AnyService}, []string{route.AnyService, "green"}, true
	for name, tt := range map[string]struct {
		view    *snapshot.Routes
		verdict traffic.Verdict
		want    status.Health
	}{
		"a canary":                          {view(split, known), traffic.Idle, degraded},
		"a side without a share":            {view("a.test blue=100 green=0", known), "", ok},
		"the same beside unknown rules":     {view("a.test blue=100 green=0", down), "", degraded},
		"a retired side":                    {view("a.test blue", known), "", ok},
		"unknown rules, and no requests":    {view("a.test blue", computed), traffic.Idle, ok},
		"the same from an older lbsync":     {view("a.test blue", down), traffic.Idle, outage},
		"the same beside a plain rule":      {view("a.test blue", both), traffic.Idle, outage},
		"a hidden route may need it":        {partial, "", outage},
		"unknown rules, and no counters":    {view("a.test blue", computed), "", outage},
		"only certificates need it":         {view("a.test:.well-known:acme-challenge green", known), "", ok},
		"a route needs it":                  {view("a.test green", known), traffic.Idle, outage},
		"another route needs it":            {view(split+";b.test green", known), "", outage},
		"a previous route needs it":         {view(split, with(known, "green", route.ServiceDenied, "blue")), "", outage},
		"both sides are down":               {view(split, bothDown), "", outage},
		"the operator's rule names it":      {view("a.test blue", direct), traffic.Idle, outage},
		"the same for a side":               {view(split, direct), traffic.Idle, outage},
		"requests to it fail":               {view("a.test blue", known), traffic.Failing, outage},
		"its balancer takes no routes":      {view(split, balancer("lb2", "green")), traffic.Idle, outage},
		"the split is not applied":          {view(split, failing), "", outage},
		"the switch is not applied":         {view("a.test blue", unapplied), traffic.Idle, outage},
		"an unreported route may still use": {view("a.test blue", crowded), traffic.Idle, outage},
		"the route still sends it some":     {view(split, balancer("lb1")), "", outage},
	} {
		if got := judge(tt.view, status.Cluster{}, service(t, "green", tt.verdict, 0)).Services[0]; got.Health != tt.want || got.IsUnused != (tt.want == ok) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// A route is no better than the services that get its clients, and the advice is the command that rolls back.
func TestFailingSide(t *testing.T) {
	t.Parallel()
	const back = `Roll back with "registry route set a.test blue".`
	for _, tt := range []struct {
		target, previous string
		blue, green      traffic.Verdict
		want             status.Health
		action           string
	}{
		{"green", "blue", traffic.Idle, traffic.Failing, status.Outage, back},
		{"green", "blue=50 green=50", traffic.Idle, traffic.Hanging, status.Outage, back},
		{"blue=90 green=10", "", traffic.Answering, traffic.Failing, status.Outage, back},
		{"blue=90 green=10", "", traffic.Answering, traffic.Degraded, status.Degraded, back},
		{"blue=10 green=90", "blue=50 green=50", traffic.Answering, traffic.Failing, status.Outage, back},
		{"blue=10 green=90", "", traffic.Answering, traffic.Failing, status.Outage, "Check the application's log"},
		{"blue=50 green=50", "blue=10 green=90", traffic.Answering, traffic.Failing, status.Outage, "Check the application's log"},
		{"green", "blue", traffic.Idle, traffic.Degraded, status.Degraded, "Check the application's log"},
		{"green", "", traffic.Idle, traffic.Failing, status.Outage, "Check the application's log"},
		{"green", "blue", traffic.Failing, traffic.Failing, status.Outage, "Check the application's log"},
		{"blue=100 green=0", "", traffic.Answering, traffic.Failing, status.OK, "Check the application's log"},
	} {
		previous, _ := route.ParseTarget(tt.previous)
		s := judge(view("a.test "+tt.target, balancer("lb1")), status.Cluster{Previous: map[route.Name]route.Target{"a.test": previous}},
			service(t, "blue", tt.blue, 1), service(t, "green", tt.green, 1))
		if s.Routes[0].Health != tt.want || !strings.HasPrefix(s.Problems[len(s.Problems)-1].Action, tt.action) {
			t.Errorf("%+v: %s, %+v", tt, s.Routes[0].Health, s.Problems)
		}
	}
}

// What was counted overrules the files, unless it is left over from before a rollback. No advice leads back to a release that has just failed.
func TestRetiredSideWithRequests(t *testing.T) {
	t.Parallel()
	known := balancer("lb1")
	known.RoutesOnly = true
	of := func(blue traffic.Verdict, counted traffic.Service) *status.Status {
		green := service(t, "green", "", 1)
		green.Balancers[0].Traffic = counted
		return judge(view("a.test blue", known), status.Cluster{Previous: map[route.Name]route.Target{"a.test": route.To("green")}}, service(t, "blue", blue, 1), green)
	}
	for want, counted := range map[status.Health]traffic.Service{
		status.OK:       {Verdict: traffic.Hanging, LeftOver: true},
		status.Outage:   {Verdict: traffic.Hanging},
		status.Degraded: {Verdict: traffic.Degraded},
	} {
		if s := of(traffic.Answering, counted); s.Health != want {
			t.Errorf("%+v: %+v", counted, s.Problems)
		}
	}
	failing := map[netip.AddrPort]traffic.Host{netip.MustParseAddrPort("10.0.1.1:80"): {Failing: true}}
	if s := of(traffic.Answering, traffic.Service{Verdict: traffic.Answering, Hosts: failing}); s.Health != status.Degraded {
		t.Errorf("a host that fails its requests: %+v", s.Problems)
	}
	s := of(traffic.Failing, traffic.Service{Verdict: traffic.Unclear, Requests: 60, Failed: 60})
	if strings.Contains(s.Problems[0].Action, "Roll back") {
		t.Error(s.Problems[0].Action)
	}
}

// Missing hosts are a problem while they cost the service its redundancy, or half of its hosts.
func TestMissingHosts(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		healthy, lost, replaced int
		want                    status.Health
	}{
		{2, 1, 0, status.OK}, {1, 1, 0, status.Degraded}, {1, 0, 1, status.OK}, {4, 4, 0, status.Degraded}, {4, 3, 9, status.OK}, {0, 1, 0, status.Outage},
	} {
		s := service(t, "web", traffic.Answering, tt.healthy)
		s.Missing = map[string]hoststate.Missing{}
		for i := range tt.lost + tt.replaced {
			s.Missing[fmt.Sprint("m", i)] = hoststate.Missing{Value: "10.0.2.1:80", IsReplaced: i < tt.replaced}
		}
		if got := judge(view(""), status.Cluster{}, s); got.Health != tt.want || got.Services[0].Hosts["missing"] != len(s.Missing) {
			t.Errorf("%+v: %s, %+v", tt, got.Health, got.Problems)
		}
	}
}
