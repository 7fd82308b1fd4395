package routes

import (
	"cmp"
	"fmt"
	"slices"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
)

// What the report of a load balancer means for a wait.

// A result is how far one load balancer has a change.
type result struct {
	wait.Answer
	// isUnrelated is true if its limits leave the route out, and it has no previous one. isRejected is true if waiting does not help.
	isUnrelated, isRejected bool
}

// lastingReasons need an operator.
var lastingReasons = []route.Reason{
	route.OtherDomain, route.ServiceDenied, route.InvalidName, route.InvalidTarget, route.Shadowed, route.SharesIgnored, route.Refused,
}

// judge reads the answer to a question. The wanted target is zero for a removal.
func judge(b route.Report, question string, wanted route.Route) result {
	answer, answered := b.Answers[question]
	r := result{Answer: wait.Answer{Identity: identityOf(b)}}
	isWithheld := answer.Target == route.Target{} && answer.Reason != "" && answer.Reason == b.Limits.Check(wanted).Reason
	switch {
	case !answered && b.Error != "":
		r.Text = route.Fault{Reason: route.NotApplied, Detail: b.Error}.String()
	case !answered:
		r.Text = hoststate.Verdict{Reason: hoststate.Unanswered}.String()
	case isWithheld && answer.Reason == route.OtherDomain:
		r.IsMet, r.isUnrelated, r.Text = true, true, "does not serve this domain"
	case isWithheld:
		r.IsMet, r.isUnrelated, r.Text = true, true, "does not publish this route: "+answer.String()
	case slices.Contains(lastingReasons, answer.Reason):
		r.isRejected, r.Text = true, answer.String()
	case blocks(b, answer.Fault):
		r.Text = answer.String()
	case answer.Target != wanted.Target:
		r.Text = "still has " + cmp.Or(answer.Target.String(), "no route")
	default:
		r.IsMet, r.Text = true, confirmation(b, wanted.Target)
	}
	return r
}

func confirmation(b route.Report, target route.Target) string {
	switch isRemoval := target == (route.Target{}); {
	case b.Stopped:
		return "is stopped; it has the change when it starts"
	case b.Kind == reports.KindFeed && isRemoval:
		return "no longer offers the route; its readers cannot be seen"
	case b.Kind == reports.KindFeed:
		return fmt.Sprintf("offers %s; its readers cannot be seen", target)
	case isRemoval:
		return "has removed the route"
	}
	return "serves " + target.String()
}

func identityOf(r route.Report) wait.Identity {
	if r.Member == "" {
		return wait.Identity{Name: r.Balancer()}
	}
	return wait.Identity{Name: r.Balancer(), Label: reports.Member{Name: r.Name, ID: r.Member}.Label()}
}

// present returns the load balancers that the registry has, and whether they take routes.
func present(v *snapshot.Routes) map[wait.Identity]bool {
	all := map[wait.Identity]bool{}
	for _, m := range v.Members {
		all[wait.Silent(m).Identity] = slices.ContainsFunc(v.Silent, func(silent reports.Member) bool { return silent.Label() == m.Label() })
	}
	for _, r := range v.Reports {
		all[identityOf(r)] = true
	}
	return all
}
