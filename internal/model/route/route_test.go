package route

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
)

func TestParseName(t *testing.T) {
	for text, want := range map[string]Name{
		"Shop.Example.com./API/": "shop.example.com/API", "*.example.com": "*.example.com", "localhost/": "localhost",
		"a.test/.well-known/acme-challenge": "a.test/.well-known/acme-challenge", "xn--bcher-kva.test": "xn--bcher-kva.test", "10.0.0.1": "10.0.0.1",
	} {
		if got, err := ParseName(text); got != want || err != nil {
			t.Errorf("%s: got %q, %v", text, got, err)
		}
	}
	for text, cause := range map[string]string{
		"https://a.test": "scheme", "a.test:8080": "port", "a.*.test": "wildcard", "*a.test": "wildcard", "*": "wildcard", "*.": "wildcard",
		"": "label", "/api": "label", "a..test": "label", "bücher.test": "Punycode", "-a.test": "label", "a_b.test": "label", "a.test\n": "label",
		strings.Repeat("a", 64): "label", strings.Repeat("a.", 127) + "a": "longer", "a.test/" + strings.Repeat("a", 201): "longer",
		"a.test//api": "path", "a.test//": "path", "a.test/a/../b": "path", "a.test/a b": "path", "a.test/%61": "path", "a.test/a;b": "path", "a.test/api/*": "path",
	} {
		if _, err := ParseName(text); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: got %v, want an error about %s", text, err, cause)
		}
	}
}

func TestParseTarget(t *testing.T) {
	for text, want := range map[string]string{
		" web\n": "web", "web=100": "web", "green=10 blue=90": "blue=90 green=10", "blue=90%,green=10%": "blue=90 green=10", "a=0 b=100": "a=0 b=100",
		"": "expected", "a b": "expected", "a=50 b=25 c=25": "expected", "a=90 b": "expected", "web=90": "not 90", "a=90 b=20": "not 110", "a=50 a=50": "twice",
		"Web": "service name", "a;b": "service name", "a=-1 b=101": "whole number", "a=99.5 b=0.5": "whole number",
	} {
		got, err := ParseTarget(text)
		if err == nil && got.String() != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q, %v, want %s", text, got, err, want)
		}
	}
}

func FuzzParseEntry(f *testing.F) {
	f.Add("*.a.test:api", "blue=90 green=10")
	f.Add("from_hosts/a.test", "web\nuse_backend x")
	f.Fuzz(func(t *testing.T, key, value string) {
		e := ParseEntry(key, value)
		if e.Fault != (Fault{}) {
			return
		}
		if !text.ConsistsOf(string(e.Name), "*./_~-") || !text.ConsistsOf(e.Target.String(), "_-= ") {
			t.Fatalf("%+v has a special character", e)
		}
		if dirs.Routes+"/"+key != e.Name.Key() && dirs.Routes+"/"+key != e.Name.HostKey() {
			t.Fatalf("%q is a second key of %s", key, e.Name)
		}
		table := Table{{e.Route, e.Target}, {Route: Route{e.Name + "/x", e.Target, false}}}
		if len(e.Name.Path()) < maxPathLen-2 && !slices.Equal(ReadComments(table.AppendComments(nil)), table) {
			t.Fatalf("comments do not keep %+v", table)
		}
	})
}

func TestLimits(t *testing.T) {
	limits := Limits{
		{Domains: []string{"*.test"}, Services: []string{"web", "app-*"}, FromHosts: true},
		{Domains: []string{"shop.test"}, Services: []string{"blue", "green"}, FromHosts: true},
		{Domains: []string{"shop.test/api"}, Services: []string{"api"}, FromHosts: true},
		{Domains: []string{"www.test", "*.corp.test"}, Services: []string{"web"}},
		{Domains: []string{"{service}.apps.example"}, Services: []string{"*"}, FromHosts: true},
		{Domains: []string{"{service}.apps.test", "{service}.mixed.example"}, Services: []string{"team-*"}, FromHosts: true},
		{Domains: []string{"team-b.mixed.example"}, Services: []string{"web"}},
	}
	for _, c := range []struct {
		name           Name
		target         string
		operator, host Reason
	}{
		{"a.test", "web", "", ""},
		{"a.b.test", "app-1", "", ""},
		{"test", "web", OtherDomain, OtherDomain},
		{"atest", "web", OtherDomain, OtherDomain},
		{"a.test", "db", ServiceDenied, ServiceDenied},
		{"a.test", "db=0 web=100", ServiceDenied, ServiceDenied},
		{"a.test/login", "app-1", "", HostDenied},
		{"*.test", "app-1", "", HostDenied},
		{"shop.test", "app-1", "", HostDenied},
		{"shop.test/cart", "green", "", ""},
		{"shop.test/api", "green", "", HostDenied},
		{"shop.test/api/v2", "api", "", ""},
		{"shop.test/apix", "api", ServiceDenied, ServiceDenied},
		{"www.test", "web", "", HostDenied},
		{"x.corp.test", "web", "", HostDenied},
		{"db.apps.example/x", "db", "", ""},
		{"db.apps.example", "web", ServiceDenied, ServiceDenied},
		{"team-a.apps.test", "team-a", "", ""},
		{"team-a.apps.test", "app-1", "", HostDenied},
		{"other.apps.test", "app-1", "", ""},
		{"team-b.mixed.example/login", "team-b", "", HostDenied},
	} {
		target, _ := ParseTarget(c.target)
		operator, host := limits.Check(Route{c.name, target, false}).Reason, limits.Check(Route{c.name, target, true}).Reason
		if operator != c.operator || host != c.host {
			t.Errorf("%s %s: got %q for the operator and %q for a host", c.name, c.target, operator, host)
		}
	}
}

func TestResolve(t *testing.T) {
	b := Balancer{
		Limits:  Limits{{Domains: []string{"*"}, Services: []string{"blue", "green", "down", "dead", "new", "open", "stops", "fresh", "soon"}, FromHosts: true}},
		Has:     func(service string) bool { return service != "new" && service != "soon" },
		Expects: func(service string) bool { return service == "soon" },
		Readiness: func(service string) Readiness {
			return map[string]Readiness{"blue": Passed, "green": Passed, "open": FailsOpen, "stops": Terminating, "fresh": Unchecked}[service]
		},
	}
	const before = "# lbsync route a blue\n"
	for _, c := range []struct {
		what, previous, operator, host string
		removed, undeleted             bool
		want                           string
		reason                         Reason
	}{
		{what: "a change", previous: before, operator: "green", want: "# lbsync route a green\n"},
		{what: "a lost route", previous: before, want: before, reason: NotInRegistry},
		{what: "a removal", previous: before, removed: true},
		{what: "a lost route outside the limits", previous: "# lbsync route a db\n"},
		{what: "a typo", previous: before, operator: "green=90", want: before, reason: InvalidTarget},
		{what: "an internal service", previous: before, operator: "db", want: before, reason: ServiceDenied},
		{what: "narrower limits", previous: "# lbsync route a db\n", operator: "db", reason: ServiceDenied},
		{what: "a backend that is not there yet", previous: before, operator: "new", want: before, reason: UnknownService},
		{what: "a first route without a backend", operator: "new", want: "# lbsync route a new; serves:\n", reason: UnknownService},
		{what: "a first route whose backend is expected", operator: "soon", reason: AwaitsHost},
		{what: "an expected side beside an unknown one", operator: "new=50 soon=50", reason: AwaitsHost},
		{what: "an expected side beside a known one", operator: "blue=1 soon=99", want: "# lbsync route a blue=1 soon=99; serves:blue\n", reason: UnknownService},
		{what: "a route in use whose backend is expected", previous: "# lbsync route a soon; serves:\n", operator: "soon", want: "# lbsync route a soon; serves:\n", reason: UnknownService},
		{what: "a side without a backend", operator: "blue=1 new=99", want: "# lbsync route a blue=1 new=99; serves:blue\n", reason: UnknownService},
		{what: "an unhealthy side", operator: "blue=0 down=100", want: "# lbsync route a blue=0 down=100; serves:blue=100 down=0\n"},
		{what: "a side that fails open", operator: "blue=1 open=99", want: "# lbsync route a blue=1 open=99; serves:blue=100 open=0\n"},
		{what: "a side that terminates", operator: "blue=1 stops=99", want: "# lbsync route a blue=1 stops=99; serves:blue=100 stops=0\n"},
		{what: "only a side that fails open", operator: "down=99 open=1", want: "# lbsync route a down=99 open=1; serves:down=0 open=100\n"},
		{what: "two last resorts", operator: "open=99 stops=1", want: "# lbsync route a open=99 stops=1; serves:open=0 stops=100\n"},
		{what: "a new unchecked side", previous: before, operator: "blue=1 fresh=99", want: "# lbsync route a blue=1 fresh=99; serves:blue=100 fresh=0\n"},
		{what: "a first route with an unchecked side", operator: "fresh=90 open=10", want: "# lbsync route a fresh=90 open=10; serves:fresh=100 open=0\n"},
		{what: "an unchecked side beside one in use", previous: "# lbsync route a open\n", operator: "fresh=90 open=10", want: "# lbsync route a fresh=90 open=10; serves:fresh=0 open=100\n"},
		{what: "an unchecked side in use", previous: "# lbsync route a blue=1 fresh=99\n", operator: "blue=1 fresh=99", want: "# lbsync route a blue=1 fresh=99\n"},
		{what: "a host's route without a backend", host: "new", reason: AwaitsHost},
		{what: "a host's route before the first check", host: "fresh", reason: AwaitsHost},
		{what: "a host's route in use", previous: "# lbsync route from a host: a fresh\n", host: "fresh", want: "# lbsync route from a host: a fresh\n"},
		{what: "a host's route to dead hosts", host: "dead", want: "# lbsync route from a host: a dead\n"},
		{what: "two unhealthy sides", operator: "dead=10 down=90", want: "# lbsync route a dead=10 down=90\n"},
		{what: "a host's route", host: "green", want: "# lbsync route from a host: a green\n"},
		{what: "the operator against a host", operator: "blue", host: "green", want: before},
		{what: "a host after the registry's loss", previous: before, host: "green", want: before, reason: NotInRegistry},
		{what: "a host after a removal", previous: before, host: "green", removed: true, want: "# lbsync route from a host: a green\n"},
		{what: "a host against a host", previous: "# lbsync route from a host: a blue\n", host: "green", want: "# lbsync route from a host: a blue\n", reason: NotInRegistry},
		{what: "a restored route", operator: "blue", undeleted: true, want: before},
		{what: "a restored route to a service that has ended", operator: "dead", undeleted: true, reason: AwaitsHost},
		{what: "restored, in use", previous: "# lbsync route a dead\n", operator: "dead", undeleted: true, want: "# lbsync route a dead\n"},
		{what: "a comment of the operator's", previous: "# route a blue\n"},
		{what: "a host with shares", host: "blue=50 green=50", reason: InvalidTarget},
	} {
		from := Registry{Removed: map[Name]bool{"a": c.removed}}
		for key, value := range map[string]string{"a": c.operator, "from_hosts/a": c.host} {
			if value != "" {
				e := b.Limits.Apply(ParseEntry(key, value))
				e.IsUndeleted = c.undeleted
				from.Entries = from.Entries.Set(e)
			}
		}
		table := ReadComments([]byte(c.previous))
		for range 2 { // The result is stable.
			var problems []State
			table, problems = Resolve(from, table, b)
			if got := string(table.AppendComments(nil)); got != c.want || append(problems, State{})[0].Reason != c.reason {
				t.Errorf("%s: got %q with %v, want %q with %q", c.what, got, problems, c.want, c.reason)
			}
		}
	}
}

// Each name is decided alone, whatever else the registry and the table have. The changes lead from one table to the next, and a report
// shows the table.
func TestRoutesAreIndependent(t *testing.T) {
	report := Report{Limits: Limits{{Domains: []string{"*"}, Services: []string{"a", "b", "new", "soon"}}}, Services: []string{"a", "b"}}
	b := Balancer{Limits: report.Limits, Has: report.Has, Expects: func(service string) bool { return service == "soon" }, Readiness: report.ReadinessOf}
	keys := rapid.SampledFrom([]string{"x", "x:api", "x-y", "x.y", "*.y", "from_hosts/x", "X", "z"})
	values := rapid.SampledFrom([]string{"a", "b", "a=5 b=95", "new", "soon", "new=5 soon=95", "db", "?"})
	rapid.Check(t, func(t *rapid.T) {
		var table Table
		for step := range 3 {
			var from Registry
			for key, value := range rapid.MapOf(keys, values).Draw(t, fmt.Sprint("registry ", step)) {
				from.Entries = from.Entries.Set(b.Limits.Apply(ParseEntry(key, value)))
			}
			next, problems := Resolve(from, table, b)
			changed := maps.Collect(next.Changes(table))
			for _, name := range []Name{"x", "x/api", "x-y", "x.y", "*.y", "z"} {
				own := Registry{Entries: slices.DeleteFunc(slices.Clone(from.Entries), func(e Entry) bool { return e.Name != name })}
				alone, _ := Resolve(own, slices.DeleteFunc(slices.Clone(table), func(r Rule) bool { return r.Name != name }), b)
				want, _ := alone.Find(name)
				was, _ := table.Find(name)
				if got, _ := next.Find(name); got != want {
					t.Fatalf("%s: got %+v, alone %+v", name, got, want)
				}
				if rule, isChanged := changed[name]; isChanged != (was != want) || isChanged && rule != want {
					t.Fatalf("%s: change %+v from %+v to %+v", name, rule, was, want)
				}
			}
			report.Problems, table = problems, next
			if diff := cmp.Diff(string(table.AppendComments(nil)), string(report.Table(from.Entries).AppendComments(nil))); diff != "" {
				t.Fatalf("-runs +reported\n%s", diff)
			}
		}
	})
}
