package guard

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"rollcall/internal/model/pool"
)

func TestProbesAreNamedOnce(t *testing.T) {
	r := newRun(t, nil)
	r.list(span(1, 20)...)
	r.lose(CauseExpired, span(1, 5)...)
	r.wantProbes("expired ones at once", 4, 5)
	r.wantProbes("not again")
	r.answer(true, 4)
	r.wantProbes("an answer is good for a while")
	r.pass(time.Second - time.Nanosecond)
	if slices.Contains(r.named, 4) {
		t.Error("asked too early")
	}
	r.now = r.now.Add(time.Nanosecond)
	r.wantProbes("after a second", 4)
	r.answer(false, 4)
	r.wantHost(4, VerdictOut, "probe failed")
	r.answer(false, 9)
	r.wantSize("an answer that nobody asked for", 16)
}

func TestProbesOfUnknownWait(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2, 3)
	r.lose(CauseUnknown, 1)
	r.wantProbes("at first")
	r.now = r.now.Add(30*time.Second - 1)
	r.wantProbes("just before the window ends")
	r.now = r.now.Add(1)
	r.wantProbes("the window is over", 1)
}

func TestProbesSwitchedOff(t *testing.T) {
	r := newRun(t, func(p *Policy) { p.Probe = false })
	r.list(span(1, 20)...)
	r.lose(CauseExpired, span(1, 5)...)
	r.wantProbes("off")
	r.wantHost(5, VerdictHeld, "kept until it is listed again, 10m0s pass or the operator")
}

// An address without an entry that was seen dead leaves for good, however few are left: the next to answer there may be anybody.
func TestDeadAddressesLeave(t *testing.T) {
	for _, cause := range []Cause{CauseUnknown, CauseExpired, CauseDeleted} {
		r := newRun(t, func(p *Policy) { p.MinServers = 50 })
		r.list(span(1, 50)...)
		r.lose(cause, span(1, 50)...)
		r.now = r.now.Add(30 * time.Second)
		r.wantProbes("held", span(1, 50)...)
		r.answer(true, 1)
		r.answer(false, span(2, 50)...)
		r.want("one answers", 1)
		r.now = r.now.Add(time.Second)
		r.wantProbes("it is probed again", 1)
		r.answer(false, 1)
		r.want("all are dead")
		r.list(span(1, 50)...)
		r.serve("it was a network partition, and their heartbeats are back", span(1, 50)...)
	}
}

func TestReassignedAddressesLeave(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2, 3, 4)
	if n := len(r.decide().Arrived); n != 4 {
		t.Errorf("%d have arrived", n)
	}
	booted := r.now
	r.pass(time.Minute)
	r.lose(CauseUnknown, 1, 2, 3)
	claims := map[netip.AddrPort]time.Time{hostAddr(1): r.now, hostAddr(2): booted.Add(time.Second), hostAddr(4): r.now}
	r.g.DropReassigned(r.now, func(addr netip.AddrPort) time.Time { return claims[addr] })
	r.want("2 has always been in both services, and 4 has an entry", 2, 3, 4)
	r.wantHost(1, VerdictOut, "another service")
	r.list(1, 2, 3)
	if arrived := r.decide().Arrived; len(arrived) > 0 {
		t.Errorf("hosts that are back count as new: %v", arrived)
	}
}

// An entry outlives its host. What fails the check at its address gets no requests if another service has registered that.
func TestReassignedAddressDoesNotFailOpen(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2)
	r.pass(time.Minute)
	claims := map[netip.AddrPort]time.Time{hostAddr(1): r.now}
	claimed := func(addr netip.AddrPort) time.Time { return claims[addr] }
	r.g.DropReassigned(r.now, claimed)
	r.serve("it may be in both services", 1, 2)
	r.say(pool.Down, 1, 2)
	r.g.DropReassigned(r.now, claimed)
	clear(claims)
	r.g.DropReassigned(r.now, claimed)
	r.serve("all checks fail", 2)
	r.say(pool.Up, 1)
	r.g.DropReassigned(r.now, claimed)
	r.prove()
	r.serve("it passes", 1)
}

func TestRegistrations(t *testing.T) {
	r := newRun(t, nil)
	want := func(what string, want Registration) {
		t.Helper()
		if got := r.decide().Standing.Registrations[hostAddr(1)]; got != want {
			t.Errorf("%s: %d, want %d", what, got, want)
		}
	}
	r.list(1, 2)
	want("listed", 0)
	r.g.Contact(r.now, false)
	want("the registry is away", Unconfirmed)
	r.lose(CauseUnknown, 1)
	want("the registry is back without it", Unconfirmed)
	r.now = r.now.Add(30 * time.Second)
	r.prove()
	want("no heartbeat has come", Unregistered)
}

func TestProbeOfAnEarlierHold(t *testing.T) {
	r := newRun(t, nil)
	r.list(span(1, 20)...)
	r.lose(CauseExpired, span(1, 4)...)
	r.wantProbes("held", 4)
	r.list(4)
	r.lose(CauseExpired, 4)
	r.wantProbes("the first probe is under way")
	r.answer(false, 4)
	r.wantProbes("asked for the new hold", 4)
	r.wantHost(4, VerdictHeld, "lease expired")
	r.answer(false, 4)
	r.wantHost(4, VerdictOut, "probe failed")
}

// Alive counts hosts that take requests as far as lease and probes tell.
func TestAlive(t *testing.T) {
	r := newRun(t, nil)
	alive := func(what string, want int) {
		t.Helper()
		if got := r.decide().Alive; got != want {
			t.Errorf("%s: %d are alive, want %d", what, got, want)
		}
	}
	r.list(1, 2, 3, 4)
	alive("listed", 4)
	r.lose(CauseExpired, 1, 2, 3)
	r.wantProbes("two are held", 2, 3)
	alive("one has gone", 3)
	r.answer(false, 2)
	r.answer(true, 3)
	r.wantSize("one more has gone", 2)
	alive("one is held and answers", 2)
	r.list(3, 4)
	alive("it is back", 2)
	r.lose(CauseDeleted, 3, 4)
	r.wantSize("kept, because no other is left", 2)
	alive("kept", 0)
}

// A host may give another cause for being down. What its probes have shown still holds.
func TestOtherValueOfTheSameServerKeepsProbes(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2)
	r.say(pool.Down, 1, 2)
	r.pass(time.Minute)
	r.g.Answered(r.now, hostAddr(1), AnswerError)
	r.g.Answered(r.now, hostAddr(2), AnswerTimeout)
	r.pass(requestSoon)
	r.g.Answered(r.now, hostAddr(1), AnswerError)
	r.g.Answered(r.now, hostAddr(2), AnswerError)
	r.serve("both answer with errors", 1, 2)
	changed := r.view[2]
	changed.Value = `{"addr":"10.0.0.2:80","check":"HTTP status 500","state":"down"}`
	r.view[2] = changed
	r.observe()
	r.wantProbes("after another cause")
	r.serve("after another cause", 1, 2)
	if got := r.status(2).Value; got != changed.Value {
		t.Errorf("the value is %q", got)
	}
}
