package setting

import "strings"

// A Source says where a load balancer's value comes from.
type Source string

// The sources.
const (
	// FromDefault is a default of lbsync or of the load balancer.
	FromDefault Source = "default"
	// FromJoin is a line that Rollcall has generated in lbsync.yaml. The registry overrides it, except in a verbatim backend.
	FromJoin Source = "join"
	// FromBalancer is the load balancer's own configuration, such as the defaults in haproxy.cfg, a location of nginx, or a template.
	FromBalancer Source = "balancer"
	// FromRegistry is "registry service set".
	FromRegistry Source = "registry"
	// FromYAML is a key that the operator has written in lbsync.yaml. It overrides the registry.
	FromYAML Source = "lbsync.yaml"
)

// A State is what one load balancer does about one setting of a service.
type State struct {
	// Value is empty for unknown. It is canonical if the setting can express it, and otherwise a short description such as "cookie SRV".
	// It never quotes a line that may hold a secret.
	Value  string `json:"value,omitempty"`
	Source Source `json:"source"`
	// Ignored is the registry's value if the load balancer does not run it. Then Help says why, and which line to add or remove.
	Ignored string `json:"ignored,omitempty"`
	Help    string `json:"help,omitempty"`
	// Kept is true for a last good value: the registry has lost the key, or has an invalid value.
	Kept bool `json:"kept,omitempty"`
}

// CustomCheck describes a check that [HTTPCheck] cannot express, or that may hold a secret.
const CustomCheck = "custom check"

// Against returns a state that the registry cannot change, given the registry's value, which may be empty.
// It hides a check from the operator's files that has a query, because that may hold a token.
func (s State) Against(wanted, help string) State {
	s.Ignored = ""
	s.Help = ""
	if s.Source != FromRegistry && s.Value != wanted && strings.Contains(s.Value, "?") {
		s.Value = CustomCheck
	}
	if wanted != "" && wanted != s.Value {
		s.Ignored = wanted
		s.Help = help
	}
	return s
}

// States are all settings of a service at one load balancer. A missing name is unknown to its lbsync.
type States map[Name]State

// Followed returns the values that the load balancer takes from the registry.
func (all States) Followed() Values {
	values := Values{}
	for name, s := range all {
		if s.Source == FromRegistry {
			values[name] = s.Value
		}
	}
	return values
}
