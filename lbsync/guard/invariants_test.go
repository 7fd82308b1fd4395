package guard

import (
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"rollcall/internal/model/pool"
)

// check asks for the decision and compares it with the one before.
func (m *model) check(t *rapid.T, step string) {
	d := m.g.Decide(m.now)
	m.checkAgain(t, d)
	m.checkShape(t, d)
	pool := map[netip.AddrPort]pool.Server{}
	for _, s := range d.Servers {
		pool[s.Addr] = s
	}
	if m.fallingBack(d) {
		clear(pool)
	}
	m.checkListed(t, d, pool)
	m.checkEmpty(t, step, d, pool)
	m.checkUnlisted(t, step, pool)
	m.checkDeleted(t, pool)
	m.sizes = append(m.sizes, sizeAt{m.now, serving(pool)})
	m.checkExpiries(t, d, pool)
	m.checkMinimum(t, step)
	for _, a := range d.Probes {
		if slices.Contains(m.asked, a) {
			t.Fatalf("%v is asked for twice", a)
		}
		m.asked = append(m.asked, a)
	}
	d.Probes = nil
	m.last, m.pool, m.deleted, m.serving = d, pool, nil, m.g.serving()
	for _, h := range m.g.order {
		if h.unlisted() && h.saidDown {
			m.serving--
		}
	}
	m.had = m.had || len(pool) > 0
}

func (m *model) checkAgain(t *rapid.T, d Decision) {
	if again := m.g.Decide(m.now); !sameDecision(d, again) || len(again.Probes) > 0 {
		t.Fatalf("decided otherwise at the same time:\n%s", diffDecisions(d, again))
	}
	m.g.dirty = true
	if again := m.g.Decide(m.now); !sameDecision(d, again) || len(again.Probes) > 0 {
		t.Fatalf("decided anew otherwise at the same time:\n%s", diffDecisions(d, again))
	}
}

// checkShape sees that servers and hosts are sorted and say the same, and that the guard's counts are right.
func (m *model) checkShape(t *rapid.T, d Decision) {
	var in []netip.AddrPort
	for i, h := range d.Hosts {
		if i > 0 && d.Hosts[i-1].Addr.Compare(h.Addr) >= 0 {
			t.Fatalf("hosts out of order: %v", d.Hosts)
		}
		if h.Verdict != VerdictOut && h.Verdict != VerdictDamped {
			in = append(in, h.Addr)
		}
		if h.Since.After(m.now) || h.Reason == "" || !h.Until.IsZero() && !h.Until.After(m.now) {
			t.Fatalf("at %v: %+v", m.now, h)
		}
	}
	of := verdicts(d)
	var servers []netip.AddrPort
	for _, s := range d.Servers {
		servers = append(servers, s.Addr)
		if h := m.g.hosts[s.Addr]; of[s.Addr] == VerdictHeld && h.state != stateGrace && !h.remembered() && s.State != pool.Up {
			t.Fatalf("%v is held and gets no requests", s)
		}
	}
	if !slices.Equal(in, servers) {
		t.Fatalf("servers %v, hosts in the pool %v", servers, in)
	}
	var counts [stateLast + 1]int
	idle, open := 0, 0
	for _, h := range m.g.hosts {
		counts[h.state]++
		if h.idle() {
			idle++
		}
		if h.idle() && h.open {
			open++
		}
	}
	if counts != m.g.counts || idle != m.g.idle || open != m.g.open || len(m.g.order) != len(m.g.hosts) {
		t.Fatalf("counts %v, really %v; %d in order, %d hosts", m.g.counts, counts, len(m.g.order), len(m.g.hosts))
	}
	held := slices.ContainsFunc(d.Hosts, func(h HostStatus) bool { return h.Verdict == VerdictHeld })
	if held != (d.Preserving != "") {
		t.Fatalf("held %v, preserving %q", held, d.Preserving)
	}
}

func (m *model) fallingBack(d Decision) bool {
	return slices.ContainsFunc(d.Hosts, func(h HostStatus) bool { return h.Verdict == VerdictFallback })
}

func verdicts(d Decision) map[netip.AddrPort]Verdict {
	of := map[netip.AddrPort]Verdict{}
	for _, h := range d.Hosts {
		of[h.Addr] = h.Verdict
	}
	return of
}

// checkListed: a listed host is in the pool with the listed values, or damped. It may get requests against its own word, but not against
// an operator's order. If one of them may serve, one does.
func (m *model) checkListed(t *rapid.T, d Decision, p map[netip.AddrPort]pool.Server) {
	of := verdicts(d)
	if m.lost || !m.heard {
		return
	}
	mayServe := false
	for key, s := range m.entries {
		got, in := p[s.Addr]
		standsIn := !m.ordered[key] && m.g.hosts[s.Addr].answer != AnswerDead && m.p.FailOpen != FailOpenOff
		mayServe = mayServe || s.State == pool.Up || standsIn
		if in && s.State == pool.Down && got.State == pool.Up && !m.mayFailOpen() {
			t.Fatalf("%s says down and gets requests in %v", key, p)
		}
		waits := of[s.Addr] == VerdictIn && m.g.opening == openUnproven
		if (of[s.Addr] == VerdictHeld || waits) && !m.ordered[key] && s.State != pool.Up && got.State == pool.Up {
			got.State = s.State
			of[s.Addr] = map[pool.State]Verdict{pool.Drain: VerdictDraining, pool.Down: VerdictDown}[s.State]
		}
		switch v := of[s.Addr]; {
		case m.p.Damping && v == VerdictDamped && !in:
		case v != map[pool.State]Verdict{pool.Up: VerdictIn, pool.Drain: VerdictDraining, pool.Down: VerdictDown}[s.State], !in, got != s:
			t.Fatalf("%s is listed as %v: verdict %q, in the pool %v as %v", key, s, v, in, got)
		case m.g.keyOf(s.Addr) != key:
			t.Fatalf("%v has the key %q, want %q", s.Addr, m.g.keyOf(s.Addr), key)
		}
	}
	if mayServe && serving(p) == 0 {
		t.Fatalf("nobody gets requests in %v", p)
	}
}

// mayFailOpen: checks are obeyed if the policy says so, and while a host that passes is known to live.
func (m *model) mayFailOpen() bool {
	passes := func(h *host) bool {
		return h.state == stateListed && h.passing() && (h.answer == AnswerGood || !m.p.Probe)
	}
	return m.p.FailOpen != FailOpenOff && (m.p.hasShare() || !slices.ContainsFunc(m.g.order, passes))
}

// checkEmpty: a pool that serves becomes empty only by the policy, a release or a probe, and never for want of damped hosts.
func (m *model) checkEmpty(t *rapid.T, step string, d Decision, pool map[netip.AddrPort]pool.Server) {
	keeps := m.p.OnEmpty == "" || m.p.OnEmpty == OnEmptyKeep
	heard := m.heard || m.lost
	switch {
	case len(pool) > 0:
	case keeps && m.had && serving(m.pool) > 0 && !m.causedBy(CauseOrdered) && step != "release" && step != "answer":
		t.Fatalf("%s emptied the pool", step)
	case slices.Contains(slices.Collect(maps.Values(verdicts(d))), VerdictDamped):
		t.Fatal("a host is damped although nothing else is there")
	case m.p.OnEmpty == OnEmptyFallback && heard != m.fallingBack(d):
		t.Fatalf("heard %v, falling back %v", heard, m.fallingBack(d))
	}
	for addr := range pool {
		if v := verdicts(d)[addr]; v == VerdictFallback {
			t.Fatal("a fallback server beside others")
		}
	}
}

// checkUnlisted: an unlisted host in the pool is as it was, but for its state, and while the registry is not heard nothing leaves.
func (m *model) checkUnlisted(t *rapid.T, step string, in map[netip.AddrPort]pool.Server) {
	listed := map[netip.AddrPort]bool{}
	for _, s := range m.entries {
		listed[s.Addr] = true
	}
	for addr, s := range in {
		was := m.pool[addr]
		was.State = s.State
		if !listed[addr] && step != "remember" && s != was {
			t.Fatalf("%s: %v is not listed and has become %v from %v", step, addr, s, was)
		}
	}
	for addr := range m.pool {
		if _, stays := in[addr]; !stays && (m.lost || !m.heard) && step != "release" {
			t.Fatalf("%s removed %v while the registry was not heard", step, addr)
		}
	}
}

// checkDeleted: what was deleted gets no requests, unless nothing else does. Then what served before continues, unless it is unhealthy or
// an operator has drained it.
func (m *model) checkDeleted(t *rapid.T, p map[netip.AddrPort]pool.Server) {
	now, before := servers(p), servers(m.pool)
	maps.DeleteFunc(before, func(addr netip.AddrPort, _ pool.Server) bool {
		_, stays := now[addr]
		return !stays && (m.g.hosts[addr].saidDown || m.g.hosts[addr].ordered)
	})
	for addr := range m.deleted {
		if _, in := p[addr]; in && !maps.Equal(now, before) && !m.causedBy(CauseOrdered) {
			t.Fatalf("%v was deleted and is in the pool %v, which was %v", addr, p, m.pool)
		}
	}
	for _, s := range m.entries {
		if _, serves := now[s.Addr]; !serves {
			continue
		}
		for addr := range m.deleted {
			if _, in := p[addr]; in {
				t.Fatalf("%v was deleted and is in the pool with the listed %v", addr, s.Addr)
			}
		}
	}
}

// checkExpiries: those that left by expiry within a window are no more than the share of the largest pool in it.
func (m *model) checkExpiries(t *rapid.T, d Decision, pool map[netip.AddrPort]pool.Server) {
	for _, h := range d.Hosts {
		expired := strings.HasPrefix(h.Reason, "lease expired") || strings.HasPrefix(h.Reason, reasonRejected)
		_, was := m.pool[h.Addr]
		if _, in := pool[h.Addr]; was && !in && h.Verdict == VerdictOut && expired {
			m.expiries = append(m.expiries, m.now)
		}
	}
	if m.p.MaxLoss >= 1 {
		return
	}
	start := m.now.Add(-m.p.LossWindow)
	passed, peak := 0, 0
	for _, at := range m.expiries {
		if at.After(start) {
			passed++
		}
	}
	for i, s := range m.sizes {
		if i+1 == len(m.sizes) || m.sizes[i+1].at.After(start) {
			peak = max(peak, s.size)
		}
	}
	budget := max(1, int(math.Floor(m.p.MaxLoss*float64(peak)+1e-9)))
	if passed > budget && m.expiries[len(m.expiries)-1].Equal(m.now) {
		t.Fatalf("%d expiries passed within %v, %d may of %d", passed, m.p.LossWindow, budget, peak)
	}
}

// checkMinimum: what leaves neither on purpose, nor dead or unhealthy, nor as one of the last leaves min_servers.
func (m *model) checkMinimum(t *rapid.T, step string) {
	lasts := strings.Contains(m.last.Preserving, "last remaining hosts")
	if step == "release" || step == "answer" || step == "list" || step == "swap" || lasts || len(m.deleted) > 0 || m.p.MinServers == 0 {
		return
	}
	now, before := m.g.serving(), m.serving
	if now < before && now < m.p.MinServers && !m.causedBy(CauseDeleted) && !m.causedBy(CauseOrdered) {
		t.Fatalf("%s: %d servers, min_servers is %d", step, now, m.p.MinServers)
	}
}

// causedBy tells whether an entry has gone for a cause.
func (m *model) causedBy(c Cause) bool {
	return slices.Contains(slices.Collect(maps.Values(m.cause)), c)
}

// servers returns the servers that get new traffic.
func servers(p map[netip.AddrPort]pool.Server) map[netip.AddrPort]pool.Server {
	up := maps.Clone(p)
	maps.DeleteFunc(up, func(_ netip.AddrPort, s pool.Server) bool { return s.State != pool.Up })
	return up
}

func serving(p map[netip.AddrPort]pool.Server) int { return len(servers(p)) }

func sameDecision(a, b Decision) bool {
	return slices.Equal(a.Servers, b.Servers) && slices.Equal(a.Hosts, b.Hosts) && a.Next.Equal(b.Next) && a.Preserving == b.Preserving
}

func diffDecisions(a, b Decision) string {
	return cmp.Diff(fmt.Sprintf("%+v", a), fmt.Sprintf("%+v", b))
}
