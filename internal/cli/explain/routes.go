package explain

import (
	"strings"

	"rollcall/internal/base/text"
	"rollcall/lbsync"
)

// shownRoutes is how many routes with problems the status names for each load balancer.
const shownRoutes = 20

// routeWords continues the state of a load balancer with that of its routes. It is empty for one that takes none.
func routeWords(routes *lbsync.RouteStatus) string {
	if routes == nil {
		return ""
	}
	words := "; " + text.Count(routes.Count, "route")
	if n := len(routes.Problems) + routes.MoreProblems; n > 0 {
		words += ", " + text.Count(n, "route problem")
	}
	if routes.Error != "" {
		words += "; failed to apply routes: " + firstLine(routes.Error)
	}
	return words
}

// printRouteProblems prints the routes that load balancers do not run as the registry has them.
func printRouteProblems(out *strings.Builder, targets []lbsync.TargetStatus) {
	for _, t := range targets {
		if t.Routes == nil || len(t.Routes.Problems) == 0 {
			continue
		}
		shown := t.Routes.Problems[:min(shownRoutes, len(t.Routes.Problems))]
		rows := [][]string{{"ROUTE", "CONFIG", "TARGET", "PROBLEM"}}
		for _, p := range shown {
			rows = append(rows, []string{string(p.Name), t.Config, p.Target.String(), p.String()})
		}
		printTable(out, rows, len(t.Routes.Problems)+t.Routes.MoreProblems-len(shown))
	}
}
