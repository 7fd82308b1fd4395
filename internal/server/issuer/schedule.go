package issuer

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"rollcall/internal/model/https"
)

// facts are all that the schedule knows about one name. Their methods are pure.
type facts struct {
	now  time.Time
	name https.Name
	ca   string
	// node is this node. alive and missing are the others.
	node           string
	alive, missing []string
	// isCutOff is true if the node has lost other nodes and all load balancers.
	isCutOff bool

	// exemption says why the name gets no certificate from the CA.
	exemption string
	current   current
	request   https.Request
	stored    https.Order
	gate      gate
	// held is the order of any name whose rate limit also applies to this one.
	held https.Order
	// lastAttempt is when another node last began an attempt for any name.
	lastAttempt time.Time
	login       login
	// since is when this node first saw the present [situation].
	since time.Time
}

// A situation is what the nodes take turns at. The turns begin again when it changes.
type situation struct {
	reason          reason
	certificate, ca string
	isAsked         bool
	failures        int
	gate            gateState
	// note slows down two nodes that disagree on whether anything is due.
	note string
}

func (f facts) situation() situation {
	return situation{f.due(), f.current.id, f.ca, f.isAsked(), f.order().History.Failures, f.gateState(), f.stored.Note}
}

// A login is the outcome of a node's latest contact with the CA. Only a node that has just reached the CA begins an attempt.
type login struct {
	at      time.Time
	failure failure
}

type action int

const (
	wait action = iota
	// record stores the step's order, and does not ask the CA.
	record
	logIn
	// attempt stores the step's order, and then asks the CA.
	attempt
)

// A step is what a node does next for a name, and when.
type step struct {
	action action
	at     time.Time
	order  https.Order
}

// next is the schedule. Any action that it returns is to be taken now.
func (f facts) next() step {
	s := f.plan()
	if s.at.After(f.now) {
		return step{action: wait, at: s.at}
	}
	return s
}

func (f facts) plan() step {
	if f.due() == "" {
		return f.planIdle()
	}
	o := f.order()
	if o.Revoked != f.stored.Revoked && o.Revoked != "" && o.Error != "" {
		return step{record, f.turn(f.since), o}
	}
	isFirstAttempt := o.Error == "" && o.RetryAt.IsZero() && !isRunning(o) && !f.isAsked()
	if isFirstAttempt && f.afterCertificates(o).After(f.now) {
		return f.planPause()
	}
	start := later(f.since, f.retryAt())
	hold := f.hold()
	if hold.History.HeldUntil.After(f.now) {
		return f.planHeld(start, hold)
	}
	start = later(start, hold.History.HeldUntil)
	if f.gateState() != open {
		start = later(start, f.since.Add(f.scaled(15*time.Second, 10)))
	}
	if f.gateState() == closed {
		return f.planNote(f.turn(start), failure{obstacle: unanswered, words: "no load balancer answers the CA's challenge", cause: f.gate.why})
	}
	if f.isCutOff && f.due() == aged { // The other side probably renews it. The sides of a long partition order days apart.
		position := slices.Index(ranked(f.name, f.node, f.alive, f.missing), f.node)
		start = later(start, f.current.renewal().Add(f.current.lifetime()/24*time.Duration(min(position+1, 5))))
	}
	return f.planAttempt(f.turn(start))
}

// planIdle answers a request for which nothing is due, and ends an order that events have overtaken.
func (f facts) planIdle() step {
	isObsolete := f.stored.CA != f.ca || f.stored.History.For != f.current.id || f.exemption != ""
	if f.isAsked() || isObsolete && (f.stored.Error != "" || isRunning(f.stored)) {
		o := f.noted(failure{})
		o.Note = f.whyNotDue()
		return step{record, f.turn(f.since.Add(settleTime)), o}
	}
	if f.exemption != "" {
		return step{at: f.now.Add(day)}
	}
	return step{at: f.current.renewal()}
}

// planPause says why nodes do not replace a certificate on their own yet.
func (f facts) planPause() step {
	const cause = `the nodes pause to stay within the CA's rate limits; "registry https renew" orders immediately`
	o := f.noted(failure{obstacle: limited, words: "the CA has issued three certificates for the name within a week", cause: cause})
	o.RetryAt = f.afterCertificates(o)
	return step{record, f.turn(f.since.Add(settleTime)), o}
}

// planHeld waits for the CA's Retry-After. It repeats the CA's error for a request, and for a name that shares the limit.
func (f facts) planHeld(start time.Time, hold https.Order) step {
	until := hold.History.HeldUntil
	if f.order().Error != "" && !f.isAsked() {
		return step{at: until}
	}
	o := f.noted(failure{obstacle: limited, words: cmp.Or(hold.Error, "the CA has asked for a pause"), cause: hold.Cause, heldUntil: until})
	o.RetryAt = until
	return step{record, f.turn(start), o}
}

// planNote records an obstacle once, and again for each request.
func (f facts) planNote(at time.Time, why failure) step {
	if !f.isAsked() && f.order().History.Obstacle == why.obstacle {
		return step{at: f.now.Add(day)}
	}
	return step{record, at, f.noted(why)}
}

func (f facts) planAttempt(turn time.Time) step {
	failed := f.login.failure
	if failed.words == "" {
		if f.now.Sub(f.login.at).Abs() > f.scaled(5*time.Second, 10) {
			return step{action: logIn, at: turn}
		}
		return step{attempt, turn, f.begun()}
	}
	backOff := min(f.login.at.Sub(f.since)/4, f.scaled(10*time.Minute, 20))
	again := later(f.login.at.Add(backOff), cmp.Or(failed.retryAt, f.login.at.Add(f.turnLength())))
	if f.login.at.Before(f.since) {
		again = f.login.at.Add(time.Second)
	}
	retry := step{action: logIn, at: later(turn, later(again, failed.heldUntil))}
	if f.login.at.Before(f.since) && !failed.heldUntil.After(f.now) {
		return retry
	}
	isDown := failed.status == http.StatusServiceUnavailable && failed.heldUntil.After(f.now)
	if !failed.isRefusal && !isDown { // The fault may be this node's alone, so all others get their turn first.
		turn = later(turn, f.lastAttempt).Add(2 * time.Duration(len(f.alive)) * f.turnLength())
	}
	failed.obstacle = noLogin
	note := f.planNote(turn, failed)
	if note.at.After(later(retry.at, f.now)) {
		return retry
	}
	if isDown {
		note.order.RetryAt = failed.heldUntil
	}
	return note
}

// isAsked reports whether a request awaits its answer.
func (f facts) isAsked() bool { return f.request.ID != "" && f.request.ID != f.stored.Request }

// isAwaited reports whether an operator may be waiting for a renewal.
func (f facts) isAwaited() bool { return f.isAsked() || f.request.Replaces == f.current.id }

// gateState is open for a renewal: the load balancers have answered before, and a silent one still does.
func (f facts) gateState() gateState {
	if f.due() == aged {
		return open
	}
	return f.gate.state
}

// settleTime lets the further writes of a command or a node arrive.
const settleTime = 200 * time.Millisecond

// scaled returns the usual wait, but at most the certificate's lifetime divided by parts.
func (f facts) scaled(usual time.Duration, parts int) time.Duration {
	return min(usual, f.current.lifetime()/time.Duration(parts))
}

// turnLength is how long a node waits for each node that ranks before it.
func (f facts) turnLength() time.Duration {
	if f.due() == aged && !f.isAwaited() {
		return f.scaled(time.Minute, 20)
	}
	return f.scaled(4*time.Second, 20)
}

func (f facts) turn(start time.Time) time.Time {
	return start.Add(time.Duration(f.rank()) * f.turnLength())
}

// rank is this node's place among the live ones. After a failure the next node is first, so that no faulty node takes all attempts.
func (f facts) rank() int {
	nodes := ranked(f.name, f.node, f.alive, nil)
	first := 0
	if o := f.order(); hasFailed(o) {
		first = slices.Index(nodes, o.Node) + 1
	}
	return (slices.Index(nodes, f.node) - first + len(nodes)) % len(nodes)
}

func ranked(name https.Name, node string, alive, missing []string) []string {
	nodes := slices.Concat([]string{node}, alive, missing)
	slices.SortFunc(nodes, func(a, b string) int { return cmp.Compare(hash(a+" "+string(name)), hash(b+" "+string(name))) })
	return nodes
}
