package route

import (
	"errors"
	"path"
	"slices"
	"strings"

	"rollcall/lbsync/pool"
)

// A Limit is one rule below routes in lbsync.yaml: these services may be published at these domains.
type Limit struct {
	// Domains are names, with or without a path. "*.example.com" covers names of any depth below it, and "*" all names. {service} stands
	// for the name of the route's service.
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
	sample := strings.ReplaceAll(domain, serviceVariable, "web")
	name, err := ParseName(sample)
	if err == nil && string(name) != sample {
		return errors.New("write the host name in lower case, without a final dot or slash")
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
	best, listed, hostMay := -1, false, false
	for _, limit := range limits {
		for _, pattern := range limit.Domains {
			domain := Name(strings.ReplaceAll(pattern, serviceVariable, service))
			rank := specificity(domain, r.Name)
			if rank < 0 {
				continue
			}
			allows := limit.lists(service)
			if listed = listed || allows; rank > best {
				best, hostMay = rank, false
			}
			hostMay = hostMay || rank == best && allows && limit.FromHosts && isClaimable(domain, r.Name)
		}
	}
	switch {
	case best < 0:
		return OtherDomain
	case !listed:
		return ServiceDenied
	case r.FromHost && !hostMay:
		return HostDenied
	}
	return ""
}

func (l Limit) lists(service string) bool {
	return slices.ContainsFunc(l.Services, func(pattern string) bool {
		matches, _ := path.Match(pattern, service) // [CheckService] has refused what is malformed.
		return matches
	})
}

// specificity returns how closely a domain of a rule covers a name; negative if it does not. The host name counts more than the path.
func specificity(domain, name Name) int {
	host, prefix := domain.Host(), domain.Path()
	rest, isBelow := strings.CutPrefix(name.Path(), prefix)
	switch {
	case !isBelow || rest != "" && rest[0] != '/':
	case host[0] == '*' && strings.HasSuffix(name.Host(), host[1:]):
		return len(host)*(maxPathLen+2) + len(prefix)
	case host == name.Host():
		return (len(host)+1)*(maxPathLen+2) + len(prefix)
	}
	return -1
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
