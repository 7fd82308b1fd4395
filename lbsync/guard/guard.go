// Package guard decides who may leave a pool, and when. It protects a pool against mass expiry, against overload, against checks that fail
// everywhere, against entries that vanish without a reason, and against hosts that come and go.
//
// A service fails open to a new host only after that has failed a check, and to an address that may have been reused only after it has passed
// one. The last host waits briefly for its successor's first check.
//
// Each rule stands at the top of its file, with its thresholds:
//
//   - rule.go says when a service fails open. failopen.go applies that to the agents' checks, and checks.go to a balancer's.
//   - siblings.go keeps the hosts that share an overload or a short fault, and hang.go excepts those that answer nobody.
//   - outliers.go lowers the weight of a host that fails alone, and probation.go judges a new one.
//   - massexpiry.go holds expired hosts, and probe.go ends a hold. dead.go removes a host before it expires, and flap.go delays its return.
//   - standin.go keeps a terminating host while no other works, and readiness.go ranks the two sides of a route.
//
// A [Guard] is a state machine without clock, lock or goroutine: the time comes in as now.
package guard

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/traffic"
)

// Cause says why a key is no longer listed.
type Cause int

const (
	// CauseUnknown is no evidence at all: the registry or lbsync was restarted, or changes were missed.
	CauseUnknown Cause = iota
	// CauseDeleted is an entry that somebody has removed.
	CauseDeleted
	// CauseOrdered is one that an operator has drained. Its host leaves also if it is the last.
	CauseOrdered
	// CauseExpired is an entry whose lease has run out.
	CauseExpired
	// CauseRejected is an entry that is still there with a value that is not usable any more.
	CauseRejected
	// CauseEmptied is an entry that is still there with an empty value. That is what a value looks like that got lost on its
	// way, so the last good one stays as long as the entry does.
	CauseEmptied
)

// Decision is the pool as it should be now. Decisions share their slices: do not change them.
type Decision struct {
	// Servers is the pool, sorted by address.
	Servers []pool.Server
	// Alive is how many hosts of the pool are up. It leaves out hosts whose latest probe has failed, and those that
	// are only there because the pool would be empty.
	Alive int
	// Passes is true if one of these also passes the balancers' own checks.
	Passes bool
	// Next is when time alone changes the decision; zero is never.
	Next time.Time
	// Probes are hosts to probe now. Answer each with Probed or Answered; until then it is not named again.
	Probes []netip.AddrPort
	// Suspects are hosts to inquire about now.
	Suspects []Suspect
	// Dead are the keys of the listed hosts that are left out because they are presumed dead.
	Dead []string
	// Arrived are the addresses that new hosts have registered since the previous decision.
	Arrived []netip.AddrPort
	// Removed are the hosts that have lately left on purpose, and may still work. They are sorted.
	Removed []netip.AddrPort
	// Standing is for the checks of balancers.
	Standing Standing
	// Hosts are all that the guard knows, each address once, sorted by address.
	Hosts []HostStatus
	// Preserving says why hosts are held; empty when none is.
	Preserving string
}

// A Guard decides which hosts are in one pool: those that the registry lists, and those that are no longer listed and must
// not go yet. now must not run backwards.
//
// A host is its address, and has a [hostState]. Each input changes states and ends with commit, which applies the rule for a
// pool that would be empty. What time alone changes is done by tick, in every input and every decision that is due.
//
// The guard is frozen before the first Observe, and while Contact says that the registry does not answer. Then expired,
// remembered and rejected hosts stay, the time of a hold stops, and a failed probe removes nothing. Only Release removes
// hosts, and damped hosts still come back.
type Guard struct {
	policy Policy
	loss   lossGauge
	flaps  flapMemory
	texts  texts

	hosts map[netip.AddrPort]*host
	order []*host // all hosts, sorted by address unless unsorted
	// unsorted tells that hosts were appended to order since it was sorted.
	unsorted bool
	// departures are the hosts that left, oldest first. Those that have come back since are skipped.
	departures    []departure
	lastDeparture uint64 // the number of the latest

	// counts is how many hosts are in each state.
	counts [stateLast + 1]int
	// idle is how many hosts in the pool want no new traffic, because they drain or are down.
	idle int
	// open is how many of them get some anyway, and opening says why.
	open    int
	opening opening
	// isOverloaded is true while most hosts are busy, and overloadEnded is when that was last so.
	isOverloaded  bool
	overloadEnded time.Time
	// takeover is the time up to which new faults are not shared, see [Guard.noteTakeover].
	takeover time.Time
	// watched are the hosts whose probes can change that.
	watched map[*host]bool
	// arrived are for the next decision.
	arrived []netip.AddrPort
	// left are the hosts that the present input takes out of the pool. commit may put them back.
	left []*host
	// expiring is how many of them expired.
	expiring int
	// epochs numbers the changes of state. probing has, for each host whose probe is not answered yet, its epoch at the start.
	epochs  uint64
	probing map[netip.AddrPort]uint64

	view             uint64 // counts observations
	unreachable      bool   // the registry is not reachable
	unreachableSince time.Time

	replaceable bool // see SetReplaceable
	backend     Backend
	failing     Failing
	progress    map[netip.AddrPort]traffic.Progress

	// decision is the latest one, without its probes. dirty tells that it is out of date.
	decision Decision
	dirty    bool
	// fellBack is since when the fallback servers are the pool.
	fellBack time.Time
}

// New returns the guard of a pool that has no hosts yet.
func New(p Policy) *Guard {
	g := &Guard{flaps: flapMemory{}, hosts: map[netip.AddrPort]*host{}, probing: map[netip.AddrPort]uint64{}}
	g.SetPolicy(p)
	return g
}

// SetPolicy sets another policy. A hold that has begun ends when it would have ended by the former one.
func (g *Guard) SetPolicy(p Policy) {
	p.Fallback = slices.Clone(p.Fallback)
	slices.SortFunc(p.Fallback, pool.Server.Compare)
	p.Fallback = slices.CompactFunc(p.Fallback, func(a, b pool.Server) bool { return a.Addr == b.Addr })
	g.policy, g.texts, g.dirty = p, newTexts(p), true
	g.loss.share, g.loss.window = p.MaxLoss, p.LossWindow
}

// SetReplaceable says whether other hosts serve when the pool is empty. Then OnEmpty has no effect: the last hosts may leave,
// and no fallback servers come.
func (g *Guard) SetReplaceable(replaceable bool) {
	g.dirty = g.dirty || g.replaceable != replaceable
	g.replaceable = replaceable
}

// SetBackend says what the balancers' configurations have for the service.
func (g *Guard) SetBackend(b Backend) {
	g.dirty = g.dirty || g.backend != b
	g.backend = b
}

// SetFailing says which hosts fail the balancers' own checks. They do not count as passing, whatever their entries say.
func (g *Guard) SetFailing(failing Failing) {
	g.dirty = g.dirty || !maps.Equal(g.failing, failing)
	g.failing = failing
}

// SetProgress says what the balancers' requests show about the hosts whose checks time out.
func (g *Guard) SetProgress(progress map[netip.AddrPort]traffic.Progress) {
	g.dirty = g.dirty || !maps.Equal(g.progress, progress)
	g.progress = progress
}

// Remember adds the pool of an earlier run. Its hosts are held until the registry has answered. Call it before the first
// Observe only. A host whose key is not known has an empty one.
func (g *Guard) Remember(now time.Time, earlier []pool.Member) {
	for _, c := range earlier {
		h := g.host(c.Server.Addr)
		if h.inPool() {
			continue
		}
		g.setMember(h, c)
		g.move(h, stateUnknown)
		h.epoch = 0
		h.setVerdict(now, VerdictHeld, g.texts.remembered)
	}
	g.commit(now)
}

// Observe takes all entries that the registry lists now. why gives the cause for a key that is not among them. It is asked
// when the key disappears or names another address, and again with each call while the host is held.
func (g *Guard) Observe(now time.Time, present []pool.Member, why func(key, instanceID string) Cause) {
	g.Contact(now, true)
	g.view++
	g.dirty = g.dirty || g.view == 1
	for _, c := range present {
		if c.Server.Ended {
			g.handleEnded(now, c)
			continue
		}
		h := g.host(c.Server.Addr)
		h.view = g.view
		g.handleListed(now, h, c)
	}
	if gone := g.missing(); len(gone) > 0 {
		g.handleMissing(now, gone, present, why)
	}
	g.flaps.prune(now)
	g.tick(now)
	g.commit(now)
}

// Contact says whether the registry answers. While it does not, the guard is frozen and the time of each hold stops.
func (g *Guard) Contact(now time.Time, reachable bool) {
	if reachable != g.unreachable {
		return
	}
	g.unreachable, g.dirty = !reachable, true
	if g.unreachable {
		g.unreachableSince = now
		return
	}
	for _, h := range g.order {
		if h.held() {
			h.postpone(now.Sub(g.unreachableSince))
		}
	}
}

// frozen tells whether nothing may be removed because the registry does not answer.
func (g *Guard) frozen() bool { return g.unreachable || g.view == 0 }

// Decide says what the pool is now. Deciding again at the same time gives the same, but names no probe twice.
func (g *Guard) Decide(now time.Time) Decision {
	due := !g.decision.Next.IsZero() && !now.Before(g.decision.Next)
	if !g.dirty && !due {
		return g.decision
	}
	g.tick(now)
	g.commit(now)
	suspects, nextRead := dueSuspects(now, g.reviewSuspects(now))
	g.decision = g.build(now)
	g.decision.Next = earlier(g.decision.Next, nextRead)
	g.dirty = false
	d := g.decision
	d.Suspects = suspects
	d.Probes, d.Arrived, g.arrived = g.dueProbes(now), g.arrived, nil
	return d
}

// Release removes all held hosts, also the last ones and also while the guard is frozen, and returns how many these were.
func (g *Guard) Release(now time.Time) int {
	for _, h := range g.sorted() {
		if h.held() {
			g.leave(h, exit{kind: exitReleased, reason: reasonReleased, final: true})
		}
	}
	released := len(g.left)
	g.commit(now)
	return released
}
