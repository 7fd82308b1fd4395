package routing

import (
	"cmp"
	"fmt"
	"slices"

	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/fleet/route"
	"rollcall/lbsync/reports"
)

// What the report of a load balancer means for a wait.

type progress int

const (
	pending   progress = iota
	confirmed          // it has the change
	unrelated          // its limits leave the route out, and it has no previous one
	unknown            // it does not report
	rejected           // waiting does not help
)

// A result is how far one load balancer has a change.
type result struct {
	balancer string
	progress progress
	text     string
}

func (r result) String() string { return r.balancer + ": " + r.text }

// lastingReasons need an operator.
var lastingReasons = []route.Reason{
	route.OtherDomain, route.ServiceDenied, route.InvalidName, route.InvalidTarget, route.Shadowed, route.SharesIgnored, route.Refused,
}

// judge reads the answer to a question. The wanted target is zero for a removal.
func judge(b route.Report, question string, wanted route.Route) result {
	answer, answered := b.Answers[question]
	r := result{balancer: b.Balancer()}
	isWithheld := answer.Target == route.Target{} && answer.Reason != "" && answer.Reason == b.Limits.Check(wanted).Reason
	switch {
	case !answered && b.Error != "":
		r.text = route.Fault{Reason: route.NotApplied, Detail: b.Error}.String()
	case !answered:
		r.text = "its lbsync has not confirmed this change"
	case isWithheld && answer.Reason == route.OtherDomain:
		r.progress, r.text = unrelated, "does not serve this domain"
	case isWithheld:
		r.progress, r.text = unrelated, "does not publish this route: "+answer.String()
	case slices.Contains(lastingReasons, answer.Reason):
		r.progress, r.text = rejected, answer.String()
	case blocks(b, answer.Fault):
		r.text = answer.String()
	case answer.Target != wanted.Target:
		r.text = "still has " + cmp.Or(answer.Target.String(), "no route")
	default:
		r.progress, r.text = confirmed, confirmation(b, wanted.Target)
	}
	return r
}

func confirmation(b route.Report, target route.Target) string {
	switch isRemoval := target == (route.Target{}); {
	case b.Stopped:
		return "is stopped; it has the change when it starts"
	case b.Kind == route.KindFeed && isRemoval:
		return "no longer offers the route; its readers cannot be seen"
	case b.Kind == route.KindFeed:
		return fmt.Sprintf("offers %s; its readers cannot be seen", target)
	case isRemoval:
		return "has removed the route"
	}
	return "serves " + target.String()
}

// balancerOf returns the name that a member has in its reports.
func balancerOf(m reports.Member) string {
	if m.Config == "" {
		return m.Name
	}
	return route.Report{Name: m.Name, Config: m.Config}.Balancer()
}

func silence(m reports.Member) string {
	return hoststate.Verdict{Reason: hoststate.Silent, Detail: m.Label()}.String()
}

// A census has the load balancers that a wait has seen, and that have not ended. The registry may lose one in a restart. One that is
// not enrolled has no ID.
type census []reports.Member

// update adds those of a view, and returns the results of the ones that it has nothing of.
func (c *census) update(v View) (vanished []result) {
	*c = slices.DeleteFunc(*c, func(seen reports.Member) bool {
		isSame := func(name, config, id string) bool {
			return name == seen.Name && (seen.ID != "" && id == seen.ID || seen.ID == "" && config == seen.Config)
		}
		return slices.ContainsFunc(v.members, func(m reports.Member) bool { return isSame(m.Name, m.Config, m.ID) }) ||
			slices.ContainsFunc(v.Reports, func(r route.Report) bool { return isSame(r.Name, r.Config, r.Member) })
	})
	for _, m := range *c {
		text := "its report vanished during the wait; check its lbsync"
		if m.ID != "" {
			text = "it vanished from the registry during the wait, and " + silence(m)
		}
		vanished = append(vanished, result{balancerOf(m), unknown, text})
	}
	*c = append(*c, v.Silent...)
	for _, r := range v.Reports {
		*c = append(*c, reports.Member{Name: r.Name, Config: r.Config, ID: r.Member})
	}
	return vanished
}
