package route

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/reports"
)

// MaxProblems is how many problems a report names.
const MaxProblems = 100

// AnyService stands for the target of a rule that is computed, or cannot be read.
const AnyService = "*"

// SomeBackend stands for the targets of rules in general, whether they are services or not.
const SomeBackend = "-"

// A Report says what one load balancer does with the routes. It lists only exceptions, so its size does not depend on the number of routes.
type Report struct {
	reports.Header
	// Limits are those of its lbsync.yaml.
	Limits Limits `json:"limits"`
	// Services are those that it can route to, and Unhealthy those of them that have not [Passed]. Both are sorted.
	Services  []string `json:"services"`
	Unhealthy []string `json:"unhealthy,omitempty"`
	// Readiness is that of the unhealthy services. One that it lacks is [Unready].
	Readiness map[string]Readiness `json:"readiness,omitempty"`
	// Busy are the services that are [Busy], sorted. Readiness has them as [FailsOpen], which older programs understand.
	Busy []string `json:"busy,omitempty"`
	// Direct are those of Services that the operator's own rules lead to, sorted. It begins with [AnyService] if a rule may lead to others
	// too. RoutesOnly is true if none does: the others then get requests only by routes. Old programs set neither.
	RoutesOnly bool     `json:"routes_only,omitempty"`
	Direct     []string `json:"direct,omitempty"`
	// DeadEnd is true if a request without a route reaches no backend, not even one of the operator's. Old programs do not set it.
	DeadEnd bool `json:"dead_end,omitempty"`
	// Error says why its routes could not be applied or read back; empty if they were, or are about to be.
	Error string `json:"error,omitempty"`
	// Stopped is true if it provably does not run. It has the routes when it starts.
	Stopped bool `json:"stopped,omitempty"`
	// Loading is true from the start of lbsync until the load balancer has got its hosts and routes. Old programs do not set it.
	Loading bool `json:"loading,omitempty"`
	// Starting is true while it is Loading and its first routes wait for services that are on their way. Unlike Loading, it always ends soon.
	Starting bool `json:"starting,omitempty"`
	// Problems are the names that it does not run as the registry has them: first those that it serves all the same. [OtherDomain] is left out
	// unless a previous route stays. MoreProblems counts those that have no room.
	Problems     []State `json:"problems,omitempty"`
	MoreProblems int     `json:"more_problems,omitempty"`
	// Answered has the place of the rule for the first [MaxProblems] routes that are [Answered]. Old programs do not set it.
	Answered map[Name]string `json:"answered,omitempty"`
	// Answers are by the ids of the open questions. Each was read back from the load balancer after the question had arrived, and the file
	// for its next start says the same. An answer without a fault is the end of a wait.
	Answers map[string]State `json:"answers,omitempty"`
}

// Text returns the report as it is written into the registry.
func (r Report) Text() string { return text.MustJSON("route report", r) }

// Encode returns the text of the report with another header.
func (r Report) Encode(h reports.Header) string {
	r.Header = h
	return r.Text()
}

// ParseReport reads a report from the registry.
func ParseReport(text string) (r Report, err error) {
	if err = json.Unmarshal([]byte(text), &r); err != nil {
		return Report{}, err
	}
	isInvalid := func(l Limit) bool {
		return slices.ContainsFunc(l.Domains, func(domain string) bool { return CheckDomain(domain) != nil })
	}
	if r.Name == "" || slices.ContainsFunc(r.Limits, isInvalid) {
		return Report{}, errors.New("invalid route report")
	}
	return r, nil
}

// Has reports whether the load balancer can route to a service.
func (r Report) Has(service string) bool {
	_, found := slices.BinarySearch(r.Services, service)
	return found
}

// ReadinessOf returns that of any service.
func (r Report) ReadinessOf(service string) Readiness {
	if _, unhealthy := slices.BinarySearch(r.Unhealthy, service); r.Has(service) && !unhealthy {
		return Passed
	}
	if slices.Contains(r.Busy, service) {
		return Busy
	}
	return r.Readiness[service]
}

// SetReadiness takes the readiness of the services that have not passed.
func (r *Report) SetReadiness(unhealthy map[string]Readiness) {
	r.Unhealthy = slices.Sorted(maps.Keys(unhealthy))
	r.Readiness = maps.Clone(unhealthy)
	r.Busy = nil
	for _, service := range r.Unhealthy {
		switch unhealthy[service] {
		case Unready:
			delete(r.Readiness, service)
		case Busy:
			r.Readiness[service] = FailsOpen
			r.Busy = append(r.Busy, service)
		default:
		}
	}
}

// IsHealthy reports whether it has a service, and a host of it has passed its check.
func (r Report) IsHealthy(service string) bool { return r.ReadinessOf(service) == Passed }

// CanServe reports whether some side of a target has a host that may work. Otherwise its requests get 503.
func (r Report) CanServe(t Target) bool {
	return t.Among(func(service string) bool { return r.ReadinessOf(service) > Unready }) != Target{}
}

// Check returns why the load balancer would not serve a route as it is written. Only with a [Route.HealthFault] it has the route.
func (r Report) Check(route Route) Fault {
	if fault := r.Limits.Check(route); fault != (Fault{}) {
		return fault
	}
	for side := range route.Target.Sides {
		if !r.Has(side.Service) {
			return Fault{UnknownService, side.Service}
		}
	}
	return route.HealthFault(r.ReadinessOf)
}

// AnswersItself reports whether a rule of the operator's responds to all requests of a route.
func (r Report) AnswersItself(name Name) bool { return r.Answered[name] != "" }

// FaultOf returns that of a name among the problems.
func (r Report) FaultOf(name Name) Fault {
	if i := slices.IndexFunc(r.Problems, func(p State) bool { return p.Name == name }); i >= 0 {
		return r.Problems[i].Fault
	}
	return Fault{}
}

// Ignores reports whether the load balancer sends no request by an operator's route: it keeps a newer one, or waits for a host.
func (r Report) Ignores(e Entry) bool {
	reason := r.FaultOf(e.Name).Reason
	return !e.FromHost && (reason == NotInRegistry || reason == AwaitsHost)
}

// Table returns the routes that the load balancer has for the entries of the registry, as far as the report shows them.
func (r Report) Table(entries Entries) Table {
	var kept Table
	for _, p := range r.Problems {
		if p.Target != (Target{}) {
			e, _ := entries.Find(p.Name)
			kept = append(kept, Rule{Route: Route{p.Name, p.Target, e.FromHost && p.Reason != NotInRegistry}})
		}
	}
	slices.SortFunc(kept, func(a, b Rule) int { return strings.Compare(string(a.Name), string(b.Name)) })
	checked := slices.DeleteFunc(slices.Clone(entries), r.Ignores)
	for i, e := range checked {
		checked[i] = r.Limits.Apply(e)
	}
	expects := func(service string) bool {
		return slices.ContainsFunc(r.Problems, func(p State) bool { return p.Fault == Fault{AwaitsHost, service} })
	}
	table, _ := Resolve(Registry{Entries: checked}, kept, Balancer{Limits: r.Limits, Has: r.Has, Expects: expects, Readiness: r.ReadinessOf})
	return table
}
