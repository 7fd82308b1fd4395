package routehealth_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/fleet/route"
	"rollcall/internal/fleet/routehealth"
	"rollcall/internal/fleet/routing"
	"rollcall/internal/fleet/traffic"
	"rollcall/lbsync/fleet"
	"rollcall/lbsync/reports"
)

// balancer has the services blue, green and web.
func balancer(name string, unhealthy ...string) route.Report {
	limits := route.Limits{{Domains: []string{"*.test"}, Services: []string{"*"}}}
	return route.Report{Name: name, Config: "h.cfg", Limits: limits, Services: []string{"blue", "green", "web"}, Unhealthy: unhealthy}
}

func with(r route.Report, serves string, reason route.Reason, detail string) route.Report {
	r.Problems = []route.State{{Name: "a.test", Target: route.To(serves), Fault: route.Fault{Reason: reason, Detail: detail}}}
	return r
}

// view takes routes such as "a.test web", with semicolons between them.
func view(routes string, all ...route.Report) routing.View {
	values := map[string]string{}
	for line := range strings.SplitSeq(routes, ";") {
		if name, target, found := strings.Cut(line, " "); found {
			values[route.Dir+"/"+name] = target
		}
	}
	v := routing.NewView(values, nil, nil)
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
	silent.Silent = []reports.Member{{Name: "lb1", Config: "h.cfg"}, {Name: "missed"}}
	for _, tt := range []struct {
		view routing.View
		want []string // the beginnings of the routes, then of the problems
	}{
		{view(""), nil},
		{view("a.test web", good, stopped), []string{"a.test ok"}},
		{view("a.test web"), []string{"a.test no_balancer", "No load balancer takes routes"}},
		{silent, []string{"a.test no_balancer", "UNKNOWN Load balancer lb1 h.cfg does not report its routes"}},
		{view("a.test web", balancer("lb1", "web")), []string{"a.test outage", "OUTAGE Requests to a.test fail: no healthy host in service web"}},
		{view("a.test web", good, balancer("lb2", "web")), []string{"a.test outage", "OUTAGE Requests to a.test fail on lb2 h.cfg: no healthy"}},
		{view("a.test web", open), []string{"a.test degraded", "Route a.test on lb1 h.cfg: service web has no healthy host; its failing or terminating"}},
		{view("a.test web", unchecked), []string{"a.test ok"}},
		{view("a.test web", good, public), []string{"a.test ok"}},
		{view("a.test web", public), []string{"a.test degraded", "Route a.test on lb2 h.cfg: routes in lbsync.yaml does not allow"}},
		{view("a.test web", with(good, "web", route.UnsafeRule, "")), []string{"a.test degraded", "Route a.test on lb1 h.cfg: a request can bypass"}},
		{view("a.test web", with(balancer("lb1", "web"), "web", route.UnsafeRule, "")), []string{"a.test outage", "Route a.test on", "OUTAGE Requests"}},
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
			[]string{"d.test", "e.test", "f.test", "g.test", "c.org", "b.test", "a.test", "Route c.org", "OUTAGE Requests to d.test, e.test and 2 more fail"},
		},
	} {
		list := routehealth.NewList(tt.view)
		var got []string
		for _, r := range list.Routes {
			got = append(got, fmt.Sprint(r.Name, " ", r.Health))
		}
		for _, p := range list.Problems(true, func(m reports.Member) bool { return m.Name == "missed" }) {
			got = append(got, map[bool]string{p.IsOutage: "OUTAGE "}[true]+map[bool]string{p.IsUnknown: "UNKNOWN "}[true]+p.Text)
		}
		if !slices.EqualFunc(got, tt.want, strings.HasPrefix) {
			t.Errorf("-want +got\n%s", cmp.Diff(tt.want, got))
		}
	}
}

// A service without hosts is no outage only if nothing says that its requests fail.
func TestSoften(t *testing.T) {
	t.Parallel()
	const split = "a.test blue=90 green=10"
	down, failing := balancer("lb1", "green"), balancer("lb1", "green")
	failing.Error = "disk full"
	for name, tt := range map[string]struct {
		view     routing.View
		verdict  traffic.Verdict
		isOutage bool
	}{
		"a canary":                      {view(split, down), traffic.Idle, false},
		"an emptied side":               {view("a.test blue=100 green=0", down), "", false},
		"no routes":                     {view("", down), "", true},
		"another route needs it":        {view(split+";b.test green", down), "", true},
		"a previous route needs it":     {view(split, with(down, "green", route.ServiceDenied, "blue")), "", true},
		"both sides are down":           {view(split, balancer("lb1", "blue", "green")), "", true},
		"the operator's rule needs it":  {view(split, down), traffic.Failing, true},
		"its balancer takes no routes":  {view(split, balancer("lb2", "green")), "", true},
		"the route is not applied":      {view(split, failing), "", true},
		"the route still sends it some": {view(split, balancer("lb1")), "", true},
	} {
		s := fleet.NewService()
		s.Reports = []fleet.Report{fleet.NewReport(reports.Report{Version: 1, Complete: true, Name: "lb1", Config: "h.cfg", Service: "green"})}
		s.Reports[0].Traffic.Verdict = tt.verdict
		if got := routehealth.NewList(tt.view).Soften("/green", s, []fleet.Problem{{IsOutage: true}}); got[0].IsOutage != tt.isOutage {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
