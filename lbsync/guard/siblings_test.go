package guard

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
)

// What agents write.
const (
	passes   = ""
	errs     = "HTTP status 500 Internal Server Error"
	stalls   = "timed out after 2s"
	lags     = "timed out after 2s, but answers later"
	hangs    = "no response for 1m0s"
	declines = "HTTP status 429 Too Many Requests"
	limits   = "HTTP status 429 Too Many Requests with Retry-After"
)

// report has the agents of some hosts write the result of their checks.
func (r *run) report(cause string, hosts ...int) {
	r.t.Helper()
	for _, n := range hosts {
		c := pool.Member{Key: hostKey(n), Server: hostServer(n), Check: cause, Value: cause}
		if cause != passes {
			c.Server.State = pool.Down
		}
		r.view[n] = c
	}
	r.observe()
	r.respond()
}

// respond answers the probes as the hosts answer their checks.
func (r *run) respond() {
	r.t.Helper()
	answers := map[string]Answer{errs: AnswerError, stalls: AnswerTimeout, lags: AnswerTimeout, hangs: AnswerTimeout}
	r.decide()
	for _, n := range r.named {
		r.g.Answered(r.now, hostAddr(n), answers[r.view[n].Check].presumed(true))
	}
}

// A reporting is a step of a story: after some milliseconds, hosts report a result, and then others get requests. Hosts are digits.
type reporting struct {
	after               int
	hosts, cause, serve string
}

func digits(s string) (hosts []int) {
	for _, d := range s {
		hosts = append(hosts, int(d-'0'))
	}
	return hosts
}

func TestComparisonWithSiblings(t *testing.T) {
	plain, sticky, strict := Backend{}, Backend{Sticky: true}, Backend{Strict: true}
	nginx := sticky.Join(strict)
	for name, tt := range map[string]struct {
		backend Backend
		size    int
		story   []reporting
	}{
		"one hangs":              {plain, 2, []reporting{{0, "1", stalls, "2"}}},
		"half hang":              {plain, 4, []reporting{{0, "12", stalls, "34"}}},
		"one hangs behind nginx": {nginx, 2, []reporting{{0, "1", stalls, "12"}, {after: 550, serve: "2"}}},
		"most are busy":          {strict, 4, []reporting{{0, "12", stalls, "34"}, {300, "3", stalls, "1234"}, {after: 50_000, serve: "1234"}}},
		"most hang for good":     {plain, 4, []reporting{{0, "123", stalls, "1234"}, {60_000, "123", hangs, "4"}}},
		"busy with a sorry page": {Backend{Fallback: true}, 1, []reporting{{0, "1", stalls, "1"}, {60_000, "1", hangs, ""}}},
		"queues grow and shrink": {plain, 2, []reporting{
			{0, "1", lags, "12"}, {12_000, "2", lags, "12"}, {30_000, "2", passes, "12"}, {after: 4900, serve: "12"}, {after: 100, serve: "2"},
		}},
		"one hangs after a pause":    {plain, 2, []reporting{{0, "12", stalls, "12"}, {9000, "2", passes, "2"}}},
		"one hangs, one gets slow":   {plain, 2, []reporting{{0, "1", stalls, "2"}, {9000, "2", lags, "2"}, {9000, "1", lags, "12"}}},
		"one is slow":                {plain, 3, []reporting{{0, "1", lags, "123"}, {after: 15_000, serve: "23"}}},
		"most limit the rate":        {plain, 3, []reporting{{0, "12", limits, "123"}, {after: 60_000, serve: "123"}}},
		"a new host under overload":  {plain, 2, []reporting{{0, "12", lags, "12"}, {30_000, "3", passes, "123"}}},
		"one breaks under overload":  {plain, 3, []reporting{{0, "123", lags, "123"}, {9000, "3", errs, "12"}}},
		"a broken host is no relief": {plain, 2, []reporting{{0, "2", errs, "1"}, {9000, "1", stalls, "1"}}},
		"new hosts that hang":        {plain, 1, []reporting{{0, "23", stalls, "1"}}},
		"one breaks":                 {strict, 2, []reporting{{0, "1", errs, "2"}}},
		"one breaks, with sessions":  {sticky, 2, []reporting{{0, "1", errs, "12"}, {after: 1500, serve: "2"}}},
		"a short fault behind nginx": {nginx, 3, []reporting{
			{0, "1", errs, "123"}, {500, "23", errs, "123"}, {2000, "2", passes, "123"}, {500, "13", passes, "123"},
		}},
		"a short pause, with sessions": {sticky, 2, []reporting{{0, "1", stalls, "12"}, {500, "2", stalls, "12"}, {1000, "1", passes, "12"}}},
		"a long fault is obeyed":       {strict, 2, []reporting{{0, "1", errs, "2"}, {500, "2", errs, "12"}, {after: 5000}}},
		"a fault of the only host":     {strict, 1, []reporting{{0, "1", errs, "1"}, {after: 5000}}},
		"errors with a sorry page":     {Backend{Fallback: true, Strict: true}, 2, []reporting{{0, "12", errs, ""}}},
		"an election":                  {nginx, 1, []reporting{{0, "23", declines, "1"}, {9000, "1", declines, ""}, {500, "2", passes, "2"}}},
		"the new primary is first":     {nginx, 1, []reporting{{0, "23", errs, "1"}, {9000, "2", passes, "12"}, {400, "1", errs, "2"}}},
		"the new primary registers":    {nginx, 1, []reporting{{0, "1", errs, "1"}, {400, "2", passes, "2"}}},
		"the primary hangs":            {nginx, 1, []reporting{{0, "23", errs, "1"}, {9000, "1", stalls, "1"}, {9000, "2", passes, "2"}}},
		"standbys that stall":          {strict, 1, []reporting{{0, "23", errs, "1"}, {9000, "23", stalls, "1"}}},
		"both primaries hang":          {strict, 1, []reporting{{0, "2", errs, "1"}, {9000, "1", stalls, "1"}, {3000, "2", passes, "2"}, {3000, "2", stalls, "2"}}},
		"standbys with Retry-After":    {strict, 1, []reporting{{0, "23", limits, "1"}}},
		"one hangs after the other":    {plain, 4, []reporting{{0, "12", stalls, "34"}, {20_000, "3", stalls, "4"}}},
		"ordinary checks":              {strict, 2, []reporting{{0, "1", errs, "2"}, {2000, "2", errs, "12"}}},
		"one has no check":             {nginx, 3, []reporting{{0, "12", errs, "123"}, {after: 4900, serve: "123"}, {after: 100, serve: "3"}}},
		"a bare 429 everywhere":        {strict, 2, []reporting{{0, "1", declines, "2"}, {9000, "2", declines, "12"}, {60_000, "1", passes, "1"}}},
		"a second election":            {strict, 1, []reporting{{0, "2", declines, "1"}, {9000, "1", declines, ""}, {500, "2", passes, "2"}, {9000, "2", declines, ""}}},
		"most are standbys":            {plain, 3, []reporting{{0, "23", declines, "1"}}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRun(t, nil)
			r.g.SetBackend(tt.backend)
			r.list(span(1, tt.size)...)
			r.pass(time.Second)
			for _, step := range tt.story {
				r.now = r.now.Add(time.Duration(step.after) * time.Millisecond)
				r.respond()
				if step.hosts != "" {
					r.report(step.cause, digits(step.hosts)...)
				}
				r.serve(r.now.Format(time.StampMilli), digits(step.serve)...)
			}
		})
	}
}

func (r *run) wantReadiness(want route.Readiness) {
	r.t.Helper()
	passed := func(netip.AddrPort) Checked { return Checked{Result: ResultPassed, Up: true} }
	if got := r.decide().Standing.Candidates.Readiness(passed); got != want {
		r.t.Errorf("the readiness is %d, want %d", got, want)
	}
}

func TestReadinessUnderOverload(t *testing.T) {
	for cause, want := range map[string]route.Readiness{
		stalls: route.Busy, limits: route.Busy, declines: route.Busy, errs: route.FailsOpen, hangs: route.Unready,
	} {
		r := newRun(t, nil)
		r.report(cause, 1, 2) // lbsync starts in the middle of it.
		r.serve(cause, 1, 2)
		r.wantReadiness(want)
	}
}

func TestDrainsUnderOverload(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2, 3, 4)
	r.report(lags, 1, 2, 3)
	r.wantHost(1, VerdictHeld, "the service is overloaded")
	r.say(pool.Drain, 4)
	r.order(3)
	r.serve("busy hosts take over", 1, 2)
}

// A host that kept getting requests would stop with a full queue.
func TestBusyHostsRelieveATerminatingOne(t *testing.T) {
	for who, notice := range map[string]func(*run){
		"the agents": func(r *run) { r.report(stalls, 1, 2) },
		"HAProxy":    func(r *run) { r.g.SetFailing(Failing{hostAddr(1): FailsToAnswer, hostAddr(2): FailsToAnswer}) },
	} {
		r := newRun(t, nil)
		r.list(1, 2, 3)
		notice(r)
		r.say(pool.Drain, 3)
		r.serve("time-outs of "+who, 1, 2)
	}
}

func TestRestartDoesNotProlongAnExcuse(t *testing.T) {
	r := newRun(t, nil)
	r.g.Remember(r.now, []pool.Member{{Key: hostKey(1), Server: hostServer(1)}, {Key: hostKey(2), Server: hostServer(2)}})
	r.view[2] = pool.Member{Key: hostKey(2), Server: hostServer(2)}
	r.report(lags, 1)
	r.serve("its sibling may be next", 1, 2)
	r.now = r.now.Add(shortFault)
	r.respond()
	r.serve("it differs", 2)
}

func TestBusyHostsAreHeld(t *testing.T) {
	r := newRun(t, nil)
	r.g.SetBackend(Backend{Strict: true})
	r.list(1, 2)
	r.report(lags, 1, 2)
	r.lose(CauseUnknown, 1, 2)
	r.serve("the registry has lost its data", 1, 2)
}

// HAProxy's own HTTP check waits in the same queue as the agent's.
func TestBalancersCheckOfBusyHosts(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2, 3)
	r.report(lags, 1, 2)
	servers := []Checked{
		{Addr: hostAddr(1), Result: ResultFailed},
		{Addr: hostAddr(2), Result: ResultFailed, Unreachable: true},
		{Addr: hostAddr(3), Result: ResultPassed, Up: true},
	}
	for backend, want := range map[Backend][]netip.AddrPort{{}: {hostAddr(1)}, {Strict: true}: nil} {
		c := Checks{Policy: testPolicy(nil), Backend: backend, Standing: r.decide().Standing}
		if got := c.Decide(r.now, servers).Up; !slices.Equal(got, want) {
			t.Errorf("%+v: %v are marked up, want %v", backend, got, want)
		}
	}
}

// HAProxy's check may time out before any agent reports. That alone must not send the visitors to a canary.
func TestBalancersTimeOutsAreBusyForAMinute(t *testing.T) {
	r := newRun(t, nil)
	r.list(1)
	server := Checked{Addr: hostAddr(1), Result: ResultFailed, TimedOut: true}
	c := Checks{Policy: testPolicy(nil)}
	for _, want := range []Failure{FailsToAnswer, FailsToAnswer, FailsNow} {
		c.Decide(r.now, []Checked{server})
		if got := c.Failing()[server.Addr]; got != want {
			t.Errorf("at %v the failure is %d, want %d", r.now, got, want)
		}
		r.now = r.now.Add(30 * time.Second)
	}
	server.Up = true
	if got := r.decide().Standing.Candidates.Readiness(func(netip.AddrPort) Checked { return server }); got != route.Busy {
		t.Errorf("the readiness is %d", got)
	}
}

// The agent of the only working host restarts: it drains, removes its entry, and registers again.
func TestStandInOutlastsItsEntry(t *testing.T) {
	for _, tt := range []struct {
		cause  string
		answer Answer
		serve  string
	}{
		{passes, AnswerDead, "12"}, // The load balancer's own retries avoid the dead machine.
		{"connection refused", AnswerDead, "1"},
		{stalls, AnswerTimeout, "1"},
		{errs, AnswerError, "1"},
		{errs, AnswerGood, "2"}, // Only its check is wrong.
	} {
		r := newRun(t, nil)
		probe := func(own Answer) {
			r.now = r.now.Add(requestSoon)
			r.decide()
			r.g.Answered(r.now, hostAddr(1), own)
			r.g.Answered(r.now, hostAddr(2), tt.answer)
		}
		r.list(1, 2)
		r.report(tt.cause, 2)
		r.say(pool.Drain, 1)
		probe(AnswerGood)
		r.decide()
		r.lose(CauseDeleted, 1)
		r.wantHost(1, VerdictHeld, "no other host is left")
		probe(AnswerGood)
		r.serve(tt.cause, digits(tt.serve)...)
		probe(AnswerDead)
		r.want("it has stopped for good", 2)
	}
}

// A stand-in may end at any moment, so it is no reason to give up the held hosts that have said down.
func TestStandInDisplacesNoHeldHost(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2, 3)
	r.say(pool.Down, 1, 2, 3)
	r.lose(CauseUnknown, 2, 3)
	r.say(pool.Drain, 1)
	r.prove()
	r.serve("it drains", 1, 2, 3)
	r.lose(CauseDeleted, 1)
	r.serve("its entry has gone", 1, 2, 3)
	r.list(4)
	r.prove()
	r.serve("a host passes", 4)
}

func TestStandInYieldsToFailingOpen(t *testing.T) {
	for backend, want := range map[Backend]string{{}: "2", {Strict: true}: "12"} {
		r := newRun(t, nil)
		r.g.SetBackend(backend)
		r.list(1, 2)
		r.g.SetFailing(Failing{hostAddr(2): FailsNow})
		r.say(pool.Drain, 1)
		r.lose(CauseDeleted, 1)
		r.prove()
		r.serve("the other host fails only the balancer's check", digits(want)...)
	}
}
