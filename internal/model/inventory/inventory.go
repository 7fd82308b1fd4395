// Package inventory defines the records of joined machines and of tokens.
package inventory

import (
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/pki"
)

// An Inventory is what has joined a cluster, and what can. It is empty for a cluster without a CA.
type Inventory struct {
	Machines []MachineState
	Tokens   []Token
	// DefaultService gets the requests that match no route; empty for unknown.
	DefaultService string
	// DefaultHadHosts is true if a node has ever seen an entry there.
	DefaultHadHosts bool
}

// A Machine is a node, host or load balancer that has joined.
type Machine struct {
	pki.Identity
	Address string    `json:"address,omitempty"` // that it joined or renewed from
	Token   string    `json:"token,omitempty"`   // the ID of the token that it joined with
	Joined  time.Time `json:"joined"`
	Expires time.Time `json:"expires"` // of its latest certificate
	// Overdue is when the certificate that it uses should long have been renewed; zero for unknown.
	Overdue time.Time `json:"overdue,omitzero"`
	// IsAutoscaled is true for a load balancer that has joined with a token for a launch template, and for a node that issues its own
	// certificate.
	IsAutoscaled bool `json:"autoscaled,omitempty"`
	// IsForgotten is true for a node that an operator has removed from the members.
	IsForgotten bool `json:"forgotten,omitempty"`
	// Sources are the addresses that nodes have seen a host at, while it has them.
	Sources []netip.Addr `json:"sources,omitempty"`
	// Interfaces are the addresses of a host at its latest check-in, by its own account. They give it no rights.
	Interfaces []netip.Addr `json:"interfaces,omitempty"`
}

// A MachineState is a machine in a list.
type MachineState struct {
	Machine
	// State is "online", "offline" or "revoked".
	State string `json:"state"`
	// IsLockedOut is true for an offline machine that runs, and is refused because its certificate has expired.
	IsLockedOut bool `json:"locked_out,omitempty"`
	// Version is the one that an online machine runs, or "earlier"; empty for unknown.
	Version string `json:"version,omitempty"`
}

// The states of a machine.
const (
	Online  = "online"
	Offline = "offline"
	Revoked = "revoked"
)

// A Token is the record of a join token, or of an API token if its role is not that of a machine.
type Token struct {
	ID   string   `json:"id"`
	Role pki.Role `json:"role"`
	// Services are those that a host may join.
	Services    []string  `json:"services,omitempty"`
	Reusable    bool      `json:"reusable"`
	Description string    `json:"description,omitempty"`
	Created     time.Time `json:"created"`
	Expires     time.Time `json:"expires"`
	// Hash is the SHA-256 of the secret. The secret itself is stored nowhere.
	Hash string `json:"hash,omitempty"`
}

// InitDescription marks the tokens of "registry init". They are meant to expire.
const InitDescription = "registry init"

// maxNotice is how long before its expiry a token gets a warning at most.
const maxNotice = 14 * 24 * time.Hour

// Expiring returns the reusable tokens that are about to expire or have just expired, unless a later one can take their place. A launch
// template or a scrape job that has such a token stops working.
func Expiring(tokens []Token, now time.Time) (found []Token) {
	for _, t := range tokens {
		if t.isExpiring(now) && !slices.ContainsFunc(tokens, t.isSucceededBy) {
			found = append(found, t)
		}
	}
	return found
}

// isExpiring reports whether the expiry is within a fifth of the token's lifetime. An API token for a day or less is for one job.
func (t Token) isExpiring(now time.Time) bool {
	lifetime := t.Expires.Sub(t.Created)
	isKept := t.Reusable && t.Description != InitDescription && (t.Role.IsMachine() || lifetime > 24*time.Hour)
	return isKept && t.Expires.Sub(now).Abs() < min(lifetime/5, maxNotice)
}

// isSucceededBy reports whether another token was created to replace this one. One from the first half of its life has another user.
func (t Token) isSucceededBy(next Token) bool {
	lacks := func(service string) bool { return !slices.Contains(next.Services, service) }
	return next.Reusable && next.Role == t.Role && next.Description == t.Description && !slices.ContainsFunc(t.Services, lacks) &&
		next.Expires.After(t.Expires) && next.Created.Sub(t.Created) > t.Expires.Sub(next.Created)
}
