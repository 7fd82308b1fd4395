package guard

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"rollcall/internal/model/pool"
)

// TestGuardProperties runs random histories and checks the promises after every step.
func TestGuardProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newModel(t)
		t.Repeat(map[string]func(*rapid.T){
			"list":    m.list,
			"lose":    m.lose,
			"swap":    m.swap,
			"pass":    m.pass,
			"answer":  m.answer,
			"release": m.release,
			"contact": m.contact,
			"flap":    m.flap,
			"wipe":    m.wipe,
		})
	})
}

// model is a registry of a dozen hosts, and what the guard's decisions were so far.
type model struct {
	p       Policy
	g       *Guard
	now     time.Time
	entries map[string]pool.Server // the usable ones
	ordered map[string]bool        // whether an operator has decided on its state
	cause   map[string]Cause
	asked   []netip.AddrPort
	lost    bool
	heard   bool

	last     Decision
	pool     map[netip.AddrPort]pool.Server // the latest pool without fallback servers
	serving  int                            // how many hosts of it want traffic
	had      bool                           // the pool was not empty once
	deleted  map[netip.AddrPort]bool        // by the latest step
	expiries []time.Time                    // that have passed
	sizes    []sizeAt
}

type sizeAt struct {
	at   time.Time
	size int
}

const modelHosts = 12

func newModel(t *rapid.T) *model {
	p := Policy{
		MaxLoss:        rapid.SampledFrom([]float64{0, 0.15, 0.3, 0.5, 1}).Draw(t, "max loss"),
		LossWindow:     rapid.SampledFrom([]time.Duration{10 * time.Second, 30 * time.Second}).Draw(t, "window"),
		MaxHold:        rapid.SampledFrom([]time.Duration{0, 20 * time.Second, 10 * time.Minute}).Draw(t, "max hold"),
		MaxUnavailable: rapid.SampledFrom([]float64{0, 0.4, 1}).Draw(t, "max unavailable"),
		BadGrace:       rapid.SampledFrom([]time.Duration{0, 15 * time.Second}).Draw(t, "grace"),
		MinServers:     rapid.SampledFrom([]int{0, 0, 3, 8}).Draw(t, "min servers"),
		OnEmpty:        rapid.SampledFrom([]OnEmpty{"", OnEmptyKeep, OnEmptyFallback, OnEmptyEmpty}).Draw(t, "on empty"),
		FailOpen:       rapid.SampledFrom([]FailOpen{FailOpenDefault, FailOpenOff}).Draw(t, "fail open"),
		Damping:        rapid.Bool().Draw(t, "damping"),
		Probe:          rapid.Bool().Draw(t, "probe"),
	}
	if p.OnEmpty == OnEmptyFallback {
		p.Fallback = []pool.Server{hostServer(1), hostServer(250)}
	}
	m := &model{
		p: p, g: New(p), now: time.Unix(1e9, 0),
		entries: map[string]pool.Server{}, ordered: map[string]bool{}, cause: map[string]Cause{}, pool: map[netip.AddrPort]pool.Server{},
	}
	var earlier []pool.Member
	for _, n := range rapid.SliceOfDistinct(rapid.IntRange(1, modelHosts), rapid.ID).Draw(t, "remembered") {
		earlier = append(earlier, pool.Member{Server: hostServer(n)})
	}
	m.g.Remember(m.now, earlier)
	m.check(t, "remember")
	return m
}

func (m *model) key(t *rapid.T) string {
	return hostKey(rapid.IntRange(1, modelHosts).Draw(t, "key"))
}

// list sets some entries, mostly at the address that their keys say.
func (m *model) list(t *rapid.T) {
	for range rapid.IntRange(1, 6).Draw(t, "n") {
		n := rapid.IntRange(1, modelHosts).Draw(t, "host")
		s := hostServer(n)
		if rapid.IntRange(0, 9).Draw(t, "elsewhere") == 0 {
			s = hostServer(rapid.IntRange(1, modelHosts).Draw(t, "where"))
		}
		s.Weight = rapid.IntRange(1, 3).Draw(t, "weight")
		s.State = rapid.SampledFrom([]pool.State{pool.Up, pool.Up, pool.Drain, pool.Down}).Draw(t, "state")
		if !m.taken(s.Addr, hostKey(n)) {
			m.entries[hostKey(n)] = s
			m.ordered[hostKey(n)] = s.State != pool.Up && rapid.IntRange(0, 2).Draw(t, "ordered") == 0
		}
	}
	m.observe(t, "list")
}

func (m *model) taken(addr netip.AddrPort, but string) bool {
	for key, s := range m.entries {
		if s.Addr == addr && key != but {
			return true
		}
	}
	return false
}

// lose takes some entries away, each for a reason of its own or all for one.
func (m *model) lose(t *rapid.T) {
	causes := rapid.SampledFrom([][]Cause{
		{CauseExpired},
		{CauseDeleted},
		{CauseOrdered},
		{CauseUnknown},
		{CauseRejected},
		{CauseEmptied},
		{CauseUnknown, CauseDeleted, CauseOrdered, CauseExpired, CauseRejected, CauseEmptied},
	}).Draw(t, "causes")
	for range rapid.IntRange(1, modelHosts).Draw(t, "n") {
		key := m.key(t)
		if _, ok := m.entries[key]; ok || m.cause[key] == CauseRejected || m.cause[key] == CauseEmptied {
			m.cause[key] = rapid.SampledFrom(causes).Draw(t, "cause")
			delete(m.entries, key)
		}
	}
	m.observe(t, "lose")
}

func (m *model) wipe(t *rapid.T) {
	c := rapid.SampledFrom([]Cause{CauseUnknown, CauseDeleted, CauseExpired}).Draw(t, "cause")
	for key := range m.entries {
		m.cause[key] = c
	}
	clear(m.entries)
	m.observe(t, "wipe")
}

func (m *model) swap(t *rapid.T) {
	a, b := m.key(t), m.key(t)
	x, okA := m.entries[a]
	y, okB := m.entries[b]
	if okA && okB {
		m.entries[a], m.entries[b] = y, x
		m.ordered[a], m.ordered[b] = m.ordered[b], m.ordered[a]
	}
	m.observe(t, "swap")
}

func (m *model) flap(t *rapid.T) {
	key := m.key(t)
	for range rapid.IntRange(1, 5).Draw(t, "times") {
		if s, ok := m.entries[key]; ok {
			m.cause[key] = CauseDeleted
			delete(m.entries, key)
			m.observe(t, "flap out")
			m.now = m.now.Add(time.Second)
			m.entries[key] = s
			m.observe(t, "flap in")
		}
	}
}

func (m *model) observe(t *rapid.T, what string) {
	m.lost, m.heard = false, true
	before := m.last.Hosts
	present := make([]pool.Member, 0, len(m.entries))
	at := map[netip.AddrPort]bool{}
	for key, s := range m.entries {
		present = append(present, pool.Member{Key: key, Server: s, Ordered: m.ordered[key]})
		at[s.Addr] = true
	}
	m.deleted = map[netip.AddrPort]bool{}
	for _, h := range before {
		listed := h.Verdict == VerdictIn || h.Verdict == VerdictDraining || h.Verdict == VerdictDown
		_, moved := m.entries[h.Key]
		if listed && !at[h.Addr] && (moved || m.cause[h.Key] == CauseDeleted) {
			m.deleted[h.Addr] = true
		}
	}
	m.g.Observe(m.now, present, func(key, _ string) Cause { return m.cause[key] })
	m.check(t, what)
}

// pass lets time pass as a caller does who asks when he is told to, and sees that nothing changes in between.
func (m *model) pass(t *rapid.T) {
	step := rapid.SampledFrom([]time.Duration{
		time.Millisecond, time.Second, 5 * time.Second, 20 * time.Second, 5 * time.Minute, 11 * time.Minute,
	}).Draw(t, "time")
	end := m.now.Add(step)
	for range 200 {
		next := m.last.Next
		if next.IsZero() || next.After(end) {
			m.now = end
			m.wantUnchanged(t)
			return
		}
		if !next.After(m.now) {
			t.Fatalf("next is %v, now is %v", next, m.now)
		}
		m.now = next.Add(-1)
		m.wantUnchanged(t)
		m.now = next
		m.check(t, "next")
	}
	t.Fatalf("two hundred changes within %v", step)
}

func (m *model) wantUnchanged(t *rapid.T) {
	m.g.dirty = true
	if d := m.g.Decide(m.now); !sameDecision(m.last, d) || len(d.Probes) > 0 {
		t.Fatalf("changed at %v before next %v:\n%s", m.now, m.last.Next, diffDecisions(m.last, d))
	}
}

func (m *model) answer(t *rapid.T) {
	if len(m.asked) == 0 {
		return
	}
	addr := rapid.SampledFrom(m.asked).Draw(t, "host")
	m.asked = slices.DeleteFunc(m.asked, func(a netip.AddrPort) bool { return a == addr })
	alive := rapid.IntRange(0, 3).Draw(t, "alive") == 0
	before := m.pool
	m.g.Probed(m.now, addr, alive)
	m.check(t, "answer")
	for a := range before {
		_, stays := m.pool[a]
		givesWay := a != addr && m.g.hosts[a].saidDown // A held host that said down leaves once checks are obeyed again.
		if !stays && (m.lost || alive && !givesWay) {
			t.Fatalf("the answer of %v removed %v: alive %v, lost %v, %d entries", addr, a, alive, m.lost, len(m.entries))
		}
	}
}

func (m *model) release(t *rapid.T) {
	before := len(m.pool)
	n := m.g.Release(m.now)
	m.check(t, "release")
	for _, h := range m.last.Hosts {
		if h.Verdict == VerdictHeld && !strings.Contains(h.Reason, "no other host is left") && !strings.Contains(h.Reason, "but it still gets requests") {
			t.Fatalf("%v is held after a release", h)
		}
	}
	if gone := before - len(m.pool); n < gone { // Damped hosts may have come in for them.
		t.Fatalf("released %d, %d have gone", n, gone)
	}
}

func (m *model) contact(t *rapid.T) {
	m.lost = rapid.Bool().Draw(t, "lost")
	m.g.Contact(m.now, !m.lost)
	m.check(t, "contact")
}
