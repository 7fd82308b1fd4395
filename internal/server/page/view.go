package page

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
)

const (
	// maxRows is how many hosts a view has. The search finds the others.
	maxRows = 1000
	// maxGone is how many hosts a service's table has that are replaced, or of which only a drain is left.
	maxGone = 20
	// maxOpen is up to how many services all have a table. Of more, those without a problem fold into a line each.
	maxOpen = 3
	// maxViews is how many views are kept, so that a browser that has just got the page is sent only what has changed since.
	maxViews = 32
)

// A view is what the page shows of a look for one search. All viewers with that search and the same permissions share it.
type view struct {
	id, query string // the id is made of those of the look and the permissions
	summary   element
	tables    []table
	rows      map[string]renderedRow // of all services, by their keys

	changes map[string][]string // see [Page.changes]; guarded by Page.mu
}

// view returns what a look shows for a search.
func (p *Page) view(l *look, query string, may permissions) *view {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := &view{}
	for _, v := range p.views {
		if v.query == query {
			if last = v; v.id == l.id+may.id {
				return v
			}
		}
	}
	v := newView(l, query, may, last)
	p.views = append(slices.Delete(p.views, 0, max(0, len(p.views)+1-maxViews)), v)
	return v
}

// formerView returns the view with an id; nil if it is not kept any more.
func (p *Page) formerView(id, query string) *view {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, v := range p.views {
		if v.id == id && v.query == query {
			return v
		}
	}
	return nil
}

// newView renders a view. It takes the rows that have not changed from the last one.
func newView(l *look, query string, may permissions, last *view) *view {
	v := &view{id: l.id + may.id, query: query, rows: make(map[string]renderedRow, len(last.rows)), changes: map[string][]string{}}
	v.summary = newElement("summary", "summary", may.restrict(l.summary))
	lowerQuery := strings.ToLower(query)
	if routes := l.routeTable(query); len(routes.rows) > 0 {
		v.tables = append(v.tables, routes)
	}
	folded := table{id: "services", kind: "services", head: newElement("no-columns", "servicesh", nil)}
	for _, s := range l.services {
		hosts, isFound := search(s.Of, lowerQuery)
		if !isFound {
			continue
		}
		head := caption{
			Name: serviceName(s.Prefix), Prefix: s.Prefix, About: l.names.Replace(about(s)),
			MayAdd: may.add[s.Prefix], HasProblem: urgencyOf(s) > 0,
		}
		if len(v.rows) >= maxRows || query == "" && !head.HasProblem && len(l.services) > maxOpen {
			folded.rows = append(folded.rows, newElement("service", idOf(fmt.Sprint(s.Prefix, " ", urgencyOf(s))), head)) // A row never moves.
			continue
		}
		shown := mostUrgent(s.Of, hosts, maxRows-len(v.rows), l.at)
		if len(shown) < len(hosts) {
			head.About += fmt.Sprintf("; %d are not shown: use the search", len(hosts)-len(shown))
		}
		head.Settings = l.settingsOf(s)
		rows := make([]hostRow, len(shown))
		for i := range shown {
			rows[i] = l.rowOf(s.Of, &shown[i])
		}
		v.tables = append(v.tables, newTable(idOf(s.Prefix), "hosts", head, rows, v.reusing(last)))
	}
	if len(folded.rows) > 0 || query != "" && len(v.tables) == 0 {
		head := caption{Name: "Services", About: "nothing found"}
		if len(folded.rows) > 0 {
			head.About = "open one to see its hosts and settings"
			folded.head = newElement("services-columns", "servicesh", nil)
		}
		folded.caption = newElement("caption", "servicesc", head)
		v.tables = append(v.tables, folded)
	}
	if len(l.balancers.rows) > 0 {
		v.tables = append(v.tables, l.balancers)
	}
	v.tables = append(v.tables, l.nodes)
	return v
}

// reusing returns a function that renders the row of a host, unless the last view has it.
func (v *view) reusing(last *view) func(string, hostRow, columns) element {
	return func(kind string, row hostRow, show columns) element {
		rendered, there := last.rows[row.Path]
		if !there || rendered.hostRow != row || rendered.show != show {
			rendered = renderedRow{row, renderRow(kind, row, show), show}
		}
		v.rows[row.Path] = rendered
		return rendered.element
	}
}

// search returns the hosts whose key, address, state, zone or machine has a lower-case text, and whether the service or some host
// is found.
func search(s *snapshot.Service, query string) (hosts []hoststate.Summary, isFound bool) {
	has := func(text string) bool { return strings.Contains(strings.ToLower(text), query) }
	dir := s.Prefix + "/"
	if has(dir) {
		return s.Hosts, true
	}
	for _, h := range s.Hosts {
		if has(dir+h.Name) || has(h.Addr) || has(h.Word()) || has(h.Zone) || has(h.Machine) {
			hosts = append(hosts, h)
		}
	}
	return hosts, len(hosts) > 0
}

// mostUrgent returns at most so many of the hosts, in their order. Those with a fault are left out last, and those of [maxGone]
// first, beginning with the oldest.
func mostUrgent(s *snapshot.Service, hosts []hoststate.Summary, most int, now time.Time) []hoststate.Summary {
	if len(hosts) <= min(most, maxGone) {
		return hosts
	}
	var faulty, others []hoststate.Summary
	var gone []*hoststate.Summary
	for i, h := range hosts {
		to := &others
		if status.Fault(s, &hosts[i], now) != "" {
			to = &faulty
		}
		if h.State == hoststate.WordGone && h.IsDrained && h.Addr == "" || h.State == hoststate.WordMissing && s.Missing[h.Name].IsReplaced {
			gone = append(gone, &hosts[i])
		} else if len(*to) < most {
			*to = append(*to, h)
		}
	}
	slices.SortStableFunc(gone, func(a, b *hoststate.Summary) int { return b.Since.Compare(a.Since) })
	hosts = slices.Concat(faulty, others)
	for _, h := range gone[:min(len(gone), maxGone)] {
		hosts = append(hosts, *h)
	}
	hosts = hosts[:min(len(hosts), most)]
	slices.SortFunc(hosts, func(a, b hoststate.Summary) int { return strings.Compare(a.Name, b.Name) })
	return hosts
}

// changes returns what a browser that shows one view is sent to show another. From is nil for a browser of which that is not known.
func (p *Page) changes(from, to *view) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	id := ""
	if from != nil {
		id = from.id
	}
	found, known := to.changes[id]
	if !known {
		found = changesOf(from, to)
		to.changes[id] = found
	}
	return found
}

// html returns the content of the element "fleet", one element a line.
func (v *view) html() string {
	var b strings.Builder
	b.WriteString(v.summary.html + "\n")
	for _, t := range v.tables {
		b.WriteString(`<table class="` + t.kind + `">` + t.caption.html + "\n" + t.head.html + "\n" + `<tbody id="` + t.id + `">` + "\n")
		for _, row := range t.rows {
			b.WriteString(row.html + "\n")
		}
		b.WriteString("</tbody></table>\n")
	}
	return b.String()
}
