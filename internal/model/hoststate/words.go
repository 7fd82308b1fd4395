package hoststate

import (
	"rollcall/internal/model/pool"
)

// People meet one word for each state of a host: in the commands, on the page and in lbsync's status.
// docs/reference/health.md explains them.
const (
	// WordUp is for a host in service.
	WordUp = string(pool.Up)
	// WordDrain is for a host that its entry or a drain takes out of service. Its sticky clients stay.
	WordDrain = string(pool.Drain)
	// WordDown is for a host that its entry or a drain switches off.
	WordDown = string(pool.Down)
	// WordRejected is for an entry that cannot be used.
	WordRejected = "rejected"
	// WordHeld is for a host that gets requests although it has no entry, or one that wants none.
	WordHeld = "held"
	// WordGone is for a host without an entry that a load balancer still has, or that an operator has drained.
	WordGone = "gone"
	// WordMissing is for a host whose heartbeats have stopped, and that gets no requests.
	WordMissing = "missing"
)

// IsWord reports whether people see a state in place of [WordUp].
func (s State) IsWord() bool { return s == Standby || s == Unhealthy || s == Unknown }

// Word returns the state for people: that which the registry asks for, unless that is up and no load balancer is known to send it requests.
func (h *Summary) Word() string {
	if h.State == WordUp && h.Traffic.IsWord() {
		return string(h.Traffic)
	}
	return h.State
}

// Word returns the state for people where only one load balancer's report is known.
func (v Verdict) Word() string {
	switch state := v.State(); {
	case v.Reason == FailsOpen:
		return WordHeld
	case state == Draining, v.Reason == Idle, v.Reason == StickyClients:
		return WordDrain
	case state == Active:
		return WordUp
	case state == None:
		return WordGone
	default:
		return string(state)
	}
}
