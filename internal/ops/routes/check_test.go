package routes_test

import (
	"testing"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/healthcheck"
	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
	"rollcall/registry/client"
)

// written stands in a table where a refusal has its cause.
const written = ""

// wantSet sets a route that the registry does not have yet. A refusal must leave all keys as they were.
func (s *site) wantSet(args, refusal string) {
	s.Helper()
	before := s.routes()
	c := s.start("set " + args)
	if refusal != written {
		c.ends(refuses, refusal)
		s.wantRoutes(before)
		return
	}
	<-c.done
	for key, value := range s.routes() {
		if value != before[key] {
			return
		}
	}
	s.Errorf("the route was not written: %v", c.err)
}

// Before each row, a.test and *.a.test lead to blue.
func TestWhichRoutesAreWritten(t *testing.T) {
	t.Parallel()
	const (
		outage    = "requests that blue serves now would get 503 on lb1"
		unhealthy = "service green has no healthy host"
	)
	dead := lb1.green(route.Unready)
	nginx := lb2.kind("nginx")
	for _, tt := range []struct {
		when         string
		balancers    balancers
		set, refusal string
	}{
		{"all is well", balancers{lb1, lb2}, "a.test green", written},
		{"routes are off", nil, "a.test green", "no load balancer takes routes; in lbsync.yaml, add"},
		{"HAProxy may be too old for routes", nil, "a.test green", "HAProxy must be 2.6 or later"},
		{"routes are off, with force", nil, "a.test green --force", written},
		{"nobody reports", balancers{lb1.silent()}, "a.test green", "--forget lb1.00000001"},

		{"nobody lists the domain", balancers{lb1.allowing("b.test", "*")}, "a.test green", "does not list the domain); add a rule"},
		{"nobody allows the service", balancers{lb1.allowing("*", "blue")}, "a.test green", "does not allow service green"},
		{"one of two allows it", balancers{lb1.allowing("*", "blue"), lb2}, "a.test green --wait", written},
		{"it is dead where it is not allowed", balancers{dead.allowing("b.test", "*"), lb2}, "a.test green --wait", written},

		{"a typo", balancers{lb1}, "a.test gren", "did you mean green?"},
		{"a typo in a side without a share", balancers{lb1}, "a.test blue=100 gren=0", "did you mean green?"},
		{"one lacks the service and keeps its route", balancers{lb1.withoutGreen(), lb2}, "a.test green", written},
		{"one lacks the service of a longer path", balancers{lb1.withoutGreen(), lb2}, "a.test/api green", outage},
		{"a wait needs the service everywhere", balancers{lb1.withoutGreen(), lb2}, "a.test green --wait", "has no HTTP service green"},

		{"a dead service replaces a route", balancers{dead, lb2}, "a.test green", outage},
		{"a dead service takes from a shorter path", balancers{dead}, "a.test/api green", outage},
		{"a dead service takes from a wildcard", balancers{dead}, "x.a.test green", outage},
		{"a dead service replaces a wildcard", balancers{dead}, "*.a.test green", outage},
		{"a dead service takes from the default backend", balancers{dead}, "new.test green", unhealthy},
		{"a dead service, with force", balancers{dead}, "a.test green --force", written},
		{"a dead side has no share", balancers{dead}, "a.test blue=100 green=0 --wait", written},
		{"the other side stands in for a dead one", balancers{dead}, "a.test blue=0 green=100", written},
		{"a wait needs each side with a share", balancers{dead}, "a.test blue=90 green=10 --wait", unhealthy},
		{"an ACME client listens later", balancers{dead}, "a.test/.well-known/acme-challenge green --wait", written},
		{"a stopped one knows no health", balancers{dead.stopped(), lb2}, "a.test green --wait", written},
		{"the service fails open", balancers{lb1.green(route.FailsOpen)}, "a.test green", unhealthy},
		{"the service is overloaded", balancers{lb1.green(route.Busy)}, "a.test green", unhealthy},
		{"the service shuts down", balancers{lb1.green(route.Terminating)}, "a.test green", unhealthy},
		{"the service is unchecked", balancers{lb1.green(route.Unchecked)}, "a.test green", "has passed a check yet"},

		// nginx only connects to hosts, so it cannot say whether they would pass the check of an HAProxy.
		{"the only HAProxy is silent", balancers{lb1.silent(), nginx}, "a.test green --wait", "health of service green is unknown on lb1"},
		{"it is silent, without a wait", balancers{lb1.silent(), nginx}, "a.test green", written},
		{"it is silent, and no service gets its first clients", balancers{lb1.silent(), nginx}, "a.test blue=100 green=0 --wait", written},
		{"an HAProxy speaks for a silent one", balancers{lb1.silent(), lb2.kind("haproxy")}, "a.test green --wait", written},
		{"a stopped HAProxy does not", balancers{lb1.silent(), lb2.stopped()}, "a.test green --wait", "is unknown on lb1"},
		{"an nginx speaks for a silent nginx", balancers{lb1.kind("nginx").silent(), nginx}, "a.test green --wait", written},
	} {
		inSite(t, tt.when, func(s *site) {
			s.setRoutes(keys{"a.test": "blue", "*.a.test": "blue"})
			s.publish(tt.balancers...)
			s.wantSet(tt.set, tt.refusal)
		})
	}
}

// Before each row, blue and green have half of the clients each.
func TestFailingServiceGetsNoMoreClients(t *testing.T) {
	t.Parallel()
	const failing = "most requests to service green fail or hang on lb1"
	for _, tt := range []struct {
		when         string
		lb           balancer
		green        traffic.Service
		set, refusal string
	}{
		{"most requests fail", lb1, traffic.Service{Verdict: traffic.Failing}, "blue=49 green=51", failing},
		{"requests hang", lb1, traffic.Service{Verdict: traffic.Hanging}, "green", failing},
		{"some requests fail", lb1, traffic.Service{Verdict: traffic.Degraded}, "green", written},
		{"the outage is over", lb1, traffic.Service{Verdict: traffic.Failing, Past: true}, "green", written},
		{"a step back", lb1, traffic.Service{Verdict: traffic.Failing}, "blue=90 green=10", written},
		{"the same share", lb1.with("blue", "green", "red"), traffic.Service{Verdict: traffic.Failing}, "green=50 red=50", written},
		{"the load balancer has stopped", lb1.stopped(), traffic.Service{Verdict: traffic.Failing}, "green", written},
		{"with force", lb1, traffic.Service{Verdict: traffic.Failing}, "green --force", written},
	} {
		inSite(t, tt.when, func(s *site) {
			s.setRoutes(keys{"a.test": "blue=50 green=50"})
			s.publish(tt.lb)
			counted := traffic.Summary{Name: lb1.Name, Config: lb1.Config, Member: lb1.Member}
			counted.Services = map[string]traffic.Service{"green": tt.green}
			s.set(traffic.Dir(root)+"/lb1", counted.Text())
			s.wantSet("a.test "+tt.set, tt.refusal)
		})
	}
}

// In each row, lb1 is in order after three seconds.
func TestWhichObjectionsAreWaitedOut(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		when      string
		balancers balancers
		flags     string
		want      exit
	}{
		{"a first check, even without a wait", balancers{lb1.green(route.Unchecked)}, "", succeeds},
		{"a dead service without a wait", balancers{lb1.green(route.Unready)}, "", refuses},
		{"a dead service", balancers{lb1.green(route.Unready)}, "--wait", succeeds},
		{"a missing service", balancers{lb1.withoutGreen()}, "--wait", succeeds},
		{"a silent load balancer", balancers{lb1.silent()}, "--wait", succeeds},
		{"a missing rule needs an operator", balancers{lb1.allowing("b.test", "*")}, "--wait", refuses},
		{"a silent one may have the rule", balancers{lb1.silent(), lb2.allowing("b.test", "*")}, "--wait", succeeds},
	} {
		inSite(t, tt.when, func(s *site) {
			s.publish(tt.balancers...)
			c := s.start("set a.test green " + tt.flags)
			time.Sleep(3 * time.Second)
			if target, isSet := s.routes()["a.test"]; isSet {
				s.Errorf("the route leads to %s already", target)
			}
			s.publish(lb1)
			for _, other := range tt.balancers[1:] {
				s.answer(other, "", route.OtherDomain)
			}
			s.answer(lb1, "green", "")
			c.ends(tt.want, "")
		})
	}
}

const host = "/services/green/one"

// register writes the entry of the host with a TTL, as an agent does.
func (s *site) register() {
	if _, err := s.Client.Set(s.Context(), host, hostAddr, client.SetOptions{TTL: time.Hour}); err != nil {
		s.Fatal(err)
	}
}

func (s *site) agentAnswers(answer func(question string) healthcheck.Message) {
	message, _, _ := s.Value(s.Context(), healthcheck.Key(host))
	if id := healthcheck.Parse(message).Question; id != "" {
		s.set(healthcheck.Key(host), answer(id).Value())
	}
}

// A report may rest on a check of the previous release. In each row, lb1 reports the host green/one as healthy.
func TestWaitAsksTheAgentForANewCheck(t *testing.T) {
	t.Parallel()
	passes := func(id string) healthcheck.Message { return healthcheck.Message{Passed: []string{id}} }
	gets500 := func(id string) healthcheck.Message { return healthcheck.Message{Pending: []string{id}, Cause: "500"} }
	for _, tt := range []struct {
		when, target, flags string
		agent               func(question string) healthcheck.Message
		want                exit
		text                string
	}{
		{"the check passes", "green", "--wait", passes, succeeds, "serves green"},
		{"the check fails", "green", "--wait", gets500, refuses, "green/one: its health check fails (500)"},
		{"force writes the route, but confirms nothing", "green", "--wait --force", gets500, fails, "its health check fails"},
		{"the side has no share", "blue=100 green=0", "--wait", gets500, succeeds, ""},
		{"without a wait", "green", "", gets500, succeeds, ""},
	} {
		inSite(t, tt.when, func(s *site) {
			s.publish(lb1)
			s.serve(lb1, "green", "/services/green", "one")
			s.register()
			c := s.start("set a.test " + tt.target + " " + tt.flags)
			for range limit / time.Second {
				s.agentAnswers(tt.agent)
				s.answer(lb1, tt.target, "")
				time.Sleep(time.Second)
			}
			c.ends(tt.want, tt.text)
		})
	}
	inSite(t, "a deploy during the wait needs another check", func(s *site) {
		s.publish(lb1)
		s.serve(lb1, "green", "/services/green", "one")
		s.register()
		c := s.start("set a.test green --wait")
		s.agentAnswers(passes)
		time.Sleep(time.Second)
		s.set(drain.Key(host), "{}")
		s.answer(lb1, "green", "")
		time.Sleep(time.Second)
		s.remove(drain.Key(host))
		for range limit / time.Second {
			s.agentAnswers(gets500)
			time.Sleep(time.Second)
		}
		c.ends(fails, "its health check fails")
	})
}

// In each row, lb1 reports green as healthy, but its only entry, "one", is down.
func TestWaitWithoutAnEntryThatIsUp(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ when, name, serving, refusal string }{
		{"the report is outdated", "a.test", "one", "too few hosts of green are up"},
		{"a held host or one of a second site serves", "a.test", "other", written},
		{"an ACME client listens later", "a.test/.well-known/acme-challenge", "one", written},
	} {
		inSite(t, tt.when, func(s *site) {
			s.publish(lb1)
			s.serve(lb1, "green", "/services/green", tt.serving)
			s.set("/services/green/one", `{"addr":"127.0.0.3:80","state":"down"}`)
			s.wantSet(tt.name+" green --wait", tt.refusal)
		})
	}
}
