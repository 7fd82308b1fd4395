package guard

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/healthcheck"
)

// A Result is that of a balancer's latest check of a server.
type Result int

// The results.
const (
	ResultNone Result = iota // not checked since the balancer loaded or added the server
	ResultPassed
	ResultFailed
)

// A Checked is a server that should get traffic, as its balancer reports it.
type Checked struct {
	Addr   netip.AddrPort
	Backup bool
	Result Result
	// Unreachable is true if the latest check could not connect.
	Unreachable bool
	// TimedOut is true if the latest check got no answer in time, to its connection or to its request.
	TimedOut bool
	// Up is true if the balancer sends it requests. Then Left more failed checks take it out, and Fall of them after a passed one.
	Up         bool
	Left, Fall int
	// Starting is true if it has not passed a check since it joined.
	Starting bool
}

// A Standing is what the registry says about a pool, as far as a balancer's checks need it.
type Standing struct {
	// Out is how many hosts have used the share already: their agents have taken them out, or they have died.
	Out int
	// Registrations has the hosts whose registration is not current. A failed check may mean that another program has the address.
	Registrations map[netip.AddrPort]Registration
	// Candidates are the hosts that get requests. With a load balancer's checks they say how ready the service is for a route.
	Candidates candidates
	// Timeouts are the hosts whose agents' checks time out. Answer with [Guard.SetProgress].
	Timeouts map[netip.AddrPort]healthcheck.Failure

	// busy are the hosts that keep their requests although their agents find them busy, sorted. The balancer's check waits in the same queue.
	busy []netip.AddrPort
}

// A Registration says how sure it is that an address is still that of a service's host.
type Registration int

// The registrations. Zero is a current one.
const (
	// Unconfirmed is that of any host while the registry does not answer, and of one that has just gone missing without a reason.
	Unconfirmed Registration = iota + 1
	// Unregistered is that of a host that is held without an entry.
	Unregistered
	// Reassigned is that of a host whose address another service has newly registered.
	Reassigned
)

// A Failure says since when a server fails a balancer's check. Zero is none.
type Failure int

// The failures.
const (
	FailsNow        Failure = iota + 1
	FailsSinceStart         // does not count against the share
	FailsToConnect          // is FailsNow where the latest check could not connect
	FailsToAnswer           // is FailsNow where the check's requests time out, and not yet for so long that the server must be hanging
)

// Failing are the servers that a balancer's checks have taken out, or would have without overrides.
type Failing map[netip.AddrPort]Failure

// Overrides are what to do at a balancer.
type Overrides struct {
	// Up are servers to mark up. The balancer continues to check them, and takes them out unless they are marked up again.
	Up []netip.AddrPort
	// Kept are the servers that have to be marked up after their next failed check. They include those of Up.
	Kept []netip.AddrPort
	// Down are servers that only an earlier override keeps up.
	Down []netip.AddrPort
	// Probes are hosts to probe now. Answer each with [Checks.Answered].
	Probes []netip.AddrPort
	// Open is how many servers get requests although they fail their checks.
	Open int
}

func (o *Overrides) keep(s *suspect) {
	o.Kept = append(o.Kept, s.Addr)
	if !s.Up || s.Left < s.Fall {
		o.Up = append(o.Up, s.Addr)
	}
}

// Checks applies the rule of rule.go to the checks that one balancer makes of one pool. Like a [Guard], it has no clock, lock or goroutine.
type Checks struct {
	Policy   Policy
	Backend  Backend
	Standing Standing

	suspects map[netip.AddrPort]*suspect
	atRisk   bool
}

// A suspect is a server that is not known to pass its check.
type suspect struct {
	Checked
	// forgiven is how many failed checks the balancer has forgotten because the server was marked up.
	forgiven int
	// failed is true if the balancer has taken it out, or would have without overrides.
	failed bool
	// seenDead is true if it was unreachable while its registration was not current.
	seenDead bool
	// stalledSince is since when its check connects and then times out; zero if it does not. mayBeBusy is true while that is recent.
	stalledSince time.Time
	mayBeBusy    bool

	answer    Answer
	probing   bool
	nextProbe time.Time
}

func (s *suspect) probed() (answer Answer, isServing bool) { return s.answer, s.Up }

func (s *suspect) noteStall(now time.Time) {
	s.stalledSince = cmp.Or(s.stalledSince, now)
	if !s.TimedOut || s.Unreachable {
		s.stalledSince = time.Time{}
	}
	s.mayBeBusy = now.Sub(s.stalledSince) < healthcheck.HangTime
}

// isUnreachableNow reports whether a failure to connect still counts at the balancer. Any other may be from before the server joined.
func (s *suspect) isUnreachableNow() bool {
	return s.Unreachable && s.Result == ResultFailed && (!s.Up || s.Left < s.Fall)
}

// hasHadFirstCheck reports whether a starting server has failed one. While that of another is awaited, it only keeps requests that it has.
func (s *suspect) hasHadFirstCheck(awaited bool) bool {
	return s.Result != ResultNone && (s.Up || !awaited)
}

// Decide takes the present state of the servers.
//
// A server with some failed checks still counts as passing, as it does for the balancer. If the pool would fail open without it, it is
// marked up after each of them, so that there is no moment without a server, even if a decision comes late.
func (c *Checks) Decide(now time.Time, servers []Checked) (o Overrides) {
	present, feared := c.observe(servers)
	c.atRisk = len(c.suspects) > 0 && c.Policy.FailsOpen(c.Backend) && (2*len(c.suspects) >= len(servers) || c.Policy.hasShare())
	var candidates []*suspect
	awaited := c.awaitsFirstCheck()
	for _, s := range c.suspects {
		s.noteStall(now)
		eligible := c.isOwn(s) && (!s.Starting || present.nonePasses() && s.hasHadFirstCheck(awaited))
		if eligible && s.failed && c.Policy.overrules(c.Backend, present) {
			candidates = append(candidates, s)
			continue
		}
		s.answer, s.nextProbe = AnswerUnknown, time.Time{}
		if eligible && !s.failed && c.Policy.overrules(c.Backend, feared) {
			s.forgiven += max(s.Fall-s.Left, 0)
			o.keep(s)
		}
	}
	open := setOf(c.choose(candidates, present))
	for addr, s := range c.suspects {
		if s.failed && c.isOnlyBusy(s) {
			open[s] = true
		}
		switch {
		case open[s]:
			o.keep(s)
		case s.failed && s.Up:
			o.Down = append(o.Down, addr)
		}
	}
	o.Open, o.Probes = len(open), c.dueProbes(now, candidates)
	return o
}

// isOwn reports whether what fails the check can be taken for the service's host.
func (c *Checks) isOwn(s *suspect) bool {
	r := c.Standing.Registrations[s.Addr]
	return !s.seenDead && r != Reassigned && (r != Unregistered || c.Policy.hasShare())
}

// isOnlyBusy reports whether load explains the server's failed check, and the operator allows overruling that.
func (c *Checks) isOnlyBusy(s *suspect) bool {
	_, isBusy := slices.BinarySearchFunc(c.Standing.busy, s.Addr, netip.AddrPort.Compare)
	return isBusy && !s.Unreachable && c.Standing.Registrations[s.Addr] == 0 && c.Policy.FailsOpen(c.Backend) && !c.Backend.Fallback
}

// choose returns the candidates that get requests. A host whose accept queue is full ignores connections as a dead machine does, but stays
// registered. It is better than no server, because a balancer without one also drops the requests that are waiting for a connection.
func (c *Checks) choose(candidates []*suspect, present tally) []*suspect {
	best := bestAnswering(candidates)
	if len(best) > 0 || !present.nonePasses() {
		return best
	}
	return slices.DeleteFunc(slices.Clone(candidates), func(s *suspect) bool {
		return !s.TimedOut || s.Starting || c.Standing.Registrations[s.Addr] != 0
	})
}

// awaitsFirstCheck reports whether a server has joined and may yet pass.
func (c *Checks) awaitsFirstCheck() bool {
	for _, s := range c.suspects {
		if s.Starting && s.Result == ResultNone {
			return true
		}
	}
	return false
}

// observe updates the suspects. It counts the servers as they are, and as they will be if all suspects fail their next checks.
func (c *Checks) observe(servers []Checked) (present, feared tally) {
	before := c.suspects
	c.suspects = map[netip.AddrPort]*suspect{}
	present.out, feared.out = c.Standing.Out, c.Standing.Out
	for _, one := range servers {
		if one.Up && one.Result == ResultPassed {
			present.addPassing(one.Backup)
			feared.addPassing(one.Backup)
			continue
		}
		s := before[one.Addr]
		if s == nil {
			s = &suspect{}
		}
		s.Checked, c.suspects[one.Addr] = one, s
		s.failed = s.failed || !s.Up || s.Result == ResultFailed && s.Left <= s.forgiven && s.Left < s.Fall
		s.seenDead = c.Standing.Registrations[s.Addr] != 0 && (s.seenDead || s.isUnreachableNow() || s.answer == AnswerDead)
		if !s.failed {
			present.addPassing(s.Backup)
		}
		if s.Starting || s.Backup {
			continue
		}
		feared.out++
		if s.failed {
			present.out++
		}
	}
	return present, feared
}

func (c *Checks) dueProbes(now time.Time, candidates []*suspect) (due []netip.AddrPort) {
	pause := requestSoon
	if len(candidates) > manyProbes {
		pause = probeLater
	}
	for _, s := range candidates {
		if c.Policy.Probe && !s.probing && !now.Before(s.nextProbe) {
			s.probing, s.nextProbe, due = true, now.Add(pause), append(due, s.Addr)
		}
	}
	return due
}

// Answered takes the result of a probe.
func (c *Checks) Answered(addr netip.AddrPort, answer Answer) {
	if s := c.suspects[addr]; s != nil {
		s.answer, s.probing = answer, false
	}
}

// Failing returns those of the latest decision, for [Guard.SetFailing].
func (c *Checks) Failing() Failing {
	failing := Failing{}
	for addr, s := range c.suspects {
		switch {
		case s.failed && s.Starting:
			failing[addr] = FailsSinceStart
		case s.failed && s.Unreachable:
			failing[addr] = FailsToConnect
		case s.failed && s.mayBeBusy:
			failing[addr] = FailsToAnswer
		case s.failed:
			failing[addr] = FailsNow
		}
	}
	return failing
}

// Forget drops what is known of a server that has joined again.
func (c *Checks) Forget(addr netip.AddrPort) { delete(c.suspects, addr) }

// AtRisk reports whether so many servers fail that the pool may soon fail open.
func (c *Checks) AtRisk() bool { return c.atRisk }
