package routes

import (
	"cmp"
	"fmt"
	"slices"

	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
)

// lastingReasons need an operator.
var lastingReasons = []route.Reason{
	route.OtherDomain, route.ServiceDenied, route.InvalidName, route.InvalidTarget, route.Shadowed, route.SharesIgnored, route.Refused,
}

// judge reads the answer to a question. The wanted target is zero for a removal.
func judge(b route.Report, question string, wanted route.Route) wait.Answer {
	answer, answered := b.Answers[question]
	isWithheld := answer.Target == route.Target{} && answer.Reason != "" && answer.Reason == b.Limits.Check(wanted).Reason
	switch {
	case !answered && b.Error != "":
		return wait.Answer{Outcome: wait.Stalled, Text: route.Fault{Reason: route.NotApplied, Detail: b.Error}.String()}
	case !answered:
		return wait.Unanswered
	case isWithheld && answer.Reason == route.OtherDomain:
		return wait.Answer{Outcome: wait.Unrelated, Text: "does not serve this domain"}
	case isWithheld:
		return wait.Answer{Outcome: wait.Unrelated, Text: "does not publish this route: " + answer.String()}
	case slices.Contains(lastingReasons, answer.Reason):
		return wait.Answer{Outcome: wait.Refused, Text: answer.String()}
	case answer.Reason == route.Answered && wanted.Target != route.Target{}: // It keeps its previous target while it lacks the new service.
		return wait.Answer{Outcome: wait.Met, Text: fmt.Sprintf("has the route, but no visitor reaches %s: %s", wanted.Target, answer)}
	case blocks(b, answer.Fault):
		return wait.Answer{Outcome: wait.Stalled, Text: answer.String()}
	case answer.Target != wanted.Target:
		return wait.Answer{Outcome: wait.Pending, Text: "still has " + cmp.Or(answer.Target.String(), "no route")}
	}
	return wait.Answer{Outcome: wait.Met, Text: confirmation(b, wanted.Target)}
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
