package status

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
)

// A ruleKind is a class of the operator's rules, as the status names it.
type ruleKind struct {
	reports.RuleKind
	words string
	// isCommon is true if HAProxy and nginx both need such a rule for the same effect.
	isCommon bool
}

var ruleKinds = []ruleKind{
	{reports.PasswordRules, "passwords", true},
	{reports.DenialRules, "denials", true},
	{reports.AddressRules, "the visitor's address", true},
	{reports.RedirectRules, "redirects", true},
	{reports.PortRules, "TCP ports", true},
	{reports.ResponseHeaderRules, "response headers", true},
	{reports.RequestHeaderRules, "request headers", false},
	{reports.BackendRules, "choosing backends", false},
}

const ifIntended = "For an intended difference, see docs/tasks.md#your-own-rules."

// A ruleGroup has the load balancers with the same program and the same rules.
type ruleGroup []snapshot.Balancer

// A RuleDifference is a notice about load balancers that serve the same name with other rules of the operator's.
type RuleDifference struct {
	Problem
	// Machines are the names of those on both sides.
	Machines []string
}

// RuleDifferences compares each set of rules with one other, so that there are fewer notices than sets. It prefers one of the same
// program, whose files can be copied.
func RuleDifferences(balancers []snapshot.Balancer, routes *snapshot.Routes) (all []RuleDifference) {
	var byRules groups[string, snapshot.Balancer]
	for _, b := range balancers {
		if b.Rules == nil || b.Silent || b.Stopped {
			continue
		}
		key := []string{b.Kind}
		for _, kind := range ruleKinds {
			key = append(key, b.Rules.Kinds[kind.RuleKind].Digest)
		}
		byRules.add(strings.Join(key, "/"), b)
	}
	for i, key := range byRules.keys {
		group := byRules.of[key]
		var sameProgram, otherProgram []ruleGroup
		for _, earlier := range byRules.keys[:i] {
			if byRules.of[earlier][0].Kind == group[0].Kind {
				sameProgram = append(sameProgram, byRules.of[earlier])
			} else {
				otherProgram = append(otherProgram, byRules.of[earlier])
			}
		}
		for _, earlier := range slices.Concat(sameProgram, otherProgram) {
			found, differs := compareRules(earlier, group, routes)
			if differs {
				all = append(all, found)
				break
			}
		}
	}
	return all
}

func (s *Status) addRuleDifferences() {
	for _, d := range RuleDifferences(s.snap.Balancers, s.snap.Routes) {
		s.add(d.Problem)
	}
}

// compareRules names first the group with more kinds of rules, or else the larger one. That is probably the one to copy from.
func compareRules(from, to ruleGroup, routes *snapshot.Routes) (d RuleDifference, differs bool) {
	from = from.sharingNames(to, routes)
	to = to.sharingNames(from, routes)
	if len(from) == 0 {
		return d, false
	}
	if cmp.Or(len(to[0].Rules.Kinds)-len(from[0].Rules.Kinds), len(to)-len(from)) > 0 {
		return compareRules(to, from, routes)
	}
	var clauses groups[string, string]
	var files []string
	isOnlyAddress := true
	for _, kind := range ruleKinds {
		clause := kind.compare(from, to)
		if clause == "" {
			continue
		}
		clauses.add(clause, kind.words)
		isOnlyAddress = isOnlyAddress && kind.RuleKind == reports.AddressRules
		set, has := from[0].Rules.Kinds[kind.RuleKind]
		if !has {
			set = to[0].Rules.Kinds[kind.RuleKind]
		}
		files = append(files, set.Files...)
	}
	var parts []string
	for clause, kinds := range clauses.all {
		parts = append(parts, clause+" for "+strings.Join(kinds, ", "))
	}
	slices.Sort(files)
	d.Machines = slices.Concat(from.names(), to.names())
	d.Problem = Problem{
		Severity: notice, Kind: OfBalancer, Action: copyAdvice(from, to, slices.Compact(files)),
		Text: fmt.Sprintf("Your own rules on %s differ from those on %s: %s", to, from, strings.Join(parts, "; ")),
	}
	if isOnlyAddress {
		d.Action = "Repeat the join with the right --real-ip on one side, or correct your own lines. " + ifIntended
	}
	return d, len(parts) > 0
}

// compare says how two groups differ in the kind; empty if that is not known.
func (k ruleKind) compare(from, to ruleGroup) string {
	first, hasFirst := from[0].Rules.Kinds[k.RuleKind]
	second, hasSecond := to[0].Rules.Kinds[k.RuleKind]
	isSameProgram := from[0].Kind == to[0].Kind
	switch {
	case first.Digest == second.Digest, !isSameProgram && !k.isCommon:
		return ""
	case !hasFirst:
		return "there are none on " + from.String()
	case !hasSecond:
		return "there are none on " + to.String()
	case isSameProgram, k.RuleKind == reports.PortRules:
		return "they have different ones"
	}
	return ""
}

func copyAdvice(from, to ruleGroup, files []string) string {
	step := fmt.Sprintf("copy the rules in %s from there to %s", strings.Join(files, ", "), to)
	if from[0].Kind != to[0].Kind {
		step = fmt.Sprintf("give %s the same rules (see %s)", to, strings.Join(files, ", "))
	}
	return fmt.Sprintf(`If %s is right, %s, and run "systemctl reload %s". %s`, from[0].Name, step, to[0].Kind, ifIntended)
}

func (g ruleGroup) names() (names []string) {
	for _, b := range g {
		names = append(names, b.Name)
	}
	return slices.Compact(names)
}

func (g ruleGroup) String() string { return Some(g.names()) }

// sharingNames returns those that serve a name of one of the others.
func (g ruleGroup) sharingNames(others ruleGroup, routes *snapshot.Routes) ruleGroup {
	return slices.DeleteFunc(slices.Clone(g), func(b snapshot.Balancer) bool {
		return !slices.ContainsFunc(others, func(other snapshot.Balancer) bool { return sharesName(b, other, routes) })
	})
}

// sharesName reports whether visitors of some name may come to either load balancer. Without routes, a service stands for its names.
func sharesName(a, b snapshot.Balancer, routes *snapshot.Routes) bool {
	if a.Name == b.Name && a.Config != b.Config { // They cannot have the same port.
		return false
	}
	if len(a.Rules.Names) > 0 && len(b.Rules.Names) > 0 {
		return overlap(a.Rules.Names, b.Rules.Names)
	}
	first := routeReportOf(a, routes)
	second := routeReportOf(b, routes)
	if first == nil || second == nil {
		return overlap(reachedServices(a, first, routes), reachedServices(b, second, routes))
	}
	if reflect.DeepEqual(first.Limits, second.Limits) {
		return true
	}
	return slices.ContainsFunc(routes.Entries, func(e route.Entry) bool { return accepts(first, e) && accepts(second, e) })
}

func accepts(r *route.Report, e route.Entry) bool { return r.Limits.Apply(e).Fault == route.Fault{} }

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(one string) bool { return slices.Contains(b, one) })
}

// routeReportOf returns nil for a load balancer without routes.
func routeReportOf(b snapshot.Balancer, routes *snapshot.Routes) *route.Report {
	for i, r := range routes.Reports {
		if r.Name == b.Name && r.Config == b.Config {
			return &routes.Reports[i]
		}
	}
	return nil
}

// reachedServices returns the names of those that get requests from a load balancer. Its report is nil without routes.
func reachedServices(b snapshot.Balancer, r *route.Report, routes *snapshot.Routes) []string {
	names := map[string]bool{}
	for _, prefix := range b.Prefixes {
		name := path.Base(prefix)
		names[name] = r == nil || slices.Contains(r.Direct, name)
	}
	for _, e := range routes.Entries {
		for side := range e.Target.Sides {
			names[side.Service] = names[side.Service] || r != nil && accepts(r, e)
		}
	}
	maps.DeleteFunc(names, func(_ string, isReached bool) bool { return !isReached })
	return slices.Collect(maps.Keys(names))
}
