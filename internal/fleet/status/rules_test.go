package status

import (
	"cmp"
	"strings"
	"testing"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
)

func TestRuleDifferences(t *testing.T) {
	with := func(kind reports.RuleKind, digest string) *reports.Rules {
		return &reports.Rules{Kinds: map[reports.RuleKind]reports.RuleSet{kind: {Digest: digest, Files: []string{"/etc/f"}}}}
	}
	none := &reports.Rules{}
	password := with(reports.PasswordRules, "1")
	for name, c := range map[string]struct {
		rules         *reports.Rules
		kind, service string
		domains       [2]string
		want          string
	}{
		"equal":            {rules: password},
		"older lbsync":     {},
		"none":             {rules: none, want: "none on vm5 for passwords If vm6 is right, copy the rules in /etc/f from there to vm5"},
		"other":            {rules: with(reports.PasswordRules, "2"), want: "different ones for passwords"},
		"nginx with one":   {rules: with(reports.PasswordRules, "2"), kind: "nginx"},
		"nginx with none":  {rules: none, kind: "nginx", want: `give vm5 the same rules (see /etc/f), and run "systemctl reload nginx"`},
		"other service":    {rules: none, service: "db"},
		"other domains":    {rules: none, domains: [2]string{"a.test", "b.test"}},
		"a common route":   {rules: none, domains: [2]string{"a.test", "*"}, want: "none on vm5"},
		"the same domains": {rules: none, domains: [2]string{"b.test", "b.test"}, want: "none on vm5"},
	} {
		balancers := []snapshot.Balancer{
			{Name: "vm5", Kind: cmp.Or(c.kind, "haproxy"), Rules: c.rules, Prefixes: []string{"/services/" + cmp.Or(c.service, "web")}},
			{Name: "vm6", Kind: "haproxy", Rules: password, Prefixes: []string{"/services/web"}},
		}
		routes := &snapshot.Routes{Entries: route.Entries{{Name: "a.test", Target: route.Target{First: "web", Share: 100}}}}
		for i, domain := range c.domains {
			if domain != "" {
				limits := route.Limits{{Domains: []string{domain}, Services: []string{"*"}}}
				routes.Reports = append(routes.Reports, route.Report{Name: balancers[i].Name, Limits: limits})
			}
		}
		got := ""
		for _, d := range RuleDifferences(balancers, routes) {
			got = d.Text + " " + d.Action
			if d.Severity != notice {
				t.Errorf("%s: the severity is %s", name, d.Severity)
			}
		}
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRuleAdvice(t *testing.T) {
	balancer := func(name, program string, kinds ...reports.RuleKind) snapshot.Balancer {
		rules := &reports.Rules{Kinds: map[reports.RuleKind]reports.RuleSet{}}
		for _, kind := range kinds {
			rules.Kinds[kind] = reports.RuleSet{Digest: program, Files: []string{"/etc/" + program}}
		}
		return snapshot.Balancer{Name: name, Kind: program, Rules: rules, Prefixes: []string{"/services/web"}}
	}
	for want, balancers := range map[string][]snapshot.Balancer{
		"If vm7 is right, copy the rules in /etc/nginx from there to vm8": {
			balancer("vm6", "haproxy", reports.PasswordRules), balancer("vm7", "nginx", reports.PasswordRules), balancer("vm8", "nginx"),
		},
		"Repeat the join with the right --real-ip": {balancer("vm6", "haproxy", reports.AddressRules), balancer("vm7", "nginx")},
		"If vm6 is right, copy the rules": {
			balancer("vm6", "haproxy", reports.AddressRules, reports.PasswordRules), balancer("vm7", "haproxy"),
		},
	} {
		got := RuleDifferences(balancers, &snapshot.Routes{})
		if len(got) != 1 || !strings.Contains(got[0].Action, want) {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}
