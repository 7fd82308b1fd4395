package issuer

import (
	"cmp"
	"strings"
	"time"

	"rollcall/internal/model/https"
)

// The values of [https.History.Obstacle].
const (
	unanswered = "unanswered"
	noLogin    = "no-login"
	limited    = "limited"
	untrusted  = "untrusted"
)

func isRunning(o https.Order) bool { return !o.Started.IsZero() && o.Ended.IsZero() }

// hasFailed reports whether the latest attempt has not succeeded.
func hasFailed(o https.Order) bool { return o.History.Failures > 0 || !o.History.Since.IsZero() }

// order returns what still counts of the stored order. A new certificate ends the back-off, and a new CA all history.
func (f facts) order() https.Order {
	o := f.stored
	switch {
	case o.CA != f.ca:
		o = https.Order{}
	case o.History.For != f.current.id:
		o = https.Order{History: https.History{Issued: o.History.Issued}}
	}
	o.CA = f.ca
	o.History.For = f.current.id
	if f.current.isRevoked() || f.stored.Revoked == f.current.id {
		o.Revoked = f.current.id
	}
	return o
}

// noted returns an order that has ended without an attempt. It leaves the back-off and the ranks as they are.
func (f facts) noted(why failure) https.Order {
	o := f.order()
	if !hasFailed(o) {
		o.Node = f.node
		o.Started = f.now
	}
	if f.isAsked() { // The attempt follows as soon as the obstacle is gone.
		o.RetryAt = time.Time{}
	}
	o.Request = f.request.ID
	o.Ended = f.now
	o.Error = why.words
	o.Cause = why.cause
	o.IsRefused = why.isFinal(f.now)
	o.Note = ""
	o.History.Obstacle = why.obstacle
	return o
}

// begun returns the order of a new attempt. It counts as a failure from the start, because the node may die.
func (f facts) begun() https.Order {
	previous := f.order()
	h := previous.History
	if f.isAsked() || f.isFuture(h.Since) {
		h.Since = time.Time{}
	}
	return https.Order{
		Node: f.node, CA: f.ca, Request: f.request.ID, Started: f.now, Revoked: previous.Revoked,
		Error: previous.Error, Cause: previous.Cause, // An alert lasts during a retry.
		History: https.History{For: h.For, Failures: h.Failures + 1, Since: h.Since, Issued: h.Issued},
	}
}

// isConcurrent reports whether a stored attempt began at the same time as a node's own, and has won.
func isConcurrent(stored, own https.Order) bool {
	return stored.Node != own.Node && isRunning(stored) && stored.History.Failures == own.History.Failures
}

// finalizing counts a certificate before the CA is asked to sign it, because the node may die. A failure takes that back.
func finalizing(o https.Order, now time.Time) https.Order {
	copy(o.History.Issued[1:], o.History.Issued[:])
	o.History.Issued[0] = now.Unix()
	return o
}

func succeeded(o https.Order, id string, now time.Time) https.Order {
	history := https.History{For: id, Issued: o.History.Issued}
	return https.Order{Node: o.Node, CA: o.CA, Request: o.Request, Started: o.Started, Ended: now, History: history}
}

// failed returns the order of an attempt that has ended without a new certificate.
func (f facts) failed(o https.Order, why failure) https.Order {
	if strings.Contains(why.words, "too many failed authorizations") { // The operator still has to act on those.
		why.cause = cmp.Or(o.Cause, why.cause)
	}
	o.Ended = f.now
	o.Error = why.words
	o.Cause = why.cause
	o.History.Obstacle = why.obstacle
	o.IsRefused = why.isFinal(f.now)
	o.History.HeldUntil = why.heldUntil
	o.History.HeldDomain = why.heldDomain
	if !why.isSigned {
		o.History.Issued = f.order().History.Issued
	}
	since := o.History.Since
	o.History.Since = time.Time{}
	switch {
	case why.isTransient && !why.isSigned:
		o.History.Failures--
		o.History.Since = cmp.Or(since, f.now)
		o.RetryAt = f.afterTransient(o.History.Since, why)
	case why.obstacle != untrusted:
		o.RetryAt = later(f.now.Add(f.backOff(o.History.Failures)), why.retryAt)
		if why.isSigned {
			o.RetryAt = later(o.RetryAt, f.afterCertificates(o))
		}
	case f.now.Before(f.current.usualRenewal()):
		o.RetryAt = f.current.usualRenewal()
	default:
		o.RetryAt = earlier(f.now.Add(7*day), f.current.end())
	}
	if why.isUnreachable && f.mayHaveMetRestart(o) {
		return f.withoutError(o)
	}
	return o
}

// restartTime is how long the port of a restarting load balancer may be closed.
const restartTime = 5 * time.Second

// mayHaveMetRestart reports whether a second attempt has to confirm that the CA cannot connect. The reports of the load balancers lag
// behind a restart. Only a renewal qualifies: with a new name, the likely cause is the DNS or a firewall.
func (f facts) mayHaveMetRestart(failed https.Order) bool {
	isRenewal := f.due() == aged || f.due() == requested
	return isRenewal && f.gate.state == open && failed.History.Failures == 1
}

// withoutError returns a failed order that is not reported. It still counts towards the back-off.
func (f facts) withoutError(o https.Order) https.Order {
	o.Error = ""
	o.Cause = ""
	o.IsRefused = false
	if f.isAwaited() {
		o.RetryAt = earlier(o.RetryAt, f.now.Add(restartTime))
	}
	return o
}
