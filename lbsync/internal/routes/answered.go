package routes

import (
	"cmp"
	"maps"
	"slices"

	"rollcall/internal/model/route"
)

// withAsked returns a table with a rule for each name that somebody asks for. So a command learns that a rule of the operator's answers a
// name before it writes the route. The plan may be nil.
func (p *routePlan) withAsked(table route.Table) route.Table {
	if p == nil || p.from == nil {
		return table
	}
	for _, name := range p.from.Questions {
		at, found := slices.BinarySearchFunc(table, name, func(r route.Rule, name route.Name) int { return cmp.Compare(r.Name, name) })
		if !found {
			table = slices.Insert(slices.Clone(table), at, route.Rule{Name: name})
		}
	}
	return table
}

// isAnswered reports whether a rule of the operator's answers a name, and its route lacks nothing but hosts.
func (p *routePlan) isAnswered(name route.Name, finding route.Fault) bool {
	reason := p.faultOf(name).Reason
	return finding.Reason == route.Answered && (reason == "" || reason == route.UnknownService)
}

// answered returns [route.Report].Answered.
func (p *routePlan) answered(findings route.Findings) map[route.Name]string {
	places := map[route.Name]string{}
	for _, name := range slices.Sorted(maps.Keys(findings)) {
		_, isRoute := p.table.Find(name)
		if isRoute && p.isAnswered(name, findings[name]) && len(places) < route.MaxProblems {
			places[name] = findings[name].Detail
		}
	}
	return places
}
