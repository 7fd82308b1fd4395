package guard

import (
	"slices"
	"testing"
	"time"

	"rollcall/internal/model/pool"
)

// TestLoss tells how many hosts of 50 stay, for each cause.
func TestLoss(t *testing.T) {
	for _, tt := range []struct {
		name   string
		cause  Cause
		lost   int
		change func(*Policy)
		stay   int
	}{
		{"expired 50 to 1", CauseExpired, 49, nil, 43},
		{"expired 50 to 30", CauseExpired, 20, nil, 43},
		{"expired 50 to 43", CauseExpired, 7, nil, 43},
		{"expired 50 to 42", CauseExpired, 8, nil, 43},
		{"expired 50 to 0", CauseExpired, 50, nil, 43},
		{"deleted 50 to 1", CauseDeleted, 49, nil, 1},
		{"deleted 50 to 30", CauseDeleted, 20, nil, 30},
		{"deleted 50 to 43", CauseDeleted, 7, nil, 43},
		{"deleted 50 to 0", CauseDeleted, 50, nil, 50},
		{"unknown 50 to 1", CauseUnknown, 49, nil, 50},
		{"unknown 50 to 30", CauseUnknown, 20, nil, 50},
		{"unknown 50 to 43", CauseUnknown, 7, nil, 50},
		{"unknown 50 to 0", CauseUnknown, 50, nil, 50},
		{"rejected 50 to 30", CauseRejected, 20, nil, 50},
		{"rejected without grace", CauseRejected, 20, func(p *Policy) { p.BadGrace = 0 }, 43},
		{"no protection", CauseExpired, 49, func(p *Policy) { p.MaxLoss = 1 }, 1},
		{"no protection, min_servers", CauseExpired, 49, func(p *Policy) { p.MaxLoss = 1; p.MinServers = 20 }, 20},
		{"min_servers above the budget's rest", CauseExpired, 20, func(p *Policy) { p.MinServers = 48 }, 48},
		{"min_servers above the pool", CauseExpired, 20, func(p *Policy) { p.MinServers = 60 }, 50},
		{"min_servers and deletion", CauseDeleted, 20, func(p *Policy) { p.MinServers = 48 }, 30},
		{"one may always go", CauseExpired, 3, func(p *Policy) { p.MaxLoss = 0 }, 49},
		{"a share that binary has not", CauseExpired, 50, func(p *Policy) { p.MaxLoss = 0.58 }, 21},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRun(t, tt.change)
			r.list(span(1, 50)...)
			r.pass(time.Second)
			r.lose(tt.cause, span(1, tt.lost)...)
			r.wantSize("after the loss", tt.stay)
		})
	}
}

func TestLossOrderIsByAddress(t *testing.T) {
	r := newRun(t, nil)
	r.list(span(1, 20)...)
	r.lose(CauseExpired, 9, 7, 8, 3, 5)
	gone := r.decide().Servers
	for _, n := range []int{3, 5, 7} {
		if slices.ContainsFunc(gone, func(s pool.Server) bool { return s.Addr == hostAddr(n) }) {
			t.Errorf("host %d is in the pool", n)
		}
		r.wantHost(n, VerdictOut, "lease expired")
	}
	r.wantHost(8, VerdictHeld, "lease expired, but the loss limit is reached (15% within 30s); kept until it is listed again")
	r.wantHost(9, VerdictHeld, "lease expired")
	if got := r.decide().Preserving; got != "2 of 17: leases expired beyond the loss limit (15% within 30s)" {
		t.Errorf("preserving: %q", got)
	}
}

func TestLossWindowSlides(t *testing.T) {
	r := newRun(t, nil)
	r.list(span(1, 22)...) // Three may go within 30 s, also of the 20 that are left.
	for n := 1; n <= 3; n++ {
		r.lose(CauseExpired, n)
		r.pass(10 * time.Second)
	}
	r.wantSize("three within the window", 19)
	r.lose(CauseExpired, 4) // The first left 30 s ago: there is room for one again.
	r.wantSize("a fourth", 18)
	r.lose(CauseExpired, 5)
	r.wantSize("a fifth is held", 18)
	r.pass(time.Minute)
	r.wantSize("room does not end a hold", 18)
}

func TestLossPeakIsOfTheWindow(t *testing.T) {
	r := newRun(t, nil)
	r.list(span(1, 40)...)
	r.lose(CauseDeleted, span(1, 20)...)
	r.pass(29 * time.Second)
	r.lose(CauseExpired, span(21, 26)...) // 15% of 40.
	r.wantSize("peak within the window", 14)
	r.pass(31 * time.Second)
	r.lose(CauseExpired, span(27, 40)...) // 15% of 14.
	r.wantSize("peak has left the window", 12)
}

func TestExpiryIsMeasuredAfterDeletion(t *testing.T) {
	r := newRun(t, func(p *Policy) { p.MinServers = 10 })
	r.list(span(1, 50)...)
	for n := 1; n <= 40; n++ {
		r.cause[hostKey(n)] = CauseDeleted
		delete(r.view, n)
	}
	r.lose(CauseExpired, 41, 42)
	r.want("what was deleted leaves no room below min_servers", span(41, 50)...)
}

func TestValuesPassAtOnce(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2, 3)
	r.wantHost(1, VerdictIn, "listed")
	for n, state := range map[int]pool.State{1: pool.Drain, 2: pool.Down} {
		c := r.view[n]
		c.Server.State = state
		r.view[n] = c
	}
	c := r.view[3]
	c.Server.Weight = 7
	r.view[3] = c
	r.pass(time.Second)
	r.observe()
	r.prove()
	r.wantHost(1, VerdictDraining, "drain")
	r.wantTimes(1, r.now, time.Time{})
	r.wantHost(2, VerdictDown, "down")
	r.wantTimes(3, r.now.Add(-time.Second), time.Time{})
	if s := r.decide().Servers; s[0].State != pool.Drain || s[1].State != pool.Down || s[2].Weight != 7 {
		t.Errorf("servers: %+v", s)
	}
}

func TestMoves(t *testing.T) {
	for _, tt := range []struct {
		name string
		to   map[int]int // host number: the number of the key that has it now
		pool []int
		out  []int
	}{
		{"moved", map[int]int{2: 2, 4: 1}, []int{2, 4}, []int{1}},
		{"swapped", map[int]int{1: 2, 2: 1}, []int{1, 2}, nil},
		{"another key", map[int]int{1: 9, 2: 2}, []int{1, 2}, nil},
		{"a chain", map[int]int{2: 1, 3: 2}, []int{2, 3}, []int{1}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRun(t, nil)
			r.list(1, 2)
			clear(r.view)
			for host, key := range tt.to {
				r.view[host] = pool.Member{Key: hostKey(key), Server: hostServer(host)}
			}
			r.observe()
			r.want("after the move", tt.pool...)
			for _, n := range tt.out {
				r.wantHost(n, VerdictOut, "its entry moved to 10.0.0.")
			}
			for host, key := range tt.to {
				if got := r.g.keyOf(hostAddr(host)); got != hostKey(key) {
					t.Errorf("host %d has the key %q", host, got)
				}
			}
		})
	}
}

func TestHeldHostThatMovedLeaves(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2)
	r.lose(CauseUnknown, 1)
	r.want("held", 1, 2)
	r.view[7] = pool.Member{Key: hostKey(1), Server: hostServer(7)}
	r.observe()
	r.want("its entry came back elsewhere", 2, 7)
}

func TestWhyIsAskedForWhatIsNew(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2, 3, 4)
	r.lose(CauseUnknown, 1)
	if !slices.Equal(r.asked, []string{"k1"}) {
		t.Errorf("asked for %v", r.asked)
	}
	r.lose(CauseRejected, 2)
	r.observe()
	slices.Sort(r.asked)
	if !slices.Equal(r.asked, []string{"k1", "k2"}) {
		t.Errorf("asked again for %v, want the one without a reason and the rejected one", r.asked)
	}
}

// A reason that comes late counts as if it had come in time: what was deleted leaves, and what has expired does within the
// budget.
func TestReasonThatComesLate(t *testing.T) {
	r := newRun(t, nil)
	r.list(1, 2, 3, 4, 5)
	r.lose(CauseUnknown, 1, 2, 3)
	r.want("held", 1, 2, 3, 4, 5)
	r.cause[hostKey(1)] = CauseDeleted
	r.observe()
	r.want("one was deleted", 2, 3, 4, 5)
	r.cause[hostKey(2)], r.cause[hostKey(3)] = CauseExpired, CauseExpired
	r.observe()
	r.want("two have expired, and one may", 3, 4, 5)
}

// drain has hosts drain by their entries, or by an operator.
func (r *run) drain(hosts ...int) {
	r.t.Helper()
	for _, n := range hosts {
		c := r.view[n]
		c.Server.State = pool.Drain
		r.view[n] = c
	}
	r.observe()
}

// An announced departure is no loss: drained hosts leave whatever their entries have gone for, nobody is held for them, and the limit for
// the others is as before.
func TestDrainedHostsAreNoLoss(t *testing.T) {
	for name, cause := range map[string]Cause{"expired": CauseExpired, "unknown": CauseUnknown, "deleted": CauseDeleted} {
		t.Run(name, func(t *testing.T) {
			r := newRun(t, nil)
			r.list(span(1, 20)...)
			r.drain(span(1, 10)...)
			r.lose(cause, span(1, 10)...)
			r.want("all drained ones have gone", span(11, 20)...)
			if p := r.decide().Preserving; p != "" {
				t.Error(p)
			}
			r.pass(time.Minute)
			r.lose(CauseExpired, 11)
			r.want("one more may go", span(12, 20)...)
		})
	}
}

// Drained hosts are no reserve: they count neither for max_loss nor for min_servers, and the last host that serves stays.
func TestDrainedHostsAreNoReserve(t *testing.T) {
	r := newRun(t, nil)
	r.list(span(1, 20)...)
	r.drain(span(1, 13)...)
	r.pass(time.Minute)
	r.lose(CauseExpired, 14, 15, 16)
	r.want("one of seven may go", append(span(1, 13), span(15, 20)...)...)

	r = newRun(t, func(p *Policy) { p.MinServers, p.MaxLoss = 2, 1 })
	r.list(1, 2, 3, 4)
	r.drain(1, 2)
	r.lose(CauseExpired, 3)
	r.want("two have to serve", 1, 2, 3, 4)

	r = newRun(t, nil)
	r.list(1, 2)
	r.drain(1)
	r.lose(CauseExpired, 2)
	r.want("the last one that serves stays", 1, 2)
	r.wantHost(2, VerdictHeld, "lease expired")
}
