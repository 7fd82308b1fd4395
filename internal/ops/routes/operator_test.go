package routes_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/model/route"
)

func TestChangesAndTheirUndo(t *testing.T) {
	t.Parallel()
	const toBlue = "\nTo undo: registry route set a.test blue"
	blue := keys{"a.test": "blue"}
	green := keys{"a.test": "green"}
	claimed := keys{"from_hosts/a.test": "blue"}
	removed := keys{"a.test@removed": ""}
	keeps := lb1.reporting("blue", route.NotInRegistry)
	for _, tt := range []struct {
		when    string
		lb      balancer
		before  keys
		command string
		after   keys
		output  string
	}{
		{"new", lb1, nil, "set *.a.test/x blue", keys{"*.a.test:x": "blue"}, "*.a.test/x: blue\nTo undo: registry route rm '*.a.test/x'"},
		{"changed", lb1, blue, "set a.test green", green, "a.test: green (was blue)" + toBlue},
		{"unchanged, so not checked", lb1.allowing("b.test", "*"), blue, "set a.test blue", blue, "a.test: blue (unchanged)"},
		{"lost and changed", keeps, nil, "set a.test green", green, "a.test: green (was blue)" + toBlue},
		{
			"damaged and changed", lb1.reporting("blue", route.InvalidTarget),
			keys{"a.test": "?"},
			"set a.test green", green,
			"a.test: green (was blue)" + toBlue,
		},
		{
			"a host's is overridden", lb1, claimed, "set a.test green",
			keys{"a.test": "green", "from_hosts/a.test": "blue"},
			"a.test: green (was blue, created by a host)" + toBlue,
		},

		{"removed", lb1, blue, "rm a.test", removed, "a.test: removed (was blue)" + toBlue},
		{"removed again", lb1, removed, "rm a.test", removed, "a.test: removed"},
		{"removed by its key", lb1, blue, "rm /_routes/a.test", removed, "a.test: removed (was blue)" + toBlue},
		{"a host's is removed", lb1, claimed, "rm a.test", removed, "a.test: removed (was blue, created by a host)" + toBlue},
		{"lost and removed", keeps, nil, "rm a.test", removed, "a.test: removed (was blue)" + toBlue},
		{"perhaps one of many lost ones", keeps.truncated(), nil, "rm b.test", keys{"b.test@removed": ""}, "b.test: removed"},
		{
			"an invalid key", lb1,
			keys{"A.test": "blue"},
			"rm /_routes/A.test", nil,
			"/_routes/A.test: removed\nTo undo: registry set /_routes/A.test blue",
		},
		{"an unprintable key", lb1, keys{"x\x1by": "blue"}, `rm /_routes/x\x1by`, nil, `/_routes/x\x1by: removed`},
	} {
		inSite(t, tt.when, func(s *site) {
			s.publish(tt.lb)
			s.setRoutes(tt.before)
			c := s.start(tt.command)
			c.ends(succeeds, "")
			if got := c.output.String(); got != tt.output+"\n" {
				s.Errorf("it prints %q, want %q", got, tt.output)
			}
			s.wantRoutes(tt.after)
		})
	}
}

func TestOnlyRoutesAreRemoved(t *testing.T) {
	t.Parallel()
	for when, name := range map[string]string{
		"an unknown name":        "b.test",
		"a path below a route":   "a.test/api",
		"a tombstone":            "/_routes/c.test@removed",
		"a key outside /_routes": "/_routes/../web/one",
		"the hosts' directory":   "/_routes/from_hosts",
	} {
		inSite(t, when, func(s *site) {
			before := keys{"from_hosts/a.test": "blue", "c.test@removed": ""}
			s.setRoutes(before)
			s.set("/web/one", hostAddr)
			s.publish(lb1.reporting("", route.AwaitsHost).truncated())
			s.start("rm "+name).ends(refuses, "not found")
			s.wantRoutes(before)
		})
	}
}

func TestOrderOfARemoval(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		why    string
		lb     balancer
		before keys
		writes string
	}{
		{
			"no request follows the hidden route of a host", lb1,
			keys{"a.test": "blue", "from_hosts/a.test": "green"},
			"PUT a.test@removed, DELETE from_hosts/a.test, DELETE a.test",
		},
		{
			"a node that is down may have a lost route", lb1.reporting("blue", route.NotInRegistry), nil,
			"PUT a.test@removed, PUT a.test, DELETE a.test",
		},
	} {
		inSite(t, tt.why, func(s *site) {
			s.publish(tt.lb)
			s.setRoutes(tt.before)
			var writes []string
			s.Source = s.observed(func(method, key string) {
				if method != http.MethodGet {
					writes = append(writes, method+" "+strings.TrimPrefix(key, "/_routes/"))
				}
			})
			s.start("rm a.test").ends(succeeds, "")
			if !slices.Equal(writes, strings.Split(tt.writes, ", ")) {
				s.Errorf("got %q, want %s", writes, tt.writes)
			}
		})
	}
}

func TestDirectoryInPlaceOfARoute(t *testing.T) {
	t.Parallel()
	inSite(t, "it goes with its last key", func(s *site) {
		s.publish(lb1)
		s.setRoutes(keys{"a.test/api": "blue"})
		s.start("set a.test blue").ends(refuses, "is a directory")
		s.start("rm /_routes/a.test/api").ends(succeeds, "removed")
		s.start("set a.test blue").ends(succeeds, "")
	})
}

// In each row, lb2 can serve the route, and something is said about lb1, or not.
func TestWarningsWithoutAWait(t *testing.T) {
	t.Parallel()
	unrouted := func(service string) func(*site) {
		return func(s *site) {
			s.turnRoutesOff(lb1)
			s.serve(lb1, service, "/services/"+service)
		}
	}
	for _, tt := range []struct {
		when    string
		prepare func(*site)
		warning string
	}{
		{"it lacks the service", func(s *site) { s.publish(lb1.withoutGreen()) }, "Warning:  lb1: the load balancer has no HTTP"},
		{"it is silent", func(s *site) { s.publish(lb1.silent()) }, "Warning:  lb1: its lbsync is not reporting"},
		{"it has other domains", func(s *site) { s.publish(lb1.allowing("b.test", "*")) }, ""},
		{"it has the service without routes", unrouted("green"), "Note:  routes are off on lb1"},
		{"it has another service without routes", unrouted("db"), ""},
	} {
		inSite(t, tt.when, func(s *site) {
			s.publish(lb2)
			tt.prepare(s)
			c := s.start("set a.test green")
			c.ends(succeeds, tt.warning)
			if tt.warning == "" && strings.Contains(c.output.String(), "lb1") {
				s.Error(c.output.String())
			}
		})
	}
}
