package reports

// A RuleKind is a class of the operator's own rules in a load balancer.
type RuleKind string

// The kinds.
const (
	PasswordRules       RuleKind = "passwords"
	DenialRules         RuleKind = "denials"
	RedirectRules       RuleKind = "redirects"
	RequestHeaderRules  RuleKind = "request_headers"
	ResponseHeaderRules RuleKind = "response_headers"
	BackendRules        RuleKind = "backends"
	PortRules           RuleKind = "tcp_ports"
	// AddressRules say how the load balancer learns the visitor's address.
	AddressRules RuleKind = "visitor_address"
)

// Rules stand for the operator's own rules that a load balancer runs. They have no text of a rule.
type Rules struct {
	// Kinds has those of which it has a rule.
	Kinds map[RuleKind]RuleSet `json:"kinds,omitempty"`
	// Names are digests of the only host names that it serves. They are empty if it may serve any.
	Names []string `json:"names,omitempty"`
}

// A RuleSet stands for the rules of one kind.
type RuleSet struct {
	// Digest is equal for equal rules of the same program. No password, and no value that may be one, is a part of its input.
	Digest string `json:"digest"`
	// Files are the first few that have the rules, or that the rules name.
	Files []string `json:"files"`
}
