package page

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/status"
)

// maxRoutes is how many routes a view has, and maxFoundRoutes how many with a search.
const maxRoutes, maxFoundRoutes = 20, 200

// A routeRow is what the page shows of one side of a route.
type routeRow struct {
	status.Side
	id                   string
	Name, Health, Note   string
	Certificate, Issuer  string
	FromHost, HasProblem bool
}

// routeTable renders the first routes that a search finds. It has no rows if there are none.
func (l *look) routeTable(query string) table {
	var rows []routeRow
	most := maxRoutes
	if query != "" {
		most = maxFoundRoutes
	}
	query = strings.ToLower(query)
	found, byHealth := 0, map[string]int{}
	for i := range l.status.Routes {
		r := &l.status.Routes[i]
		if !hasText(r, query) {
			continue
		}
		byHealth[healthWord(r.Health)]++
		if found++; found <= most {
			rows = append(rows, l.routeRows(r)...)
		}
	}
	about := text.Counts(byHealth, string(status.OK))
	if found > most {
		about += fmt.Sprintf("; %d are not shown: use the search", found-most)
	}
	return newTable("routes", "routes", caption{Name: "Routes", About: about}, rows, renderRow)
}

func healthWord(h status.Health) string {
	if h == status.NoBalancer {
		return "no load balancer"
	}
	return string(h)
}

// hasText reports whether a route's name, health or service has a text in lower case.
func hasText(r *status.Route, query string) bool {
	target := r.Shown()
	return slices.ContainsFunc([]string{string(r.Name), healthWord(r.Health), target.First, target.Second}, func(word string) bool {
		return strings.Contains(strings.ToLower(word), query)
	})
}

// routeRows returns a row for each side of a route, and one if it has none.
func (l *look) routeRows(r *status.Route) (rows []routeRow) {
	sides := l.status.SidesOf(r)
	if len(sides) == 0 {
		sides = []status.Side{{}}
	}
	for i, side := range sides {
		row := routeRow{Side: side, Name: string(r.Name), Health: healthWord(r.Health), FromHost: r.FromHost}
		row.HasProblem = r.Note != "" || r.IsHealthOfSite
		if i == 0 {
			row.Note = l.names.Replace(r.Note)
		}
		if i == 0 && r.Site != nil {
			row.Certificate = certificateOf(r.Site)
			row.Issuer = r.Site.Issuer
		}
		row.id = idOf(fmt.Sprint("route ", r.Name, " ", r.Rank(), " ", i)) // A row never moves.
		rows = append(rows, row)
	}
	return rows
}

// certificateOf returns the state of a certificate with its last day.
func certificateOf(s *status.Site) string {
	day := s.Expires.UTC().Format(time.DateOnly)
	switch {
	case s.Expires.IsZero() || s.State == status.SiteOff:
		return string(s.State)
	case s.State == status.SiteValid:
		return "valid until " + day
	case s.State == status.SiteExpired:
		return "expired on " + day
	}
	return string(s.State) + ", expires " + day
}
