package route

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A Reason is the code for why a load balancer does not run a route as the registry has it.
type Reason string

// The reasons.
const (
	InvalidName   Reason = "invalid_name"
	InvalidTarget Reason = "invalid_target"
	// OtherDomain is normal where load balancers serve different domains.
	OtherDomain    Reason = "other_domain"
	ServiceDenied  Reason = "service_denied"
	HostDenied     Reason = "host_denied"
	UnknownService Reason = "unknown_service"
	NotInRegistry  Reason = "not_in_registry"
	NoHealthyHost  Reason = "no_healthy_host"
	NotChecked     Reason = "not_checked"
	// AwaitsHost is that of a new route which the load balancer leaves out until it has the service.
	AwaitsHost Reason = "awaits_host"
	OldWorkers Reason = "old_workers"
	NotApplied Reason = "not_applied"

	// Those that follow are the reasons of [Findings].

	Shadowed      Reason = "shadowed"
	SharesIgnored Reason = "shares_ignored"
	Refused       Reason = "refused"
	UnsafeRule    Reason = "unsafe_rule"
	NameLeaks     Reason = "name_leaks"
	// Answered is no problem: a rule for the name responds to all its requests, so none needs a host.
	Answered Reason = "answered"
)

// IsWarning reports whether a load balancer serves the route as it is written all the same.
func (r Reason) IsWarning() bool { return r == UnsafeRule || r == NameLeaks }

// sentences have a place for [Fault].Detail.
var sentences = map[Reason]string{
	InvalidName:    "invalid name: %s",
	InvalidTarget:  "invalid target: %s",
	OtherDomain:    "routes in lbsync.yaml does not list the domain",
	ServiceDenied:  "routes in lbsync.yaml does not allow service %s for this name",
	HostDenied:     `routes in lbsync.yaml does not allow hosts of %s to create this route; add a rule with from_hosts, or use "registry route set"`,
	UnknownService: "the load balancer has no HTTP service %s",
	NotInRegistry:  `kept although the registry no longer has it; restore it with "registry route set", or run "registry route rm"`,
	NoHealthyHost:  "service %s has no healthy host",
	NotChecked:     "no host of service %s has passed a check yet",
	AwaitsHost:     "it takes effect once the load balancer has checked a host of service %s",
	OldWorkers:     "an old worker may still use the previous route for its open connections",
	NotApplied:     "lbsync failed to apply routes: %s",
	Shadowed:       "the load balancer's own configuration takes all its requests: %s",
	Answered:       "the load balancer's own rule at %s answers all its requests",
	SharesIgnored:  "the load balancer cannot keep its shares: %s",
	Refused:        "the load balancer refuses it: %s",
	UnsafeRule:     "a request can bypass an access rule and match the route: %s",
	NameLeaks:      "its service gets its own name as Host, and its redirects to that name reach visitors: %s",
}

// A Fault is a reason with its detail, mostly a service. The zero value means no fault.
type Fault struct {
	Reason Reason `json:"reason,omitempty"`
	Detail string `json:"detail,omitempty"`
}

// String returns the sentence, or the code of a newer version.
func (f Fault) String() string {
	switch sentence := sentences[f.Reason]; {
	case sentence == "":
		return strings.TrimSpace(string(f.Reason) + " " + f.Detail)
	case strings.Contains(sentence, "%s"):
		return fmt.Sprintf(sentence, f.Detail)
	default:
		return sentence
	}
}

// IsFinding reports whether the fault is one of [Findings].
func (f Fault) IsFinding() bool {
	return f.Reason.IsWarning() || slices.Contains([]Reason{Shadowed, SharesIgnored, Refused, Answered}, f.Reason)
}

// Findings are what a load balancer and the operator's own configuration of it do to single routes of a [Table]. As an error they say that
// all other routes work.
type Findings map[Name]Fault //nolint:errname // It is mostly a value.

func (f Findings) Error() string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(f)) {
		all = append(all, fmt.Sprintf("route %s: %s", name, f[name]))
	}
	return strings.Join(all, "; ")
}
