// Package inventory defines the records of joined machines and of tokens.
package inventory

import (
	"net/netip"
	"time"

	"rollcall/internal/model/pki"
)

// An Inventory is what has joined a cluster, and what can. It is empty for a cluster without a CA.
type Inventory struct {
	Machines []MachineState
	Tokens   []Token
	Troubles []Trouble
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
	// Departed is when it stopped in good order, or was found to have long been silent; zero if it has checked in since.
	Departed time.Time `json:"departed,omitzero"`
	// IsAutoscaled is true for a host or a load balancer that has joined with a token for a launch template, and for a node that issues
	// its own certificate.
	IsAutoscaled bool `json:"autoscaled,omitempty"`
	// IsSuccessor is true for a host that has joined with the name of a previous one.
	IsSuccessor bool `json:"successor,omitempty"`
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
