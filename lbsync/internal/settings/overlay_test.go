package settings

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
)

func TestResolve(t *testing.T) {
	with := func(b config.Balancing) config.Service { return config.Service{Balancing: b} }
	tcp := with(config.Balancing{Mode: config.ModeTCP})
	verbatim := with(config.Balancing{Verbatim: true})
	for _, c := range []struct {
		own           config.Service
		name          setting.Name
		wanted, value string
		source        setting.Source
		help          string // a part of it; empty if the value is not ignored
	}{
		{config.Service{}, setting.Sticky, "", "none", setting.FromDefault, ""},
		{config.Service{}, setting.Sticky, "cookie", "cookie", setting.FromRegistry, ""},
		{with(config.Balancing{Cookie: "SRV"}), setting.Sticky, "", "cookie SRV", setting.FromYAML, ""},
		{with(config.Balancing{Cookie: "SRV"}), setting.Sticky, "none", "cookie SRV", setting.FromYAML, "remove cookie from services.web"},
		{with(config.Balancing{Balance: "source"}), setting.Balance, "source", "source", setting.FromYAML, ""},
		{config.Service{Pattern: "all", FailOpen: new(false)}, setting.FailOpen, "true", "false", setting.FromYAML, "from services.all"},
		{config.Service{Pattern: "all", FailOpen: new(false)}, setting.FailOpen, "true", "false", setting.FromYAML, "wildcard lose it"},
		{config.Service{MaxUnavailable: new(config.Percent(0.4))}, setting.FailOpen, "false", "true", setting.FromYAML, "max_unavailable"},
		{verbatim, setting.Balance, "leastconn", "", setting.FromDefault, "verbatim"},
		{verbatim, setting.FailOpen, "false", "true", setting.FromDefault, "fail_open: false"},
		{config.Service{Balancing: verbatim.Balancing, FailOpen: new(false)}, setting.FailOpen, "true", "false", setting.FromJoin, "reload"},
		{tcp, setting.Sticky, "cookie", "none", setting.FromDefault, "needs HTTP"},
		{tcp, setting.HTTPCheck, "/up", "none", setting.FromDefault, "needs HTTP"},
		{tcp, setting.IdleTimeout, "1h", "1h", setting.FromRegistry, ""},
		{with(config.Balancing{TLS: &config.ServerTLS{}}), setting.Protocol, "h2c", "http1", setting.FromDefault, "without TLS"},
	} {
		got := Resolve("web", c.own, setting.Values{c.name: c.wanted})[c.name]
		if got.Value != c.value || got.Source != c.source || !strings.Contains(got.Help, c.help) || (got.Ignored == "") != (c.help == "") {
			t.Errorf("%s=%s: got %+v, want %q from %s with the help %q", c.name, c.wanted, got, c.value, c.source, c.help)
		}
	}
}

func TestEachSettingHasAKeyInYAML(t *testing.T) {
	want := setting.Values{
		setting.ResponseTimeout: "90s", setting.IdleTimeout: "1h", setting.Protocol: "h2c", setting.Sticky: "cookie",
		setting.Balance: "source", setting.RetryOn: "none", setting.FailOpen: "false", setting.HTTPCheck: "/up host=a.example status=204",
		setting.OutlierDetection: "true",
	}
	got := valuesOf("web", Apply("web", config.Service{}, want))
	if !maps.Equal(got, want) || len(want) != len(setting.Names) {
		t.Errorf("got %v, want %v", got, want)
	}
}

type countingResolver struct {
	calls    int
	revision uint64
}

func (r *countingResolver) Revision() uint64 { return r.revision }

func (r *countingResolver) Resolve(service string, own config.Service, wanted setting.Values) setting.States {
	r.calls++
	return Resolve(service, own, wanted)
}

// newWildcardPlanner has the services s0, s1 and so on.
func newWildcardPlanner(resolver Resolver, count int) *Planner {
	var names []string
	for n := range count {
		names = append(names, fmt.Sprint("s", n))
	}
	cfg := &config.Config{Services: map[string]config.Service{"all": {Prefix: "/services/*"}, "elsewhere": {Prefix: "/x"}}}
	cfg.Expand(func(string) []string { return names })
	return NewPlanner(resolver, "", names, cfg)
}

func TestPlannerResolvesOnlyWhatHasChanged(t *testing.T) {
	resolver := &countingResolver{}
	p := newWildcardPlanner(resolver, 100)
	p.Plan(&Registry{})
	from := &Registry{Values: Table{"s7": {setting.Sticky: setting.Cookie}}}
	plan := p.Plan(from)
	if resolver.calls != 101 || len(plan.groups) != 2 || !plan.Followed.Equal(from.Values) || p.Plan(from) != plan {
		t.Errorf("%d calls for %d groups and %v", resolver.calls, len(plan.groups), plan.Followed)
	}
	resolver.revision++
	p.Plan(from)
	if resolver.calls != 201 {
		t.Errorf("%d calls after a new revision", resolver.calls)
	}
}

func TestAnswers(t *testing.T) {
	for service, want := range map[string]string{"s0": "cookie false", "new": "cookie true", "elsewhere": " false"} {
		from := &Registry{Values: Table{service: {setting.Sticky: setting.Cookie}}, Questions: map[string]string{"q": service}}
		a := newWildcardPlanner(&countingResolver{}, 1).Plan(from).answers["q"]
		if got := fmt.Sprintf("%s %t", a.States[setting.Sticky].Value, a.AwaitsHost); got != want {
			t.Errorf("%s: got %q, want %q", service, got, want)
		}
	}
}

func TestReportFitsIntoARequest(t *testing.T) {
	const count = 2000
	from := &Registry{Values: Table{}, Questions: map[string]string{"q": "s999"}}
	for n := range count {
		from.Values.Set(Place{fmt.Sprint("s", n), setting.HTTPCheck}, fmt.Sprint("/", n))
	}
	plan := newWildcardPlanner(&countingResolver{}, count).Plan(from)
	text := fit(Observation{Plan: plan}.report(setting.Report{Name: "lb"}))
	r, err := setting.ParseReport(text)
	if err != nil || len(text) > maxReportLen || len(r.Groups)+r.Omitted != count || r.Answers["q"].States == nil {
		t.Errorf("%d bytes with %d groups, %d omitted, %v", len(text), len(r.Groups), r.Omitted, err)
	}
}
