package status

import (
	"slices"
	"strings"

	"rollcall/internal/base/text"
)

// An Incident is the problems that have one cause. People see it as one problem.
type Incident struct {
	// Problem is the worst of them. Of equally bad ones, it is a cause rather than an effect.
	Problem
	// Related are the others. Its causes or effects come first.
	Related []Related
}

// A Related is a further problem of an incident.
type Related struct {
	Problem
	// Role says what it is to the leading problem: its "cause", its "effect", or else "also".
	Role string
}

// An origin is where a fault lies. Problems with the same origin are one incident.
type origin struct {
	kind originKind
	name string
}

type originKind int

const (
	// absentMachine has stopped or is cut off. Its name is the machine's.
	absentMachine originKind = iota
	// The faults with one of the next origins are independent of each other, unless they have an effect in common.
	faultyBalancer // It does not do what the registry asks.
	lostHosts      // The name is the prefix of their service.
	servingHosts   // They have a fault, and get requests. The name is the prefix of their service.
)

// at returns the problem as a fault with some origins.
func (p Problem) at(origins ...origin) Problem {
	p.origins = origins
	return p
}

// dueTo returns the problem as an effect of the faults with some origins.
func (p Problem) dueTo(origins ...origin) Problem {
	p.origins = origins
	p.isEffect = true
	return p
}

// withRollback returns the problem with the advice of [Status.rollback] before its action.
func (p Problem) withRollback(advice string) Problem {
	p.rollback = advice
	p.Action = advice + p.Action
	return p
}

// Incidents groups the problems by their causes, the worst first.
func (s *Status) Incidents() []Incident {
	var related groups[int, Problem]
	for i, first := range firstRelated(s.Problems) {
		related.add(first, s.Problems[i])
	}
	var all []Incident
	for _, problems := range related.all {
		all = append(all, newIncident(problems))
	}
	return all
}

// firstRelated returns for each problem the index of the first one that shares an origin with it, directly or through others.
func firstRelated(problems []Problem) []int {
	hasEffect := map[origin]bool{}
	for _, p := range problems {
		for _, o := range p.origins {
			hasEffect[o] = hasEffect[o] || p.isEffect
		}
	}
	first := make([]int, len(problems))
	root := func(i int) int {
		for first[i] != i {
			i = first[i]
		}
		return i
	}
	seenIn := map[origin]int{}
	for i, p := range problems {
		first[i] = i
		for _, o := range p.origins {
			other, isSeen := seenIn[o]
			switch {
			case !isSeen:
				seenIn[o] = i
			case hasEffect[o] || o.kind == absentMachine:
				first[max(root(i), root(other))] = min(root(i), root(other))
			}
		}
	}
	for i := range first {
		first[i] = root(i)
	}
	return first
}

// newIncident takes problems that are sorted by severity.
func newIncident(problems []Problem) Incident {
	isWorstCause := func(p Problem) bool { return !p.isEffect && p.Severity == problems[0].Severity }
	lead := max(slices.IndexFunc(problems, isWorstCause), 0)
	incident := Incident{Problem: problems[lead]}
	var alike []Related
	for i, p := range problems {
		switch {
		case i == lead:
		case p.isEffect == incident.isEffect || !p.sharesOrigin(incident.Problem):
			alike = append(alike, Related{p, "also"})
		case p.isEffect:
			incident.Related = append(incident.Related, Related{p, "effect"})
		default:
			incident.Related = append(incident.Related, Related{p, "cause"})
		}
	}
	incident.Related = append(incident.Related, alike...)
	return incident
}

func (p Problem) sharesOrigin(other Problem) bool {
	return slices.ContainsFunc(p.origins, func(o origin) bool { return slices.Contains(other.origins, o) })
}

// Remedy says what to do. Rollbacks come first, because they help visitors before the cause is repaired.
func (i *Incident) Remedy() string {
	rollbacks := i.rollback
	for _, other := range i.Related {
		if !strings.Contains(rollbacks, other.rollback) {
			rollbacks += other.rollback
		}
	}
	return rollbacks + i.machineAdvice() + strings.TrimPrefix(i.Advice(), i.rollback)
}

// machineAdvice returns how to start the node or load balancer whose absence lies behind an outage, and a space; empty for none.
func (i *Incident) machineAdvice() string {
	for _, other := range i.Related {
		if i.isEffect && other.advice != "" && other.origins[0].kind == absentMachine {
			return other.advice + " "
		}
	}
	return ""
}

// CountIncidents returns a text such as "2 problems, 1 notice"; empty for none.
func CountIncidents(all []Incident) string {
	counts := map[string]int{}
	for i := range all {
		if all[i].Severity == notice {
			counts["notice"]++
		} else {
			counts["problem"]++
		}
	}
	var parts []string
	for _, word := range []string{"problem", "notice"} {
		if counts[word] > 0 {
			parts = append(parts, text.Count(counts[word], word))
		}
	}
	return strings.Join(parts, ", ")
}

// DifferingBalancers returns the load balancers that do not do what the registry asks, by [Balancer.String].
func (s *Status) DifferingBalancers() map[string]bool {
	names := map[string]bool{}
	for _, p := range s.Problems {
		for _, o := range p.origins {
			if o.kind == faultyBalancer {
				names[o.name] = true
			}
		}
	}
	for i := range s.Routes {
		for _, p := range s.Routes[i].Problems {
			if len(s.Routes[i].Balancers) > 0 {
				names[p.Balancer.String()] = true
			}
		}
	}
	return names
}
