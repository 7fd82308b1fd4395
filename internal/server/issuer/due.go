package issuer

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"time"

	"rollcall/internal/model/https"
)

const (
	day = 24 * time.Hour
	// shortLifetime is the lifetime below which a certificate is renewed after half of it.
	shortLifetime = 10 * day
)

// A reason says why a name needs a certificate. It is empty if the name needs none.
type reason string

const (
	missing    reason = "it has no usable certificate"
	unreadable reason = "its key cannot be decrypted"
	otherCA    reason = "its certificate is from another CA"
	revoked    reason = "the CA wants its certificate replaced immediately"
	aged       reason = "its certificate is due for renewal"
	requested  reason = "an operator has asked for a new certificate"
)

// current holds what a node knows of a name's certificate from a CA. It is zero for none.
type current struct {
	id, ca       string
	leaf         *x509.Certificate
	isUnreadable bool
	advice       advice
	earlyEnd     earlyEnd
}

// An earlyEnd says when an intermediate certificate ends a chain before its leaf, and when to renew for that reason. It is zero for none.
type earlyEnd struct{ at, renewal time.Time }

// earlyEndOf renews after two thirds of the time that was left. If a renewal has not moved the end, the pause is at least two days for a
// leaf of 90 days, because the pauses would otherwise shrink to nothing.
func earlyEndOf(c *https.Certificate) earlyEnd {
	leaf := c.Leaf()
	end := c.Validity().End
	if end.Equal(leaf.NotAfter) {
		return earlyEnd{}
	}
	obtained := later(c.Stored, leaf.NotBefore)
	pause := end.Sub(obtained) / 3 * 2
	if c.HasSameEnd {
		pause = max(pause, leaf.NotAfter.Sub(leaf.NotBefore)/45)
	}
	return earlyEnd{at: end, renewal: earlier(obtained.Add(pause), end)}
}

// end returns when browsers begin to refuse the chain.
func (c current) end() time.Time { return cmp.Or(c.earlyEnd.at, c.leaf.NotAfter) }

// advice holds the CA's renewal window (ARI), and when it was given. It is zero for none.
type advice struct {
	start, end, given time.Time
	retryAfter        time.Duration
}

// lifetime scales all waits. Without a certificate it is the usual one.
func (c current) lifetime() time.Duration {
	if c.leaf == nil {
		return 90 * day
	}
	return max(c.leaf.NotAfter.Sub(c.leaf.NotBefore), 10*time.Second)
}

func (c current) usualRenewal() time.Time {
	if c.lifetime() < shortLifetime {
		return c.leaf.NotAfter.Add(-c.lifetime() / 2)
	}
	return c.leaf.NotAfter.Add(-c.lifetime() / 3)
}

// renewal returns when to renew.
func (c current) renewal() time.Time {
	if c.earlyEnd.at.IsZero() {
		return c.leafRenewal()
	}
	return earlier(c.leafRenewal(), c.earlyEnd.renewal)
}

// leafRenewal returns when the leaf is due. All nodes choose the same time in the CA's window.
func (c current) leafRenewal() time.Time {
	window := c.advice
	if !window.end.After(window.start) {
		return c.usualRenewal()
	}
	chosen := window.start.Add(time.Duration(hash(c.id) % uint64(window.end.Sub(window.start))))
	first := earlier(window.end, c.leaf.NotBefore.Add(c.lifetime()/3)) // A window may span the whole lifetime.
	last := https.Validity{Start: c.leaf.NotBefore, End: c.leaf.NotAfter}.OverdueAt().Add(-c.lifetime() / 20)
	if c.lifetime() < shortLifetime {
		last = c.usualRenewal()
	}
	return earlier(later(chosen, first), last)
}

// isRevoked reports whether the CA has moved the window into the past. A window that has merely passed ends later.
func (c current) isRevoked() bool {
	return c.advice.end.Before(c.advice.given) && c.advice.end.Before(c.usualRenewal())
}

// due returns why the name needs a certificate now.
func (f facts) due() reason {
	c := f.current
	switch {
	case f.exemption != "":
		return ""
	case c.leaf == nil || !f.now.Before(c.end()):
		return missing
	case c.isUnreadable:
		return unreadable
	case c.ca != f.ca:
		return otherCA
	case c.isRevoked() || f.stored.Revoked == c.id:
		return revoked
	case !f.now.Before(c.renewal()):
		return aged
	case f.request.Replaces == c.id:
		return requested
	}
	return ""
}

func (f facts) whyNotDue() string {
	return cmp.Or(f.exemption, "the certificate is not due for renewal")
}

func hash(text string) uint64 {
	sum := sha256.Sum256([]byte(text))
	return binary.BigEndian.Uint64(sum[:])
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
