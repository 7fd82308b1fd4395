package guard

import (
	"testing"
	"time"

	"rollcall/internal/model/pool"
)

func fallbackPolicy(p *Policy) {
	p.OnEmpty, p.Fallback = OnEmptyFallback, []pool.Server{hostServer(201), hostServer(200)}
}

func emptyPolicy(p *Policy) { p.OnEmpty = OnEmptyEmpty }

func TestKeep(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2, 3)
	r.lose(CauseDeleted, 1, 2, 3)
	r.want("deleted at once", 1, 2, 3)
	r.wantHost(1, VerdictHeld, "deleted, but no other host is left")
	r.pass(time.Hour)
	r.want("an hour later", 1, 2, 3)
	if n := r.g.Release(r.now); n != 3 {
		t.Errorf("released %d", n)
	}
	r.want("released")
	r.list(4)
	r.want("another is listed", 4)
	r.wantHost(1, VerdictOut, "released by operator")
}

func TestKeepOneAfterAnother(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2, 3)
	for n := 1; n <= 3; n++ {
		r.lose(CauseDeleted, n)
	}
	r.want("the last one", 3)
	r.list(3)
	r.wantHost(3, VerdictIn, "listed")
}

func TestKeepAfterMaxHold(t *testing.T) {
	r := newRun(t, nil)
	r.list(span(1, 50)...)
	r.lose(CauseUnknown, span(1, 50)...)
	r.pass(time.Hour)
	r.want("wiped for an hour", span(1, 50)...)
	r.wantHost(1, VerdictHeld, "held for 10m0s, but no other host is left")
	r.list(7)
	r.want("one is back, the others are held anew", span(1, 50)...)
	r.wantTimes(8, r.now.Add(-time.Hour), r.now.Add(10*time.Minute))
	r.pass(10 * time.Minute)
	r.want("they did not come back", 7)
}

func TestKeepOfExpired(t *testing.T) {
	r := newRun(t, nil)
	r.list(1)
	r.lose(CauseExpired, 1)
	r.wantHost(1, VerdictHeld, "lease expired, but no other host is left")
	r.list(2)
	r.want("another one", 2)
	r.wantHost(1, VerdictOut, "lease expired")
	r.lose(CauseExpired, 2)
	r.wantHost(2, VerdictHeld, "the loss limit is reached") // Host 1 has left only now.
}

func TestKeepReleaseOfHeld(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2)
	r.lose(CauseUnknown, 1, 2)
	if n := r.g.Release(r.now); n != 2 {
		t.Errorf("released %d", n)
	}
	r.want("released")
}

func TestFallback(t *testing.T) {
	r := newRun(t, fallbackPolicy)
	r.want("nothing heard yet")
	r.g.Contact(r.now, false)
	r.want("the registry does not answer", 200, 201)
	r.g.Contact(r.now, true)
	r.want("nor does it tell")
	r.list()
	r.want("nothing is listed", 200, 201)
	r.list(1, 2)
	r.want("two are", 1, 2)
	r.lose(CauseDeleted, 1, 2)
	r.want("both deleted", 200, 201)
	r.wantHost(200, VerdictFallback, "used until a host is listed")
	r.wantTimes(200, r.now, time.Time{})
	r.wantHost(1, VerdictOut, "deleted")
	r.pass(time.Hour)
	r.wantTimes(200, r.now.Add(-time.Hour), time.Time{})
	r.list(200)
	r.want("listed itself", 200)
	r.lose(CauseDeleted, 200)
	r.want("and deleted", 200, 201)
	r.wantHost(200, VerdictFallback, "")
}

func TestFallbackAfterHold(t *testing.T) {
	r := newRun(t, fallbackPolicy)
	r.list(1, 2)
	r.lose(CauseUnknown, 1, 2)
	r.want("held", 1, 2)
	r.pass(10 * time.Minute)
	r.want("over", 200, 201)
	r.list(1)
	r.lose(CauseUnknown, 1)
	if n := r.g.Release(r.now); n != 1 {
		t.Errorf("released %d", n)
	}
	r.want("released", 200, 201)
}

func TestEmpty(t *testing.T) {
	r := newRun(t, emptyPolicy)
	r.list(1, 2)
	r.lose(CauseDeleted, 1, 2)
	r.want("really empty")
	if p := r.decide().Preserving; p != "" {
		t.Errorf("preserving: %q", p)
	}
}

func TestDrainedIsNotEmpty(t *testing.T) {
	r := newRun(t, fallbackPolicy)
	r.list(1, 2)
	for n, state := range map[int]pool.State{1: pool.Drain, 2: pool.Down} {
		c := r.view[n]
		c.Server.State = state
		r.view[n] = c
	}
	r.observe()
	r.want("drained", 1, 2)
}

// With other hosts that serve instead, the last ones may go, and no fallback servers come.
func TestReplaceablePoolMayBeEmpty(t *testing.T) {
	for name, change := range map[string]func(*Policy){"keep": nil, "fallback": fallbackPolicy} {
		t.Run(name, func(t *testing.T) {
			r := newRun(t, change)
			r.g.SetReplaceable(true)
			r.list(1, 2)
			r.lose(CauseDeleted, 1, 2)
			r.want("both deleted")
			r.wantHost(1, VerdictOut, "deleted")
		})
	}
	r := newRun(t, nil)
	r.list(1)
	r.lose(CauseDeleted, 1)
	r.want("the last one stays", 1)
	r.g.Contact(r.now, false)
	r.g.SetReplaceable(true)
	r.want("nothing goes while the registry is away", 1)
	r.g.Contact(r.now, true)
	r.want("it goes when it can be replaced")
	r = newRun(t, fallbackPolicy)
	r.list(1)
	r.g.SetReplaceable(true)
	r.lose(CauseDeleted, 1)
	r.g.SetReplaceable(false)
	r.want("the others have gone, too", 200, 201)
}
