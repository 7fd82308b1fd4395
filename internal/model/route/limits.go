package route

import (
	"errors"
	"path"
	"slices"
	"strings"

	"rollcall/internal/model/pool"
)

// A Limit is one rule below routes in lbsync.yaml: these services may be published at these domains.
type Limit struct {
	// Domains are names, with or without a path. "*.example.com" covers names of any depth below it, and "*" all names. {service} gives
	// each service its own name.
	Domains []string `yaml:"domains" json:"domains"`
	// Services are names, in which * stands for any characters.
	Services []string `yaml:"services" json:"services"`
	// FromHosts lets the hosts of these services create missing routes.
	FromHosts bool `yaml:"from_hosts" json:"from_hosts,omitempty"`
}

const (
	anyDomain       = "*"
	serviceVariable = "{service}"
)

// CheckDomain returns an error for an invalid element of [Limit].Domains.
func CheckDomain(domain string) error {
	if domain == anyDomain {
		return nil
	}
	for part := range strings.FieldsFuncSeq(domain, isSeparator) {
		if part != serviceVariable && strings.Contains(part, serviceVariable) {
			return errors.New(serviceVariable + " must be a whole label or path segment")
		}
	}
	sample := strings.ReplaceAll(domain, serviceVariable, "web")
	name, err := ParseName(sample)
	if err == nil && string(name) != sample {
		return errors.New("write the domain name in lower case, without a final dot or slash")
	}
	return err
}

// CheckService returns an error for an invalid element of [Limit].Services.
func CheckService(pattern string) error {
	if !pool.IsServiceName(strings.ReplaceAll(pattern, "*", "x")) {
		return errors.New("must be the name of a service, in which * stands for any characters")
	}
	return nil
}

// Limits say which routes a load balancer accepts.
type Limits []Limit

// Check returns why a route is refused.
//
// Any rule can allow the operator's route. For a host's route only the most specific domain counts, so that a general rule gives nobody a
// name that another rule reserves. A host gets no wildcard, and below one only whole names: a path could be part of another service's site.
func (limits Limits) Check(r Route) Fault {
	for side := range r.Target.Sides {
		if reason := limits.check(r, side.Service); reason != "" {
			return Fault{reason, side.Service}
		}
	}
	return Fault{}
}

func (limits Limits) check(r Route, service string) Reason {
	var best []int
	listed, hostMay := false, false
	for _, limit := range limits {
		for _, pattern := range limit.Domains {
			domain, owner := limit.expand(pattern, r.Name)
			if !covers(domain, r.Name) {
				continue
			}
			allows, rank := limit.lists(service) && (owner == "" || owner == service), specificity(domain, Name(pattern))
			if listed = listed || allows; slices.Compare(rank, best) > 0 {
				best, hostMay = rank, false
			}
			hostMay = hostMay || slices.Equal(rank, best) && allows && limit.FromHosts && isClaimable(domain, r.Name)
		}
	}
	switch {
	case best == nil:
		return OtherDomain
	case !listed:
		return ServiceDenied
	case r.FromHost && !hostMay:
		return HostDenied
	}
	return ""
}

// expand returns a domain of the rule for a name. If it has {service}, owner is the service whose name it is.
func (l Limit) expand(pattern string, name Name) (domain Name, owner string) {
	if strings.Contains(pattern, serviceVariable) {
		for part := range strings.FieldsFuncSeq(string(name), isSeparator) {
			if domain = Name(strings.ReplaceAll(pattern, serviceVariable, part)); l.lists(part) && covers(domain, name) {
				return domain, part
			}
		}
	}
	return Name(pattern), ""
}

func isSeparator(r rune) bool { return r == '.' || r == '/' }

func (l Limit) lists(service string) bool {
	return slices.ContainsFunc(l.Services, func(pattern string) bool {
		matches, _ := path.Match(pattern, service) // [CheckService] has refused what is malformed.
		return matches
	})
}

// covers reports whether a name is at or below a domain of a rule.
func covers(domain, name Name) bool {
	host := domain.Host()
	rest, isBelow := strings.CutPrefix(name.Path(), domain.Path())
	return isBelow && (rest == "" || rest[0] == '/') && (host == name.Host() || host[0] == '*' && strings.HasSuffix(name.Host(), host[1:]))
}

// specificity orders the domains that cover a name. The host name counts more than the path, and a literal more than * or {service}.
func specificity(domain, pattern Name) []int {
	literal := func(is bool) int {
		if is {
			return 1
		}
		return 0
	}
	host, prefix := domain.Host(), domain.Path()
	return []int{len(host), literal(host[0] != '*'), literal(host == pattern.Host()), len(prefix), literal(prefix == pattern.Path())}
}

// isClaimable reports whether a domain of a rule, which covers a name, gives it to hosts.
func isClaimable(domain, name Name) bool {
	_, isWildcard := name.Parent()
	return !isWildcard && (domain.Host() == name.Host() || name.Path() == domain.Path())
}

// Apply returns an entry with the fault that [Limits.Check] finds, unless it has one.
func (limits Limits) Apply(e Entry) Entry {
	if e.Fault == (Fault{}) {
		e.Fault = limits.Check(e.Route)
	}
	return e
}
