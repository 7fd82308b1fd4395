package e2e

import (
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// A routeCase says what happens to the only host of a canary, who gets the route's requests then, and what the commands have to say.
type routeCase struct {
	name string
	at   []string // balancers
	make func(*answersSite)

	// canary and other say whether the canary and the other side get requests.
	canary, other bool
	// health is the route's in status.
	health string
	// shift is the exit code of a change to the canary.
	shift int
}

var routeCases = []routeCase{
	{name: "passes", at: anyKind, make: func(*answersSite) {}, canary: true, other: true, health: "ok"},
	{name: "says down", at: anyKind, make: func(s *answersSite) { s.set(`"state":"down"`) }, other: true, health: "degraded", shift: 4},
	{name: "is terminating", at: anyKind, make: func(s *answersSite) { s.set(`"state":"drain"`) }, other: true, health: "degraded", shift: 4},
	{name: "drained", at: anyKind, make: (*answersSite).drain, other: true, health: "degraded", shift: 4},
	{
		name: "fails the check", at: withChecks, other: true, health: "degraded", shift: 4,
		make: func(s *answersSite) { s.host.SetUnready(true) },
	},
	{
		name: "has a closed port", at: anyKind, other: true, health: "degraded", shift: 4,
		make: func(s *answersSite) { nodetest.Set(s.t, s.Client, s.host.Key, "127.0.3.2:"+lbtest.FreePort(s.t)) },
	},
	{
		name: "says down, and the other side is drained", at: anyKind, canary: true, health: "degraded", shift: 4,
		make: func(s *answersSite) { s.set(`"state":"down"`); s.mustRun(s.t, "drain", s.other.Key) },
	},
}

// testRouteAnswers is the part of TestOneAnswer for a route with two sides.
func testRouteAnswers(t *testing.T, kind, check string) {
	t.Helper()
	s := newAnswersSite(t, testsite.Options{Services: []string{"web", "canary"}}, check)
	must(t, s.lb.Start(t.Context()))
	for _, want := range routeCases {
		if slices.Contains(want.at, kind) {
			t.Run(want.name, func(t *testing.T) {
				s.t = t
				s.resetRoute(t)
				want.make(s)
				s.verifyRoute(t, want)
			})
		}
	}
}

// resetRoute gives each side its share. Both get requests as soon as the wait says so.
func (s *answersSite) resetRoute(t *testing.T) {
	t.Helper()
	s.repair(t, s.other)
	s.repair(t, s.host)
	s.mustRun(t, "route", "set", laneName, "web=50", "canary=50", "--wait", answersTimeout.String())
	if canary, other, failed := s.visitRoute(t); canary == 0 || other == 0 || failed > 0 {
		t.Fatalf("after the wait, the canary has %d requests, the other side %d, and %d fail", canary, other, failed)
	}
}

// visitRoute sends a request from each of 40 addresses, and counts which host answers.
func (s *answersSite) visitRoute(t *testing.T) (canary, other, failed int) {
	t.Helper()
	for range 40 {
		v := testsite.Visitor{IP: testsite.VisitorIP(rand.N(64_000)), Name: laneName, Method: http.MethodPost, Timeout: answersTimeout}
		visit := v.Visit(t.Context(), s.lb.Port)
		if visit.Status == 0 {
			t.Fatal(visit.Body)
		}
		switch visit.Result {
		case s.host.Name:
			canary++
		case s.other.Name:
			other++
		default:
			failed++
		}
	}
	return canary, other, failed
}

// routeHealth returns what status says of the only route.
func (s *answersSite) routeHealth(t *testing.T) string {
	t.Helper()
	var status struct{ Routes []struct{ Health string } }
	out, _ := s.Command(t.Context(), "status", "--json").Output() // Problems set the exit code.
	if err := json.Unmarshal(out, &status); err != nil || len(status.Routes) != 1 {
		t.Fatalf("%v in %s", err, out)
	}
	return status.Routes[0].Health
}

func (s *answersSite) verifyRoute(t *testing.T, want routeCase) {
	t.Helper()
	var canary, other, failed int
	health := ""
	defer func() {
		if t.Failed() {
			t.Logf("the canary has %d requests, the other side %d, and %d fail; status says %q", canary, other, failed, health)
		}
	}()
	pollSlowly(t, answersTimeout, "requests and status agree with the situation", func() bool {
		if health = s.routeHealth(t); health != want.health {
			return false
		}
		canary, other, failed = s.visitRoute(t)
		return canary > 0 == want.canary && other > 0 == want.other && failed == 0
	})
	limit := "1s" // A refusal waits for a healthy host that long.
	if want.shift == 0 {
		limit = answersTimeout.String()
	}
	code, out := s.ask(t.Context(), "route", "set", laneName, "canary", "--wait", limit)
	canary, other, failed = s.visitRoute(t)
	isShifted := want.shift == 0
	if code != want.shift || failed > 0 || canary > 0 != want.canary || other > 0 != (want.other && !isShifted) {
		t.Errorf("a change to the canary: exit code %d, want %d: %s", code, want.shift, out)
	}
}
