package page

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"rollcall/internal/fleet/route"
	"rollcall/internal/fleet/routehealth"
	"rollcall/internal/fleet/routing"
	"rollcall/lbsync/fleet"
	"rollcall/lbsync/reports"
	"rollcall/registry"
)

// maxRoutes is how many routes a view has, and maxFoundRoutes how many with a search.
const maxRoutes, maxFoundRoutes = 20, 200

// routeSources are all that a list of routes is made from. A node of the store never changes.
type routeSources struct {
	routes           []*registry.Node
	reports, members []string
	// secret are the names of the services of which the page shows nothing.
	secret []string
}

func (s routeSources) equal(o routeSources) bool {
	return slices.Equal(s.routes, o.routes) && slices.Equal(s.reports, o.reports) && slices.Equal(s.members, o.members) && slices.Equal(s.secret, o.secret)
}

// judgedRoutes are kept, since there may be many and they seldom change.
type judgedRoutes struct {
	from routeSources
	list routehealth.List
}

// readRoutes returns all routes. The services are read before.
func (r *reader) readRoutes() routehealth.List {
	if r.isSecret(route.Dir) {
		return routehealth.List{}
	}
	root := string(r.opts.Reports)
	from := routeSources{slices.Collect(r.files(r.list(route.Dir))), r.values(route.ReportDir(root)), r.values(reports.MemberDir(root)), r.secretServices()}
	if !from.equal(r.routes.from) {
		r.routes = judgedRoutes{from, routehealth.NewList(r.routeView(from))}
	}
	return r.routes.list
}

func (r *reader) values(dir string) (all []string) {
	for file := range r.files(r.list(registry.Key(dir))) {
		all = append(all, file.Value)
	}
	return all
}

// secretServices returns the sorted names of the services with a secret prefix.
func (r *reader) secretServices() (names []string) {
	for _, known := range r.reports {
		if prefix, err := registry.ParseKey("/" + known.balancer.Prefix); err == nil && r.isSecret(prefix) {
			names = append(names, known.balancer.Service)
		}
	}
	slices.Sort(names)
	return names
}

// routeView leaves out what the reports say about secret routes, and about the health of secret services.
func (r *reader) routeView(from routeSources) routing.View {
	values := make(map[string]string, len(from.routes))
	for _, file := range from.routes {
		values[string(file.Key)] = file.Value
	}
	v := routing.NewView(values, from.reports, from.members)
	for i := range v.Reports {
		report := &v.Reports[i]
		report.Unhealthy = slices.DeleteFunc(report.Unhealthy, func(name string) bool { return slices.Contains(from.secret, name) })
		report.Problems = slices.DeleteFunc(report.Problems, func(p route.State) bool {
			_, isVisible := v.Entries.Find(p.Name)
			return r.isSecret(registry.Key(p.Name.Key())) || !isVisible && r.isSecret(registry.Key(p.Name.HostKey()))
		})
	}
	return v
}

// addRoutes adds the problems of routes. Services are added before.
func (s *summary) addRoutes(l *look, root registry.Key) {
	isMissed := func(m reports.Member) bool {
		return slices.ContainsFunc(l.absences, func(a absence) bool { return a.key == m.Key(string(root)) })
	}
	for _, p := range l.routes.Problems(len(s.balancers) > 0, isMissed) {
		link := "ui#routesc"
		if p.Route != "" {
			link = "ui?q=" + url.QueryEscape(string(p.Route)) + "#routesc"
		}
		s.add(problem{Problem: fleet.Problem{Text: p.Text, IsOutage: p.IsOutage}, Link: link})
	}
}

// A routeRow is what the page shows of one side of a route.
type routeRow struct {
	routehealth.Side
	Name, Health, Note string
	// Prefix is that of the service; empty for unknown.
	Prefix               string
	FromHost, HasProblem bool
}

// routeTable renders the first routes that a search finds. It has no rows if there are none.
func (l *look) routeTable(query string) table {
	t, most := table{id: "routes", kind: "routes"}, maxRoutes
	if query != "" {
		most = maxFoundRoutes
	}
	query = strings.ToLower(query)
	found, byHealth := 0, map[routehealth.Health]int{}
	for _, r := range l.routes.Routes {
		if !hasText(r, query) {
			continue
		}
		byHealth[r.Health]++
		if found++; found <= most {
			t.rows = append(t.rows, l.routeRows(r)...)
		}
	}
	var counts []string
	for _, health := range []routehealth.Health{routehealth.OK, routehealth.NoBalancer, routehealth.Degraded, routehealth.Outage} {
		if n := byHealth[health]; n > 0 {
			counts = append(counts, fmt.Sprint(n, " ", healthWord(health)))
		}
	}
	about := strings.Join(counts, ", ")
	if found > most {
		about += fmt.Sprintf("; %d are not shown: use the search", found-most)
	}
	t.caption = newElement("caption", "routesc", caption{Name: "Routes", About: about})
	return t
}

func healthWord(h routehealth.Health) string {
	if h == routehealth.NoBalancer {
		return "no load balancer"
	}
	return string(h)
}

// hasText reports whether a route's name, health or service has a text in lower case.
func hasText(r routehealth.Route, query string) bool {
	target := r.Shown()
	return slices.ContainsFunc([]string{string(r.Name), healthWord(r.Health), target.First, target.Second}, func(text string) bool {
		return strings.Contains(strings.ToLower(text), query)
	})
}

// routeRows returns a row for each side of a route, and one if it has none.
func (l *look) routeRows(r routehealth.Route) (rows []element) {
	sides := l.routes.Sides(r, l.routed)
	if len(sides) == 0 {
		sides = []routehealth.Side{{}}
	}
	for i, side := range sides {
		row := routeRow{Side: side, Name: string(r.Name), Health: healthWord(r.Health), FromHost: r.FromHost, HasProblem: len(r.Problems) > 0}
		if row.Prefix = l.routed.Prefix(side.Service); i == 0 && row.HasProblem {
			row.Note = r.Problems[0].String()
		}
		rows = append(rows, newElement("route", idOf(fmt.Sprint("route ", r.Name, " ", r.Rank(), " ", i)), row)) // A row never moves.
	}
	return rows
}
