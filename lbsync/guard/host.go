package guard

import (
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/pool"
)

// hostState says whether a host is in the pool, and why.
type hostState int

const (
	stateOut hostState = iota
	// stateListed is in the pool as the registry says.
	stateListed
	// stateDamped is listed and kept out until h.until.
	stateDamped
	// stateGrace is in the pool with its last good server until h.until, because its value was rejected or is empty.
	stateGrace
	// stateExpired is held: its lease ran out when no more could go.
	stateExpired
	// stateUnknown is held: it has gone without evidence.
	stateUnknown
	// stateLast would be out by h.exit, and stays because nothing else serves.
	stateLast
)

// host is one address. A host that has left is kept for a while, for explanations.
type host struct {
	server pool.Server
	key    string
	value  string
	state  hostState
	view   uint64 // the latest observation that had it
	exit   exit   // why it left, or would have left in stateLast

	// ordered is true if an operator has decided on the server's state, else that is the host's own word.
	ordered bool
	// worked is true once the host was up by its own word.
	worked bool
	// saidDown is true if its latest entry did.
	saidDown bool
	// reassigned is true if it fails its check, and another service has newly registered its address.
	reassigned bool
	// open tells that it gets requests against its own word, see [Guard.failOpen].
	open bool
	// fault is why it says down, see siblings.go.
	fault fault

	// until is when the state ends by itself; zero is never.
	until time.Time
	// epoch numbers its latest change of state; 0 for a remembered host before the first observation.
	epoch     uint64
	nextProbe time.Time
	// awaitedUntil is how long a host in stateUnknown has to register again. Until then, a failed probe does not remove it.
	awaitedUntil time.Time
	// answer is that of the latest probe in this state.
	answer Answer
	// deadSince is since when it is presumed dead, see dead.go; zero if it is not. nextRead is when to read its lease again.
	deadSince, nextRead time.Time

	// came is when it came into the pool.
	came time.Time
	// departure numbers the latest departure.
	departure uint64

	verdict Verdict
	reason  string
	since   time.Time
}

// exit is why a host left.
type exit struct {
	kind   exitKind
	reason string
	// served is true if it got new traffic until then.
	served bool
	// final is true if it does not stay as the last one.
	final bool
	// stoodIn is true if it was terminating, and got requests because no other host worked.
	stoodIn bool
}

type exitKind int

const (
	// exitReleased is the operator's decision.
	exitReleased exitKind = iota
	// exitOnPurpose is a removed entry, one that names another address, or one that is gone after it said drain.
	exitOnPurpose
	// exitSick is an entry that is gone after it said down.
	exitSick
	// exitProbed is a failed probe, or an address that another service has now.
	exitProbed
	// exitExpired is an expired lease. It counts against the limit of losses.
	exitExpired
	// exitOverdue is a hold that has lasted long enough.
	exitOverdue
)

// isDeath tells whether the host had stopped to work.
func (e exit) isDeath() bool { return e.kind >= exitSick }

func (h *host) inPool() bool { return h.state != stateOut && h.state != stateDamped }

// alive tells whether the host is in the pool and can be expected to take requests.
func (h *host) alive() bool {
	return h.passing() && h.state != stateLast && h.answer != AnswerDead && !h.presumedDead()
}

// idle tells whether the host is in the pool and wants no new traffic.
func (h *host) idle() bool { return h.inPool() && h.server.State != pool.Up }

func (h *host) held() bool { return h.inPool() && h.state != stateListed }

// remembered tells whether the host is of an earlier run and the registry has not answered yet.
func (h *host) remembered() bool { return h.state == stateUnknown && h.epoch == 0 }

// unlisted reports whether the host is held although the registry has no entry for it.
func (h *host) unlisted() bool {
	return h.state == stateExpired || h.state == stateLast || h.state == stateUnknown && !h.remembered()
}

// setVerdict sets the verdict and its words. The verdict's age is kept while it stays the same.
func (h *host) setVerdict(now time.Time, v Verdict, reason string) {
	if h.verdict != v {
		h.verdict, h.since = v, now
	}
	h.reason = reason
}

// postpone moves the deadlines of the state and the next probe.
func (h *host) postpone(by time.Duration) {
	for _, t := range []*time.Time{&h.until, &h.awaitedUntil, &h.nextProbe} {
		if !t.IsZero() {
			*t = t.Add(by)
		}
	}
}

// host returns the host with the address, a new one when there is none.
func (g *Guard) host(addr netip.AddrPort) *host {
	h := g.hosts[addr]
	if h == nil {
		h = &host{server: pool.Server{Addr: addr}}
		g.hosts[addr] = h
		g.counts[stateOut]++
		g.order = append(g.order, h)
		g.unsorted = true
	}
	return h
}

// sorted returns all hosts by address.
func (g *Guard) sorted() []*host {
	if g.unsorted {
		slices.SortFunc(g.order, func(a, b *host) int { return a.server.Compare(b.server) })
		g.unsorted = false
	}
	return g.order
}

// size is how many hosts are in the pool, without fallback servers.
func (g *Guard) size() int { return len(g.hosts) - g.counts[stateOut] - g.counts[stateDamped] }

// unlisted is how many of them have no entry, or are remembered.
func (g *Guard) unlisted() int {
	return g.counts[stateExpired] + g.counts[stateUnknown] + g.counts[stateLast]
}

// serving is how many hosts in the pool want new traffic. The protection is for them alone.
func (g *Guard) serving() int { return g.size() - g.idle }

// countIdle adds by to idle, and to open, if the host is one of those.
func (g *Guard) countIdle(h *host, by int) {
	if !h.idle() {
		return
	}
	g.idle += by
	if h.open {
		g.open += by
	}
}

func (g *Guard) setMember(h *host, c pool.Member) {
	g.countIdle(h, -1)
	served := h.inPool() && (h.open || h.server.State == pool.Up)
	h.key, h.value, h.server, h.ordered = c.Key, c.Value, c.Server, c.Ordered
	h.worked, h.saidDown = h.worked || h.server.State == pool.Up, h.server.State == pool.Down
	h.open = served && h.server.State != pool.Up // Until failOpen decides.
	g.countIdle(h, 1)
}

// move changes a host's state. The new one has no end and no probe yet.
func (g *Guard) move(h *host, s hostState) {
	g.dirty = true
	g.countIdle(h, -1)
	g.counts[h.state]--
	g.counts[s]++
	g.epochs++
	h.state, h.epoch, h.until, h.nextProbe, h.answer = s, g.epochs, time.Time{}, time.Time{}, AnswerUnknown
	h.awaitedUntil, h.deadSince, h.nextRead = time.Time{}, time.Time{}, time.Time{}
	if s != stateListed && s != stateGrace { // Who is held gets requests.
		h.open = false
		h.saidDown = h.saidDown && h.fault.excuse != excuseOverload // A busy host is held like one that passed.
		h.fault = fault{}
		if s == stateExpired || s == stateLast || s == stateUnknown && g.view > 0 {
			h.server.State = pool.Up
		}
	}
	g.countIdle(h, 1)
}

// leave takes a host out of the pool. commit puts it back when the pool would be empty.
func (g *Guard) leave(h *host, why exit) {
	if why.kind == exitExpired {
		g.expiring++
	}
	why.served = !h.idle() || h.open
	why.stoodIn = why.kind == exitOnPurpose && h.terminating() && g.failsOpen(h)
	g.move(h, stateOut)
	h.exit = why
	g.left = append(g.left, h)
}

// leaveIdle takes out a host that gets no new traffic, as it wants. Its departure was announced, so that it is no loss, whatever the cause.
func (g *Guard) leaveIdle(h *host) bool {
	if !h.idle() || g.failsOpen(h) {
		return false
	}
	kind := exitOnPurpose
	if h.unhealthy() {
		kind = exitSick
	}
	g.leave(h, exit{kind: kind, reason: reasonAnnounced})
	return true
}
