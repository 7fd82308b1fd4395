package routes_test

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/route"
	"rollcall/internal/ops/routes"
	"rollcall/lbsync/lbtest"
)

func TestParseClaims(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ texts, names, err string }{
		{"a.test, b.test/api,", "[a.test b.test/api]", "<nil>"},
		{"a.test,A.test.", "[a.test]", "<nil>"},
		{"*.a.test,b.test", "[b.test]", "hosts cannot create wildcard routes"},
		{"https://a.test,b.test", "[b.test]", "without a scheme"},
	} {
		names, err := routes.ParseClaims(strings.Split(tt.texts, ","))
		if fmt.Sprint(names) != tt.names || !strings.Contains(fmt.Sprint(err), tt.err) {
			t.Errorf("%s: got %v and %v, want %s and %s", tt.texts, names, err, tt.names, tt.err)
		}
	}
}

// claim returns the claims of a host in a directory that asks for a.test.
func (s *site) claim(src snapshot.Source, dir string) (*routes.Claims, *lbtest.Log) {
	log, logger := lbtest.NewLog(s.T)
	return routes.NewClaims(src, dir, []route.Name{"a.test"}, logger), log
}

// try makes up to ten attempts, as an agent does.
func (s *site) try(claims *routes.Claims) {
	for range 10 {
		due, isOpen := claims.Next()
		if !isOpen {
			return
		}
		time.Sleep(time.Until(due))
		claims.Try(s.Context())
	}
}

// A host asks for a.test. The load balancers follow /services/green as green, and /frontends as blue.
func TestWhichRoutesAHostCreates(t *testing.T) {
	t.Parallel()
	const (
		green    = "/services/green"
		created  = "route created"
		taken    = "route exists with another target"
		stranger = "no load balancer with routes has this host's service"
	)
	for _, tt := range []struct {
		when, dir string
		balancers balancers
		before    keys
		// creates is the target of the new route. logs is in the only line of the log.
		creates, logs string
	}{
		{"the name is free", green, balancers{lb1}, nil, "green", created},
		{"the route was removed", green, balancers{lb1}, keys{"a.test@removed": ""}, "green", created},
		{"an invalid key is below the name", green, balancers{lb1}, keys{"a.test/api": "blue"}, "green", created},
		{"the host is in a subdirectory", green + "/zone1", balancers{lb1}, nil, "green", created},
		{"lbsync.yaml names the service", "/frontends", balancers{lb1}, nil, "blue", created},
		{"a feed reports no hosts", "/apps/blue", balancers{lb1.feed()}, nil, "blue", created},
		{"one of two has from_hosts", green, balancers{lb1.allowing("*", "*"), lb2}, nil, "green", created},

		{"nobody has from_hosts", green, balancers{lb1.allowing("*", "*")}, nil, "", "does not allow hosts of green"},
		{"routes are off", green, nil, nil, "", stranger},
		{"only the directory's name is that of a service", "/staging/green", balancers{lb1}, nil, "", stranger},
		{"the service is not loaded", green, balancers{lb1.withoutGreen()}, nil, "", stranger},
		{"an invalid key is in the way", green, balancers{lb1}, keys{"from_hosts/a.test/api": "blue"}, "", "failed to create route"},

		{"its service has the route", green, balancers{lb1}, keys{"from_hosts/a.test": "green"}, "", ""},
		{"its renamed service has the route", "/frontends", balancers{lb1}, keys{"a.test": "blue"}, "", ""},
		{"another service was first", green, balancers{lb1}, keys{"from_hosts/a.test": "blue"}, "", taken},
		{"the operator has the name", green, balancers{lb1}, keys{"a.test": "blue"}, "", taken},
		{"nobody knows its service's name yet", "/frontends", nil, keys{"a.test": "blue"}, "", stranger},
		{"its route was lost", green, balancers{lb1.reporting("green", route.NotInRegistry)}, nil, "green", created},
		{"another's route was lost", green, balancers{lb1, lb2.reporting("blue", route.NotInRegistry)}, nil, "", "still routes it to blue"},
	} {
		inSite(t, tt.when, func(s *site) {
			s.setRoutes(tt.before)
			for _, b := range tt.balancers {
				s.publish(b)
				s.serve(b, "green", green)
				s.serve(b, "blue", "/frontends")
			}
			claims, log := s.claim(s.Source, tt.dir)
			s.try(claims)
			want := keys{}
			maps.Copy(want, tt.before)
			if tt.creates != "" {
				want["from_hosts/a.test"] = tt.creates
			}
			s.wantRoutes(want)
			isOnlyLine := len(log.Lines()) == 1 && log.Has(tt.logs)
			if tt.logs == "" && log.String() != "" || tt.logs != "" && !isOnlyLine {
				s.Errorf("want only %q in the log", tt.logs)
			}
		})
	}
}

// A host of green has asked for a.test, and then the key disappears.
func TestWhenAHostAsksAgain(t *testing.T) {
	t.Parallel()
	asksFor := func(names ...route.Name) func(*routes.Claims) {
		return func(c *routes.Claims) { c.Want(names) }
	}
	for _, tt := range []struct {
		when, owner string
		event       func(*routes.Claims)
		want        keys
	}{
		{"not by itself", "green", func(*routes.Claims) {}, nil},
		{"when it registers again", "green", (*routes.Claims).Reopen, keys{"from_hosts/a.test": "green"}},
		{"never if another service was first", "blue", (*routes.Claims).Reopen, nil},
		{"only for the new name of new settings", "green", asksFor("a.test", "b.test"), keys{"from_hosts/b.test": "green"}},
	} {
		inSite(t, tt.when, func(s *site) {
			s.publish(lb1)
			s.serve(lb1, "green", "/services/green")
			s.set("/_routes/from_hosts/a.test", tt.owner)
			claims, _ := s.claim(s.Source, "/services/green")
			s.try(claims)
			s.remove("/_routes/from_hosts/a.test")
			tt.event(claims)
			s.try(claims)
			s.wantRoutes(tt.want)
		})
	}
}

func TestRacesOfAClaim(t *testing.T) {
	t.Parallel()
	inSite(t, "another service writes first", func(s *site) {
		s.publish(lb1)
		s.serve(lb1, "green", "/services/green")
		competing := keys{"from_hosts/a.test": "blue"}
		claims, _ := s.claim(s.observed(func(method, _ string) {
			if method == http.MethodPut {
				s.setRoutes(competing)
			}
		}), "/services/green")
		s.try(claims)
		s.wantRoutes(competing)
	})
	inSite(t, "the load balancer gets the service a moment later", func(s *site) {
		s.publish(lb1)
		claims, log := s.claim(s.Source, "/services/green")
		time.AfterFunc(time.Second, func() { s.serve(lb1, "green", "/services/green") })
		s.try(claims)
		s.wantRoutes(keys{"from_hosts/a.test": "green"})
		if log.Has("WARN") {
			s.Error("the agent has warned")
		}
	})
}

func TestRefusedClaimPauses(t *testing.T) {
	t.Parallel()
	inSite(t, "an early attempt makes no request", func(s *site) {
		requests := 0
		claims, _ := s.claim(s.observed(func(string, string) { requests++ }), "/services/green")
		claims.Try(s.Context())
		first := requests
		claims.Try(s.Context())
		if requests != first {
			s.Errorf("it makes %d", requests-first)
		}
	})
}
