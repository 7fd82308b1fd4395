package route

import "slices"

// A Registry is what the registry says about routes.
type Registry struct {
	// Entries have the faults that [Limits.Check] finds, too.
	Entries Entries
	// Removed are the names that were removed on purpose. Only they leave a table: a registry may have lost any other.
	Removed map[Name]bool
}

// A Balancer is what a decision needs to know of one load balancer.
type Balancer struct {
	Limits Limits
	// Has reports whether it can send HTTP requests to a service.
	Has func(service string) bool
	// Expects reports whether it is about to get a service that it does not have.
	Expects   func(service string) bool
	Readiness func(service string) Readiness
	// Empty are services whose servers are all dead and unregistered, where the load balancer would not answer 503 by itself.
	Empty []string
}

// A State is what a load balancer does with a name.
type State struct {
	Name Name `json:"name"`
	// Target is that of its route; zero if it has none. With a fault it may be an earlier one.
	Target Target `json:"target,omitzero"`
	Fault
	// IsAnswered is true in an answer if a route with the name is [Answered], or would be.
	IsAnswered bool `json:"answered,omitempty"`
}

// Resolve returns the table that follows a previous one, and the names for which it differs from the registry, sorted.
//
// A route that cannot be used leaves the previous one in place. Without one, the operator's route to a service that is neither known nor
// expected gets 503, and any other is left out.
func Resolve(from Registry, previous Table, b Balancer) (next Table, problems []State) {
	next = make(Table, 0, max(len(previous), len(from.Entries)))
	add := func(name Name, r Route, had Rule, fault Fault) {
		if r.Name != "" {
			next = append(next, Rule{r, b.effective(r.Target, had)})
		}
		if fault != (Fault{}) {
			problems = append(problems, State{Name: name, Target: r.Target, Fault: fault})
		}
	}
	keep := func() {
		if r := b.kept(previous[0].Route, from); r.Name != "" {
			add(r.Name, r, previous[0], Fault{Reason: NotInRegistry})
		}
		previous = previous[1:]
	}
	for e := range from.Entries.Visible {
		for len(previous) > 0 && previous[0].Name < e.Name {
			keep()
		}
		var had Rule
		if len(previous) > 0 && previous[0].Name == e.Name {
			had, previous = previous[0], previous[1:]
		}
		r, fault := b.choose(e, had.Route, from)
		add(e.Name, r, had, fault)
	}
	for len(previous) > 0 {
		keep()
	}
	return next, problems
}

// kept returns a previous route if it may stay, else the zero value.
func (b Balancer) kept(r Route, from Registry) Route {
	if from.Removed[r.Name] || b.Limits.Check(r) != (Fault{}) {
		return Route{}
	}
	return r
}

// choose returns the route for an entry, given the one that the load balancer has for the name. Each may be zero.
func (b Balancer) choose(e Entry, had Route, from Registry) (Route, Fault) {
	var before Route
	if had != e.Route {
		before = b.kept(had, from)
	}
	switch service := e.Target.First; {
	case e.FromHost && before.Name != "": // A host never changes a route, not even one that the registry has lost.
		return before, Fault{Reason: NotInRegistry}
	case e.Fault != Fault{}:
		return before, e.Fault
	case e.FromHost && had != e.Route && (!b.Has(service) || b.Readiness(service) == Unchecked): // No command has waited for the service.
		return Route{}, Fault{AwaitsHost, service}
	case e.IsUndeleted && had.Name == "" && e.Target.Among(b.hasHealthyHost) == Target{}: // Its service may have ended since the backup.
		return Route{}, Fault{AwaitsHost, service}
	case had != e.Route && before.Name == "" && e.Target.Among(b.Has) == Target{}:
		if expected := e.Target.Among(b.Expects); expected != (Target{}) {
			return Route{}, Fault{AwaitsHost, expected.First}
		}
	}
	for side := range e.Target.Sides {
		switch fault := (Fault{UnknownService, side.Service}); {
		case b.Has(side.Service):
		case before.Target.Among(b.Has) != Target{}: // The backend of a new service follows a moment later.
			return before, fault
		default:
			return e.Route, fault
		}
	}
	return e.Route, Fault{}
}

func (b Balancer) hasHealthyHost(service string) bool {
	return b.Has(service) && b.Readiness(service) >= Busy
}

// effective returns where the requests for a target go. An unchecked side keeps the clients that it had: lbsync may just have started.
// If nobody has served them here, it is a better guess than a side that is known to fail its checks.
func (b Balancer) effective(t Target, had Rule) Target {
	usable := t.Among(func(service string) bool { return b.Has(service) && !slices.Contains(b.Empty, service) })
	return usable.Favor(func(service string) Readiness {
		switch r := b.Readiness(service); {
		case r == Unchecked && had.Target == t && had.To.ShareOf(service) > 0:
			return Passed
		case r == Unchecked && had.To == Target{}:
			return Terminating
		default:
			return r
		}
	})
}
