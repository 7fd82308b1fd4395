package guard

import (
	"testing"
	"time"

	"rollcall/internal/model/pool"
)

// say has hosts say a state, as their agents do.
func (r *run) say(state pool.State, hosts ...int) {
	r.t.Helper()
	for _, n := range hosts {
		c := r.view[n]
		c.Server.State = state
		r.view[n] = c
	}
	r.observe()
	r.prove()
}

// prove has the hosts answer that are left.
func (r *run) prove() {
	r.t.Helper()
	r.decide()
	r.answer(true, r.named...)
}

// order has an operator drain hosts.
func (r *run) order(hosts ...int) {
	r.t.Helper()
	for _, n := range hosts {
		c := r.view[n]
		c.Server.State, c.Ordered = pool.Drain, true
		r.view[n] = c
	}
	r.observe()
}

// serve checks which hosts get requests.
func (r *run) serve(what string, hosts ...int) {
	r.t.Helper()
	up := map[int]bool{}
	for _, s := range r.decide().Servers {
		up[hostNumber(s.Addr)] = s.State == pool.Up
	}
	for n, serves := range up {
		if !serves {
			delete(up, n)
		}
	}
	for _, n := range hosts {
		if !up[n] {
			r.t.Errorf("%s: host %d gets no requests", what, n)
		}
	}
	if len(up) != len(hosts) {
		r.t.Errorf("%s: %v get requests, want %v", what, up, hosts)
	}
}

func withShare(p *Policy) { p.MaxUnavailable = 0.4 }

func TestShare(t *testing.T) {
	r := newRun(t, withShare)
	r.list(span(1, 10)...)
	r.say(pool.Down, 1, 2, 3, 4)
	r.serve("four of ten may be sick", 5, 6, 7, 8, 9, 10)
	r.wantHost(1, VerdictDown, "down")
	r.say(pool.Down, 5)
	r.serve("five may not", span(1, 10)...)
	r.wantHost(1, VerdictHeld, "its entry has state down, but it still gets requests (fail-open): too many hosts are unavailable (max_unavailable 40%)")
	if p := r.decide().Preserving; p != "5 of 10: down or draining, but still get requests (fail-open): too many hosts are unavailable (max_unavailable 40%)" {
		t.Error(p)
	}
	r.say(pool.Up, 1)
	r.serve("one has recovered", 1, 6, 7, 8, 9, 10)
	r.say(pool.Down, span(1, 10)...)
	r.serve("all are sick", span(1, 10)...)
	r.pass(time.Hour)
	r.serve("an hour later", span(1, 10)...)
}

func TestFailOpenLimits(t *testing.T) {
	for _, tt := range []struct {
		name       string
		size, sick int
		change     func(*Policy)
		serve      int
	}{
		{"one always may", 2, 1, withShare, 1},
		{"one of one", 1, 1, nil, 1},
		{"one of four", 4, 1, withShare, 3},
		{"two of four", 4, 2, withShare, 4},
		{"one passes", 10, 9, nil, 1},
		{"none passes", 10, 10, nil, 10},
		{"min_servers alone", 10, 4, func(p *Policy) { p.MinServers = 7 }, 6},
		{"min_servers with a share", 10, 4, func(p *Policy) { p.MinServers, p.MaxUnavailable = 7, 0.4 }, 10},
		{"off", 3, 3, func(p *Policy) { p.FailOpen = FailOpenOff }, 0},
		{"off with a share", 4, 3, func(p *Policy) { p.FailOpen, p.MaxUnavailable = FailOpenOff, 0.4 }, 1},
		{"tcp", 3, 3, func(p *Policy) { p.TCP = true }, 0},
		{"tcp and on", 3, 3, func(p *Policy) { p.TCP, p.FailOpen = true, FailOpenOn }, 3},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRun(t, tt.change)
			r.list(span(1, tt.size)...)
			r.say(pool.Down, span(1, tt.sick)...)
			first := tt.size - tt.serve + 1
			r.serve("sick", span(first, tt.size)...)
		})
	}
}

// The load of a dead host makes the checks of the others late: none of those may go.
func TestDeadHostsCountAsOut(t *testing.T) {
	r := newRun(t, withShare)
	r.list(1, 2, 3, 4)
	r.lose(CauseExpired, 1)
	r.say(pool.Down, 2)
	r.serve("one is dead, one is late", 2, 3, 4)
	r.pass(departureAge)
	r.serve("the dead one is forgotten", 3, 4)
}

// A host whose check fails, or that drains, serves until another one has answered: that one may have died, and its lease not be over yet.
func TestOthersMustAnswerFirst(t *testing.T) {
	for _, state := range []pool.State{pool.Down, pool.Drain} {
		r := newRun(t, nil)
		r.list(1, 2)
		r.say(pool.Up, 1)
		r.wantProbes("all is well")
		c := r.view[1]
		c.Server.State = state
		r.view[1] = c
		r.observe()
		r.wantProbes("the other one is asked", 2)
		r.serve("it has not answered", 1, 2)
		r.wantHost(1, VerdictIn, string(state)+", and the other hosts have not answered lbsync's probes yet")
		if d := r.decide(); d.Preserving != "" || d.Hosts[0].Open {
			t.Errorf("this is nothing to tell of: %+v", d)
		}
		r.answer(true, 2)
		r.serve("it lives", 2)
		r.now = r.now.Add(time.Second)
		r.wantProbes("it is asked again", 2)
		r.answer(false, 2)
		r.serve("it has died", 1, 2)
		r.wantHost(1, VerdictHeld, "still gets requests")
		r.say(pool.Up, 1)
		r.pass(time.Minute)
		r.wantProbes("all is well again")
	}
}

// Only few hosts are asked.
func TestManyOthersAreTrusted(t *testing.T) {
	r := newRun(t, nil)
	r.list(span(1, 12)...)
	c := r.view[1]
	c.Server.State = pool.Down
	r.view[1] = c
	r.observe()
	r.wantProbes("eleven are left")
	r.serve("it is out", span(2, 12)...)
}

// A host that has never worked may be starting. It is tried when there is no other.
func TestNewHostsThatNeverWorked(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2)
	for n := 3; n <= 12; n++ {
		r.view[n] = pool.Member{Key: hostKey(n), Server: hostServer(n)}
	}
	r.say(pool.Down, span(3, 12)...)
	r.serve("ten start", 1, 2)
	r.lose(CauseDeleted, 1, 2)
	r.serve("the others have left", span(3, 12)...)
}

// The last host that leaves by itself gets requests until another one is there.
func TestLastHostThatLeaves(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2, 3)
	r.say(pool.Drain, 1)
	r.say(pool.Drain, 2)
	r.serve("two leave", 3)
	r.say(pool.Drain, 3)
	r.serve("all leave", 1, 2, 3)
	r.wantHost(3, VerdictHeld, "its entry has state drain, but it still gets requests (fail-open): no other host is left")
	r.lose(CauseDeleted, 1, 2)
	r.serve("the last one", 3)
	r.lose(CauseDeleted, 3)
	r.serve("its entry has gone", 3)
	r.wantHost(3, VerdictHeld, "deleted, but no other host is left")
	r.list(1)
	r.serve("one is back", 1)
}

// What an operator has drained gets no requests, also if it is the last, and leaves when its entry does.
func TestOrdersAreObeyed(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2)
	r.order(1, 2)
	r.serve("all drained by order")
	r.lose(CauseDeleted, 1)
	r.want("removed", 2)
	r.lose(CauseExpired, 2)
	r.want("the last one, too")

	r = newRun(t, nil)
	r.list(1)
	r.lose(CauseDeleted, 1)
	r.want("deleted and kept", 1)
	r.cause[hostKey(1)] = CauseOrdered
	r.observe()
	r.want("an order that comes late")
	r.wantHost(1, VerdictOut, "drained by an operator")

	r = newRun(t, func(p *Policy) { p.FailOpen = FailOpenOff })
	r.list(1)
	r.view[1] = pool.Member{Key: hostKey(1), Server: hostServer(2)}
	r.say(pool.Down, 1)
	r.serve("it has moved, and its new address is down", 1)
	r.order(1)
	r.serve("only the machine at the new address is drained", 1)
	r.cause[hostKey(1)] = CauseOrdered
	r.observe()
	r.serve("an order for the key covers its previous address")
}

// A held host stays for as long as it answers.
func TestHeldHostsThatAnswer(t *testing.T) {
	r := newRun(t, nil)
	r.list(span(1, 10)...)
	r.lose(CauseExpired, span(1, 10)...)
	r.serve("one may go", span(2, 10)...)
	for range 120 {
		for _, n := range r.named {
			r.answer(n != 2, n)
		}
		r.now = r.now.Add(10 * time.Second)
		r.decide()
	}
	r.serve("twenty minutes later", span(3, 10)...)
	r.wantTimes(3, r.status(3).Since, time.Time{})
}

func TestOperatorsConfigurationWins(t *testing.T) {
	for _, b := range []Backend{{Fallback: true}, {Strict: true}} {
		r := newRun(t, nil)
		r.g.SetBackend(b)
		r.list(1, 2)
		r.say(pool.Down, 1, 2)
		r.serve("checks are obeyed")
		r.g.SetBackend(Backend{})
		r.serve("the configuration has changed", 1, 2)
	}
}

func TestBackupGoesBeforeTheShare(t *testing.T) {
	r := newRun(t, withShare)
	backup := hostServer(4)
	backup.Backup = true
	r.view[4] = pool.Member{Key: hostKey(4), Server: backup}
	r.list(1, 2, 3)
	r.say(pool.Down, 1, 2, 3)
	r.serve("only the backup passes", 4)
}

func TestOnlyHostsThatAnswerStandIn(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2, 3, 4)
	r.say(pool.Down, 1, 2, 3, 4)
	respond := func(answers ...Answer) {
		r.now = r.now.Add(requestSoon)
		r.wantProbes("all are probed", 1, 2, 3, 4)
		for i, a := range answers {
			r.g.Answered(r.now, hostAddr(i+1), a)
		}
	}
	respond(AnswerGood, AnswerError, AnswerTimeout, AnswerDead)
	r.serve("one works", 1)
	respond(AnswerError, AnswerError, AnswerTimeout, AnswerDead)
	r.serve("other pages may work", 1, 2)
	respond(AnswerTimeout, AnswerTimeout, AnswerTimeout, AnswerDead)
	r.serve("they may only be busy", 1, 2, 3)
}

func TestUnprobedHostDisplacesNoOther(t *testing.T) {
	r := newRun(t, withShare)
	r.list(1, 2, 3, 4)
	r.say(pool.Down, 1, 2, 3)
	r.now = r.now.Add(requestSoon)
	r.wantProbes("all are probed", 1, 2, 3, 4)
	for n := 1; n <= 3; n++ {
		r.g.Answered(r.now, hostAddr(n), AnswerTimeout)
	}
	r.answer(true, 4)
	r.serve("they may only be busy", 1, 2, 3, 4)
	last := r.view[4]
	last.Server.State = pool.Down
	r.view[4] = last
	r.observe()
	r.wantProbes("it is asked for a page", 4)
	r.serve("the last one may be dead", 1, 2, 3, 4)
	r.g.Answered(r.now, hostAddr(4), AnswerGood)
	r.serve("it works", 4)
}

func TestTerminatingGoesBeforeStarting(t *testing.T) {
	r := newRun(t, nil)
	r.list(1)
	r.view[2] = pool.Member{Key: hostKey(2), Server: hostServer(2)}
	r.say(pool.Down, 2)
	r.say(pool.Drain, 1)
	r.serve("the old one still serves", 1)
	r.now = r.now.Add(probeSoon)
	r.decide()
	r.answer(false, 1)
	r.serve("it has ended", 2)
}

// To lose its entry does not make an unhealthy host a healthy one.
func TestHeldUnhealthyHostDoesNotPass(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2, 3)
	r.say(pool.Down, 1, 2, 3)
	r.lose(CauseUnknown, 1)
	r.prove()
	r.serve("it does not get all requests", 1, 2, 3)
	r.say(pool.Up, 2)
	r.serve("one passes", 2)
}

// A host passes only if both its entry and the balancer say so.
func TestBalancersChecksCount(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2)
	r.say(pool.Down, 1)
	r.g.SetFailing(Failing{hostAddr(2): FailsSinceStart})
	r.serve("the balancer can choose between both", 1, 2)
	r.g.SetFailing(nil)
	r.prove()
	r.serve("one passes both", 2)
}

func TestDrainedHostDoesNotComeBackWithoutFailOpen(t *testing.T) {
	r := newRun(t, func(p *Policy) { p.FailOpen = FailOpenOff })
	r.list(1, 2)
	r.say(pool.Drain, 1)
	r.serve("one drains", 2)
	r.say(pool.Drain, 2)
	r.serve("the last one continues", 2)
	r.say(pool.Down, 2)
	r.serve("its check fails")
}

// A host that is held for an unknown cause may have ended long ago, like an imported server. No host gives way to it before it has
// answered. Its early probes do not shorten the time that it has to register again.
func TestHeldHostMustAnswerFirst(t *testing.T) {
	for _, state := range []pool.State{pool.Down, pool.Drain} {
		r := newRun(t, nil)
		r.g.Remember(r.now, []pool.Member{{Server: hostServer(2)}})
		r.list(1)
		r.wantProbes("nothing depends on the held host")
		c := r.view[1]
		c.Server.State = state
		r.view[1] = c
		r.observe()
		r.wantProbes("only the held host is left", 2)
		r.serve("it has not answered", 1, 2)
		r.answer(false, 2)
		r.serve("it refuses connections", 1, 2)
		r.wantHost(1, VerdictHeld, "fail-open")

		probeAfter := func(d time.Duration, alive bool) {
			r.now = r.now.Add(d)
			r.decide()
			r.answer(alive, 2)
		}
		probeAfter(time.Second, true)
		r.serve("it answers", 2)
		r.g.Contact(r.now, false)
		r.now = r.now.Add(time.Hour)
		r.observe()
		probeAfter(28*time.Second, false)
		r.serve("a registry outage does not count", 1, 2)
		if got := r.decide().Standing.Registrations[hostAddr(2)]; got != Unconfirmed {
			t.Errorf("its registration is %v, want %v", got, Unconfirmed)
		}
		probeAfter(time.Second, false)
		r.serve("its time is over", 1)
	}
}
