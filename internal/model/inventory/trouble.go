package inventory

import "rollcall/internal/model/pki"

// A Trouble keeps a running machine from traffic, or will after its next start.
type Trouble struct {
	Kind TroubleKind `json:"kind"`
	Role pki.Role    `json:"role"`
	Name string      `json:"name"`
	// Address is the one that a node sees the machine at.
	Address string `json:"address"`
	Detail  string `json:"detail,omitempty"`
}

// A TroubleKind says what is wrong.
type TroubleKind string

// The kinds, with their details.
const (
	InvalidSettings TroubleKind = "settings" // which file of the agent is invalid
	Clone           TroubleKind = "clone"    // the address of the machine that has the same certificate, and had the entry first
	Denied          TroubleKind = "denied"   // the entry that the nodes refuse, and why
	Replaced        TroubleKind = "replaced" // none; another machine has taken the name
	Refused         TroubleKind = "refused"  // why its join has failed
)
