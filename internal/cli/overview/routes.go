package overview

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/roster"
	"rollcall/internal/fleet/route"
	"rollcall/internal/fleet/routehealth"
	"rollcall/internal/fleet/routing"
	"rollcall/lbsync/reports"
)

// A Route is a route with the hosts and the traffic of its services.
type Route struct {
	routehealth.Route
	Sides []routehealth.Side `json:"sides"`
}

func (s *Snapshot) readRoutes(ctx context.Context, r roster.Registry) error {
	var values [3]map[string]string
	for i, name := range []string{route.Dir, route.ReportDir(r.Root), reports.MemberDir(r.Root)} {
		dir, err := s.readTree(ctx, r.Client, name)
		if err != nil {
			return err
		}
		values[i] = valuesOf(dir)
	}
	s.routes = routehealth.NewList(routing.NewView(values[0], byKey(values[1]), byKey(values[2])))
	return nil
}

// byKey returns values in the order of their keys.
func byKey(values map[string]string) (sorted []string) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		sorted = append(sorted, values[key])
	}
	return sorted
}

// addRoutes adds the routes and their problems. Load balancers are added before.
func (s *Status) addRoutes(snapshot *Snapshot) {
	services := routehealth.Services{}
	for _, one := range snapshot.services {
		services.Add(one.prefix, one.Service, one.hosts)
	}
	for _, r := range snapshot.routes.Routes {
		s.Routes = append(s.Routes, Route{r, snapshot.routes.Sides(r, services)})
	}
	isMissed := func(m reports.Member) bool {
		return slices.ContainsFunc(s.Balancers, func(b Balancer) bool { return b.Silent && b.ID == m.Label() })
	}
	for _, found := range snapshot.routes.Problems(len(s.Balancers) > 0, isMissed) {
		p := Problem{Severity: Degraded, Text: found.Text, Action: found.Action}
		if found.IsOutage {
			p.Severity = Outage
		} else if found.IsUnknown {
			p.Severity = Unknown
		}
		s.Problems = append(s.Problems, p) // Each has its own text, and there may be thousands.
	}
}

// routeRows returns a row for each side of a route, and one if it has none.
func routeRows(r Route) (rows [][]string) {
	note := ""
	if r.FromHost {
		note = "from a host"
	}
	for _, side := range r.Sides {
		share := strconv.Itoa(side.Share) + "%"
		rows = append(rows, []string{string(r.Name), words(string(r.Health)), side.Service, share, side.Hosts.String(), side.Requests, side.Errors, note})
	}
	if len(rows) == 0 {
		rows = append(rows, []string{string(r.Name), words(string(r.Health)), "", "", "", "", "", note})
	}
	return rows
}

// printRoutes prints the first routes that fit into so many rows.
func (s *Status) printRoutes(w io.Writer, room int) error {
	var rows [][]string
	shown := 0
	for ; shown < len(s.Routes); shown++ {
		next := routeRows(s.Routes[shown])
		if len(rows)+len(next) > room {
			break
		}
		rows = append(rows, next...)
	}
	if shown == 0 {
		return nil
	}
	fmt.Fprintln(w)
	header := []string{"ROUTE", "HEALTH", "SERVICE", "SHARE", "HEALTHY HOSTS", "SERVICE REQUESTS", "SERVICE ERRORS", "NOTE"}
	err := text.PrintTable(w, append([][]string{header}, rows...))
	if more := len(s.Routes) - shown; more > 0 {
		fmt.Fprintf(w, "... and %d more; run \"registry status --all\"\n", more)
	}
	return err
}
