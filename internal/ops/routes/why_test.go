package routes_test

import (
	"fmt"
	"strings"
	"testing"

	"rollcall/internal/model/route"
	"rollcall/internal/ops/routes"
)

func TestParseRequest(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{
		"https://a.test":           "{a.test /}",
		"HTTP://A.test:80/api?x=1": "{A.test:80 /api}",
		"http://a.test/%61pi":      "{a.test /%61pi}", // Paths are compared as sent.
		"http://a.test//x/../api":  "{a.test //x/../api}",
		"https:///x":               "host name required",
		"https://a.test/%zz":       "invalid URL",
	} {
		if got := fmt.Sprint(routes.ParseRequest(url)); !routes.IsURL(url) || !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", url, got, want)
		}
	}
}

// wantWhy checks the explanation of a request for a.test/api.
func (s *site) wantWhy(text string) {
	s.Helper()
	e, err := routes.Explain(s.Context(), s.Source, routes.Request{Host: "a.test", Path: "/api"})
	if err != nil || !strings.Contains(e.String(), text) {
		s.Errorf("want %q, got %v:\n%s", text, err, e)
	}
}

func TestWhereARequestGoes(t *testing.T) {
	t.Parallel()
	green := keys{"a.test": "green"}
	split := keys{"a.test": "blue=90 green=10"}
	nested := keys{"a.test": "blue", "a.test:api": "green"}
	dead := lb1.green(route.Unready)
	for _, tt := range []struct {
		when      string
		balancers balancers
		routes    keys
		text      string
	}{
		{"routes are off", nil, green, "No load balancer takes routes"},
		{"no route", balancers{lb1}, nil, "no route matches; the load balancer's own configuration decides"},
		{"all do the same", balancers{lb1, lb2}, nested, "lb1, lb2: route a.test/api -> green\n"},
		{"they differ", balancers{lb1, lb2.allowing("*", "blue")}, nested, "\nlb2: route a.test -> blue\n"},
		{"a host's route", balancers{lb1}, keys{"from_hosts/a.test": "green"}, "green, created by a host"},
		{"a split", balancers{lb1}, split, "blue gets 90% of the clients\n  green gets 10% of the clients"},

		{"a dead side", balancers{dead}, split, "blue gets 100% of the clients\n  service green has no healthy host"},
		{"a dead service", balancers{dead}, nested, "503 from route a.test/api -> green\n  service green has no healthy host"},
		{"a missing service", balancers{lb1.withoutGreen()}, green, "503 from route a.test -> green\n  the load balancer has no HTTP"},
		{"failing open", balancers{lb1.green(route.FailsOpen)}, green, "green gets 100% of the clients as a last resort"},

		{"a better match is denied", balancers{lb1.allowing("*", "blue")}, nested, "route a.test/api would match, but is refused"},
		{"a worse match is denied", balancers{lb1.allowing("*", "green")}, nested, "green gets 100% of the clients\nYour own rules"},
		{"the route waits", balancers{lb1.withoutGreen().reporting("", route.AwaitsHost)}, green, "would match; it takes effect once"},
		{"the route is lost", balancers{lb1.reporting("blue", route.NotInRegistry)}, nil, "the route is kept although"},
		{"the change waits", balancers{lb1.withoutGreen().reporting("blue", route.UnknownService)}, green, "this is the previous target"},
		{"an own rule wins", balancers{lb1.reporting("green", route.Shadowed)}, green, "\n  the load balancer's own configuration takes"},

		{"silent", balancers{lb1.silent()}, green, "lb1: unknown: its lbsync is not reporting"},
		{"stopped", balancers{dead.stopped()}, green, "green gets 100% of the clients\n  the load balancer is stopped"},
		{"stopped is no 503", balancers{dead.stopped()}, green, "lb1: route a.test"},
		{"an error", balancers{lb1.failing("disk full")}, green, "earlier routes may still apply"},
		{"a feed", balancers{lb1.feed()}, green, "its readers cannot be seen"},
	} {
		inSite(t, tt.when, func(s *site) {
			s.publish(tt.balancers...)
			s.setRoutes(tt.routes)
			s.wantWhy(tt.text)
		})
	}
}

func TestExplanationNamesHosts(t *testing.T) {
	t.Parallel()
	inSite(t, "ten of that service on that load balancer", func(s *site) {
		s.publish(lb1)
		s.setRoutes(keys{"a.test": "green"})
		s.serve(lb1, "green", "/services/green", strings.Fields("a b c d e f g h i j k l")...)
		s.serve(lb1, "blue", "/services/blue", "m")
		s.serve(lb2, "green", "/services/green", "n")
		s.wantWhy("of the clients\n    a " + hostAddr)
		s.wantWhy(`and 2 more; run "registry hosts green"`)
	})
}
