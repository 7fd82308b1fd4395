package routes

import (
	"context"
	"slices"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/route"
)

// isAnswered reports whether the operator's own rules answer the name on each load balancer, so that the route needs no hosts. It asks the
// load balancers, and a later call has their answers. A route with a working service keeps that: the rule may be a page for maintenance.
func (w *waiter) isAnswered(ctx context.Context, v *snapshot.Routes) bool {
	allowing := slices.DeleteFunc(slices.Clone(v.Reports), func(b route.Report) bool { return b.Limits.Check(w.wanted) != route.Fault{} })
	current, _ := v.Entries.Find(w.wanted.Name)
	isServed := slices.ContainsFunc(allowing, func(b route.Report) bool { return b.CanServe(current.Target) })
	if w.Wait == 0 || len(allowing) == 0 || isServed {
		return false
	}
	err := w.inquiries.Ask(ctx, w.wanted.Name.QuestionKey(w.inquiry))
	return err == nil && !slices.ContainsFunc(allowing, func(b route.Report) bool { return !b.Answers[w.inquiry].IsAnswered })
}
