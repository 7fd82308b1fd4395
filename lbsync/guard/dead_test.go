package guard

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"rollcall/internal/model/pool"
)

const agentTTL = 15 * time.Second

// failChecks has these hosts fail the balancers' checks, and no others.
func (r *run) failChecks(how Failure, hosts ...int) {
	failing := Failing{}
	for _, n := range hosts {
		failing[hostAddr(n)] = how
	}
	r.g.SetFailing(failing)
}

// readLeases answers for all suspects that are due, and returns how many these were.
func (r *run) readLeases(age, ttl time.Duration) int {
	suspects := r.decide().Suspects
	for _, s := range suspects {
		r.g.LeaseRead(r.now, s.Addr, age, ttl)
	}
	return len(suspects)
}

// newRunWithDeadHost has ten hosts, of which the first is presumed dead. The balancer has dropped it.
func newRunWithDeadHost(t *testing.T) *run {
	t.Helper()
	r := newRun(t, nil)
	r.list(span(1, 10)...)
	r.failChecks(FailsToConnect, 1)
	r.readLeases(6*time.Second, agentTTL)
	r.failChecks(0)
	r.want("dead on two counts", span(2, 10)...)
	return r
}

func TestHostLeavesWithItsFirstMissedHeartbeat(t *testing.T) {
	r := newRun(t, nil)
	r.list(span(1, 10)...)
	beat := r.now
	r.pass(2500 * time.Millisecond)
	r.failChecks(FailsToConnect, 1)
	r.readLeases(r.now.Sub(beat), agentTTL)
	r.want("its heartbeat is not due yet", span(1, 10)...)
	if r.now = r.decide().Next; r.now.Sub(beat) != 6*time.Second {
		t.Fatalf("the lease is read again after %v", r.now.Sub(beat))
	}
	r.readLeases(r.now.Sub(beat), agentTTL)
	r.failChecks(0)
	r.want("it has missed a heartbeat", span(2, 10)...)
	r.wantHost(1, VerdictOut, "presumed dead")
	if d := r.decide(); !slices.Equal(d.Dead, []string{hostKey(1)}) || d.Alive != 9 || d.Standing.Out != 1 || len(d.Removed) > 0 || d.Preserving != "" {
		t.Errorf("decided %+v", d)
	}
	r.lose(CauseExpired, 1)
	r.wantHost(1, VerdictOut, "lease expired")
	if d := r.decide(); len(d.Dead) > 0 || d.Standing.Out != 1 {
		t.Errorf("after the expiry: %+v", d)
	}
}

func TestHostIsNotPresumedDead(t *testing.T) {
	for name, tt := range map[string]struct {
		policy   func(*Policy)
		how      Failure
		hosts    []int
		age, ttl time.Duration
		reads    int
	}{
		"a healthy fleet":          {nil, 0, nil, agentTTL, agentTTL, 0},
		"it accepts connections":   {nil, FailsNow, []int{1}, agentTTL, agentTTL, 0},
		"it has never passed":      {nil, FailsSinceStart, []int{1}, agentTTL, agentTTL, 0},
		"it sends heartbeats":      {nil, FailsToConnect, []int{1}, 5900 * time.Millisecond, agentTTL, 1},
		"its TTL is long":          {nil, FailsToConnect, []int{1}, 20 * time.Second, time.Minute, 1},
		"no lease, or etcd":        {nil, FailsToConnect, []int{1}, 0, 0, 1},
		"more than the limit fail": {nil, FailsToConnect, []int{1, 2}, agentTTL, agentTTL, 0},
		"none passes":              {func(p *Policy) { p.MaxLoss = 1 }, FailsToConnect, span(1, 10), agentTTL, agentTTL, 0},
		"min_servers":              {func(p *Policy) { p.MinServers = 10 }, FailsToConnect, []int{1}, agentTTL, agentTTL, 0},
		"no probes":                {func(p *Policy) { p.Probe = false }, FailsToConnect, []int{1}, agentTTL, agentTTL, 0},
	} {
		r := newRun(t, tt.policy)
		r.list(span(1, 10)...)
		r.failChecks(tt.how, tt.hosts...)
		if got := r.readLeases(tt.age, tt.ttl); got != tt.reads {
			t.Errorf("%s: %d leases are read, want %d", name, got, tt.reads)
		}
		r.want(name, span(1, 10)...)
	}
}

func TestPresumedDeadHostReturns(t *testing.T) {
	for name, event := range map[string]func(*run){
		"a heartbeat":  func(r *run) { r.now = r.decide().Next; r.readLeases(time.Second, agentTTL) },
		"a connection": func(r *run) { r.g.Connected(hostAddr(1)) },
		"a new value": func(r *run) {
			r.view[1] = pool.Member{Key: hostKey(1), Value: "new", Server: hostServer(1)}
			r.observe()
		},
		"the registry is away":    func(r *run) { r.g.Contact(r.now, false) },
		"the others fail, too":    func(r *run) { r.failChecks(FailsNow, span(2, 10)...) },
		"an expiry has its place": func(r *run) { r.lose(CauseExpired, 2) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRunWithDeadHost(t)
			event(r)
			r.wantHost(1, VerdictIn, reasonListed)
		})
	}
}

// A host whose agent has died keeps its requests if the others are known to be of no use, although they still have entries.
func TestOnlyWorkingHostIsHeld(t *testing.T) {
	for name, othersFail := range map[string]func(*run){
		"they fail their checks": func(r *run) { r.failChecks(FailsNow, 2, 3) },
		"they have never passed": func(r *run) { r.failChecks(FailsSinceStart, 2, 3) },
		"one drains, and one is presumed dead": func(r *run) {
			r.say(pool.Drain, 2)
			r.failChecks(FailsToConnect, 3)
			r.readLeases(6*time.Second, agentTTL)
			r.failChecks(0)
			r.wantHost(3, VerdictOut, "presumed dead")
		},
		"one drains, and one fails a probe": func(r *run) {
			r.say(pool.Drain, 2)
			r.pass(probeSoon)
			r.decide()
			r.answer(true, 1)
			r.answer(false, 3)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRun(t, nil)
			r.list(1, 2, 3)
			othersFail(r)
			r.lose(CauseExpired, 1)
			r.wantHost(1, VerdictHeld, "no other host")
			if got := r.decide().Preserving; !strings.HasPrefix(got, "1 of 3: leases expired while no other host worked") {
				t.Errorf("preserving %q", got)
			}
			r.answer(false, 1)
			r.wantHost(1, VerdictOut, reasonProbe)
		})
	}
}

func TestExpiredHostLeavesBesideFailingOnes(t *testing.T) {
	for name, failing := range map[string][]int{"another one works": {2}, "it fails too": {1, 2, 3}} {
		t.Run(name, func(t *testing.T) {
			r := newRun(t, nil)
			r.list(1, 2, 3)
			r.failChecks(FailsToConnect, failing...)
			r.lose(CauseExpired, 1)
			r.wantHost(1, VerdictOut, "lease expired")
		})
	}
}

// A host whose heartbeats are 10 seconds apart is late each time. That is no flapping.
func TestLateHeartbeatsAreNotDamped(t *testing.T) {
	r := newRun(t, nil)
	r.list(span(1, 10)...)
	r.failChecks(FailsToConnect, 1)
	for range 2 * flapsFree {
		r.readLeases(6*time.Second, agentTTL)
		r.want("late", span(2, 10)...)
		r.now = r.now.Add(4 * time.Second)
		r.readLeases(0, agentTTL)
		r.want("after the heartbeat", span(1, 10)...)
		r.now = r.now.Add(6 * time.Second)
	}
}

// The rule changes nothing but which hosts a decision leaves out. A twin of the guard gets the same inputs, but never reads a lease.
func TestPresumedDeathProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newTwins(t)
		t.Repeat(map[string]func(*rapid.T){
			"list": w.list, "lose": w.lose, "fail": w.fail, "read": w.read, "read again": w.read, "probe": w.probe, "contact": w.contact,
			"pass": w.pass, "": w.check,
		})
	})
}

type twins struct {
	policy      Policy
	with, plain *Guard
	now         time.Time
	entries     map[int]pool.Member
	cause       map[string]Cause
	failing     Failing
	lost        bool
	suspects    map[netip.AddrPort]bool // were named
	missed      map[netip.AddrPort]bool // a heartbeat while they were unreachable, by the latest reading
}

func newTwins(t *rapid.T) *twins {
	p := newModel(t).p
	p.Probe = true
	w := &twins{
		policy: p, with: New(p), plain: New(p), now: time.Unix(1e9, 0), entries: map[int]pool.Member{}, cause: map[string]Cause{},
		suspects: map[netip.AddrPort]bool{}, missed: map[netip.AddrPort]bool{},
	}
	for _, n := range span(1, modelHosts) {
		w.entries[n] = pool.Member{Key: hostKey(n), Server: hostServer(n)}
	}
	w.observe()
	return w
}

func (w *twins) both(do func(*Guard)) {
	do(w.with)
	do(w.plain)
}

func (w *twins) observe() {
	w.lost = false
	present := slices.SortedFunc(maps.Values(w.entries), func(a, b pool.Member) int { return a.Server.Compare(b.Server) })
	w.both(func(g *Guard) { g.Observe(w.now, present, func(key, _ string) Cause { return w.cause[key] }) })
}

func someHosts(t *rapid.T) []int {
	most := rapid.SampledFrom([]int{1, 1, 3, 3 * modelHosts}).Draw(t, "most")
	return rapid.SliceOfN(rapid.IntRange(1, modelHosts), 1, most).Draw(t, "hosts")
}

func (w *twins) list(t *rapid.T) {
	for _, n := range someHosts(t) {
		s := hostServer(n)
		s.State = rapid.SampledFrom([]pool.State{pool.Up, pool.Up, pool.Drain, pool.Down}).Draw(t, "state")
		w.entries[n] = pool.Member{Key: hostKey(n), Server: s}
	}
	w.observe()
}

func (w *twins) lose(t *rapid.T) {
	cause := rapid.SampledFrom([]Cause{CauseExpired, CauseDeleted, CauseUnknown, CauseRejected}).Draw(t, "cause")
	for _, n := range someHosts(t) {
		delete(w.entries, n)
		w.cause[hostKey(n)] = cause
	}
	w.observe()
}

func (w *twins) fail(t *rapid.T) {
	w.failing = Failing{}
	how := rapid.SampledFrom([]Failure{FailsToConnect, FailsToConnect, FailsNow, FailsSinceStart}).Draw(t, "how")
	for _, n := range someHosts(t) {
		w.failing[hostAddr(n)] = how
	}
	dead, _ := w.with.suspects()
	for _, h := range dead { // They continue to fail at the twin's balancer.
		w.failing[h.server.Addr] = FailsToConnect
	}
	w.both(func(g *Guard) { g.SetFailing(w.failing) })
}

func (w *twins) read(t *rapid.T) {
	for _, addr := range slices.SortedFunc(maps.Keys(w.suspects), netip.AddrPort.Compare) {
		age := rapid.SampledFrom([]time.Duration{6 * time.Second, 14 * time.Second, 5 * time.Second}).Draw(t, "age")
		w.missed[addr] = age >= 6*time.Second && (w.missed[addr] || w.failing[addr] == FailsToConnect)
		w.with.LeaseRead(w.now, addr, age, agentTTL)
	}
	clear(w.suspects)
}

func (w *twins) probe(t *rapid.T) {
	alive := rapid.Bool().Draw(t, "alive")
	for _, n := range someHosts(t) {
		w.both(func(g *Guard) { g.Probed(w.now, hostAddr(n), alive) })
	}
}

func (w *twins) contact(t *rapid.T) {
	w.lost = rapid.Bool().Draw(t, "lost")
	w.both(func(g *Guard) { g.Contact(w.now, !w.lost) })
}

func (w *twins) pass(t *rapid.T) {
	w.now = w.now.Add(rapid.SampledFrom([]time.Duration{time.Second, 10 * time.Second, time.Minute}).Draw(t, "time"))
}

func (w *twins) check(t *rapid.T) {
	w.both(func(g *Guard) { g.dirty = true })
	got, plain := w.with.Decide(w.now), w.plain.Decide(w.now)
	for _, s := range got.Suspects {
		w.suspects[s.Addr] = true
	}
	isDead := func(s pool.Server) bool { return slices.Contains(got.Dead, hostKey(hostNumber(s.Addr))) }
	if want := slices.DeleteFunc(slices.Clone(plain.Servers), isDead); !slices.Equal(got.Servers, want) || got.Preserving != plain.Preserving {
		t.Fatalf("more has changed than the dead hosts %v:\n%s", got.Dead, diffDecisions(plain, got))
	}
	if len(got.Dead) > 0 {
		w.checkDead(t, got)
	}
}

// checkDead: each host is dead on two counts, and all of them could have expired without a hold.
func (w *twins) checkDead(t *rapid.T, d Decision) {
	up := 0
	for _, h := range d.Hosts {
		if slices.Contains(d.Dead, h.Key) && (!w.missed[h.Addr] || h.Verdict != VerdictOut || w.entries[hostNumber(h.Addr)].Server.State != pool.Up) {
			t.Fatalf("presumed dead: %+v", h)
		}
	}
	for _, s := range d.Servers {
		if s.State == pool.Up {
			up++
		}
	}
	lost, limit := len(d.Dead)+w.plain.loss.expired(w.now)+w.plain.unlisted(), w.plain.loss.budget(w.now)
	if w.lost || lost > limit || up < w.policy.MinServers || !d.Passes {
		t.Fatalf("%d lost of %d allowed, %d up, registry away %v: %+v", lost, limit, up, w.lost, d)
	}
}
