package page

import (
	"embed"
	"hash/fnv"
	"html/template"
	"io"
	"strconv"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pki"
)

//go:embed *.html
var files embed.FS

// templates render all that the page shows. What others wrote passes through printable, so that it is one line without control
// characters, which also keeps it inside its event of the stream.
var templates = template.Must(template.New("").Funcs(template.FuncMap{"printable": text.Printable, "head": newHead, "word": text.ShellWord}).ParseFS(files, "*.html"))

// A head is what stands above a page. Base leads from the page to the directory "ui": all addresses are relative, since the page may be below
// a path of a proxy.
type head struct{ Title, Base string }

func newHead(title, base string) head { return head{title, base} }

// execute renders one of the templates.
func execute(name string, data any) string {
	var b strings.Builder
	if err := templates.ExecuteTemplate(&b, name, data); err != nil {
		panic(err) // The templates and the types of their data never change.
	}
	return b.String()
}

// An element is a piece of HTML with an id.
type element struct{ id, html string }

func newElement(template, id string, data any) element {
	return element{id, execute(template, map[string]any{"ID": id, "Data": data})}
}

// A table has a caption, columns by its kind, and rows. The id is that of its body.
type table struct {
	id, kind      string
	caption, head element
	rows          []element
}

// A caption stands above a table, or in the place of a service that is folded.
type caption struct {
	Name, About        string
	Prefix, Settings   string // of a service
	MayAdd, HasProblem bool
}

// A hostRow is what the page shows of a host.
type hostRow struct {
	Path, Key                                    string // absolute, and below the prefix
	Machine                                      string
	State, Note                                  string // a word, and what there is to say of it
	Addr, Since, Weight, Zone, Expiry, Balancers string
	Rate, Errors, Check                          string // of the last minute, and the output of a failed check
	IsUp, IsDrained, IsFollowed                  bool
}

// A renderedRow is kept, so that only rows that have changed are rendered again.
type renderedRow struct {
	hostRow
	element
	show columns
}

// about says in a line how the hosts of a service are.
func about(s *status.Service) string {
	line := "no hosts"
	if len(s.Hosts) > 0 {
		line = text.Counts(s.Hosts, hoststate.WordUp)
	}
	switch {
	case s.IsUnused:
		line += "; unused: no route or rule leads to it"
	case s.Errors != "":
		line += "; requests: " + s.Requests + ", errors: " + s.Errors
	case s.Requests != "":
		line += "; no requests"
	}
	var balancers []string
	for b := range s.Of.Reporting {
		balancers = append(balancers, b.Balancer())
	}
	if len(balancers) > 0 {
		line += "; load balancers: " + strings.Join(balancers, ", ")
	}
	return line
}

// idOf returns the id of the element for a key.
func idOf(key string) string {
	h := fnv.New64a()
	_, _ = io.WriteString(h, key)
	return "k" + strconv.FormatUint(h.Sum64(), 36)
}

func (l *look) rowOf(s *snapshot.Service, h *hoststate.Summary) hostRow {
	now := l.at
	counted := s.TrafficOf(h)
	row := hostRow{
		Path: s.Key(h.Name), Key: h.Name, Machine: h.Machine, Addr: h.Addr, State: h.Word(), Since: text.Clock(h.Since, now), Zone: h.Zone,
		Expiry: expiry(s.Entries[h.Name]), Balancers: l.names.Replace(h.ServedBy), Check: l.names.Replace(h.Check),
		Rate: counted.Rate(), Errors: counted.ErrorShare(),
		IsUp: h.State == hoststate.WordUp && !h.Fails && !h.IsOutlier, IsFollowed: status.IsFollowed(s, h, now), IsDrained: h.IsDrained,
	}
	switch rest, isOfDrain := strings.CutPrefix(h.Note, "drained "); {
	case isOfDrain && row.State == hoststate.WordDrain:
		row.Note = rest // "drain by anna"
	case h.Note != "":
		row.Note = "(" + h.Note + ")"
	case h.State == hoststate.WordHeld:
		row.Note = "(no longer registered)"
	}
	row.Note = l.names.Replace(row.Note)
	if h.Weight > 0 {
		row.Weight = strconv.Itoa(h.Weight)
	}
	switch reporting := s.Count((*hoststate.Balancer).Reports); {
	case reporting == 2 && len(s.Balancers) == 2 && s.Serving(h.Name) == 2:
		row.Balancers = "both"
	case h.ServedBy == "" && reporting > 0:
		row.Balancers = "none"
	}
	return row
}

// expiry warns of an entry whose TTL has mostly passed. It is empty for any other.
func expiry(e hoststate.Entry) string {
	if e.TTL == 0 || e.Left > e.TTL/3 {
		return ""
	}
	return "expires in " + text.Span(e.Left) + " without a heartbeat"
}

// A nodeRow is what the page shows of a node.
type nodeRow struct {
	Name, URL, Health string
	IsUp              bool
}

func (p *Page) nodeTable(l *look) table {
	var rows []nodeRow
	states := map[string]int{}
	for _, n := range l.status.Nodes {
		row := nodeRow{Name: n.Name, URL: strings.Join(n.URLs, ", "), Health: "up", IsUp: n.MissingSince.IsZero()}
		if !row.IsUp {
			row.Health = "missing"
		}
		switch states[row.Health]++; {
		case !row.IsUp:
			row.Health += " since " + text.Clock(n.MissingSince, l.at)
		case n.Name == p.opts.Name:
			row.Health += " (serves this page)"
		}
		rows = append(rows, row)
	}
	for _, name := range l.status.OffNames(pki.Node) {
		states[status.StateOff]++
		rows = append(rows, nodeRow{Name: name, Health: status.StateOff})
	}
	return newTable("nodes", "nodes", caption{Name: "Nodes", About: text.Counts(states, "up")}, rows, renderRow)
}
