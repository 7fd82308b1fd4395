package overview

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/ops/routes"
)

// routeRows returns a row for each side of a route, and one if it has none.
func routeRows(r status.Route) (rows [][]string) {
	var notes []string
	if r.FromHost {
		notes = append(notes, "from a host")
	}
	if r.Site != nil && r.Site.Wanted.IsExpected && r.Site.State != status.SiteValid {
		notes = append(notes, "HTTPS "+string(r.Site.State))
	}
	note := strings.Join(notes, "; ")
	for _, side := range r.Sides {
		share := strconv.Itoa(side.Share) + "%"
		rows = append(rows, []string{string(r.Name), words(string(r.Health)), side.Service, share, side.Hosts.String(), side.Requests, side.Errors, note})
	}
	if len(rows) == 0 {
		rows = append(rows, []string{string(r.Name), words(string(r.Health)), "", "", "", "", "", note})
	}
	return rows
}

// printRoutes prints the first routes that fit into so many rows, and one at least.
func (s screen) printRoutes(w io.Writer, room int) error {
	var rows [][]string
	shown := 0
	for ; shown < len(s.Routes); shown++ {
		next := routeRows(s.Routes[shown])
		if shown > 0 && len(rows)+len(next) > room {
			break
		}
		rows = append(rows, next...)
	}
	if len(s.Routes) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	header := []string{"ROUTE", "HEALTH", "SERVICE", "SHARE", "HEALTHY HOSTS", "SERVICE REQUESTS", "SERVICE ERRORS", "NOTE"}
	err := text.PrintTable(w, append([][]string{header}, rows...))
	var rest leftOut
	for _, r := range s.Routes[shown:] {
		rest.add(string(r.Name), r.Health)
	}
	isUniform := !slices.ContainsFunc(s.Routes, func(r status.Route) bool { return r.Health != s.Routes[0].Health })
	rest.print(w, maxListed, isUniform, "registry status --all")
	return err
}

// PrintRoutes prints a table.
func PrintRoutes(w io.Writer, all []status.RouteState) error {
	rows := [][]string{{"NAME", "TARGET", "ORIGIN", "LOAD BALANCERS", "PROBLEMS"}}
	for _, s := range all {
		rows = append(rows, []string{string(s.Name), s.Target.String(), originOf(s), reports.JoinNames(s.Balancers), foldProblems(s.Problems)})
	}
	return text.PrintTable(w, rows)
}

// originOf is empty for a route without a usable key.
func originOf(s status.RouteState) string {
	switch {
	case s.FromHost:
		return "host"
	case s.Target == route.Target{}:
		return ""
	}
	return "operator"
}

// foldProblems names each problem once, after the load balancers that have it.
func foldProblems(problems []status.RouteFault) string {
	var sentences []string
	balancers := map[string][]string{}
	for _, p := range problems {
		sentence := p.String()
		if p.Serves != (route.Target{}) {
			sentence += fmt.Sprintf(" (serves %s)", p.Serves)
		}
		if balancers[sentence] == nil {
			sentences = append(sentences, sentence)
		}
		balancers[sentence] = append(balancers[sentence], p.Balancer.String())
	}
	for i, sentence := range sentences {
		if names := strings.Join(balancers[sentence], ", "); names != "" {
			sentences[i] = names + ": " + sentence
		}
	}
	return strings.Join(sentences, "; ")
}

// PrintRouteWarnings says what a list of routes may lack.
func PrintRouteWarnings(w io.Writer, v *snapshot.Routes) {
	warn := func(line string) { fmt.Fprintln(w, "Warning:  "+text.Printable(line)) }
	if len(v.Entries) > 0 && len(v.Reports)+len(v.Silent) == 0 {
		warn("no load balancer takes routes; see " + routes.DocTurnOn)
	}
	for _, m := range v.Silent {
		warn(wait.Silent(m).String())
	}
	for _, r := range v.Reports {
		if r.MoreProblems > 0 {
			warn(fmt.Sprintf("%s: its report leaves out %s", r.Balancer(), text.Count(r.MoreProblems, "more problem")))
		}
	}
}
