package page

import (
	"cmp"
	"embed"
	"fmt"
	"hash/fnv"
	"html/template"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/lbsync/fleet"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/reports"
	"rollcall/registry/httpapi"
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
	id, kind string
	caption  element
	rows     []element
}

// A caption stands above a table, or in the place of a service that is folded.
type caption struct {
	Name, About        string
	MayAdd, HasProblem bool
}

// A hostRow is what the page shows of a host.
type hostRow struct {
	Path, Key                                   string // absolute, and below the prefix
	Machine                                     string
	State, Note                                 string // a word, and what there is to say of it
	Addr, Since, Weight, Zone, Lease, Balancers string
	Rate, Errors, Check                         string // of the last minute, and the output of a failed check
	IsUp, IsDrained, IsFollowed                 bool
}

// A renderedRow is kept, so that only rows that have changed are rendered again.
type renderedRow struct {
	hostRow
	element
}

// about says in a line how the hosts of a service are.
func (s *service) about() string {
	states := map[string]int{}
	for _, h := range s.hosts {
		states[stateOf(h)]++
	}
	var counts []string
	for _, state := range slices.Sorted(maps.Keys(states)) {
		counts = append(counts, fmt.Sprintf("%d %s", states[state], state))
	}
	about := cmp.Or(strings.Join(counts, ", "), "no hosts")
	if counted := s.Traffic(); counted.ErrorShare() != "" {
		about += "; requests: " + counted.Rate() + ", errors: " + counted.ErrorShare()
	} else if counted.IsCounted {
		about += "; no requests"
	}
	var balancers []string
	for _, r := range s.Reports {
		balancers = append(balancers, r.Balancer())
	}
	if len(balancers) > 0 {
		about += "; load balancers: " + strings.Join(balancers, ", ")
	}
	return about
}

// stateOf returns the page's word for the state of a host.
func stateOf(h fleet.Host) string {
	if h.State == string(pool.Drain) {
		return "drained"
	}
	return h.Word()
}

// idOf returns the id of the element for a key.
func idOf(key string) string {
	h := fnv.New64a()
	_, _ = io.WriteString(h, key)
	return "k" + strconv.FormatUint(h.Sum64(), 36)
}

func rowOf(s *service, h fleet.Host, now time.Time) hostRow {
	row := hostRow{
		Path: string(s.prefix) + "/" + h.Key, Key: h.Key, Machine: h.Machine, Addr: h.Addr, State: stateOf(h), Since: text.Clock(h.Since, now), Zone: h.Zone,
		Lease: s.leases[h.Key], Balancers: h.Balancers, IsUp: h.State == string(pool.Up) && !h.Fails, IsFollowed: s.IsFollowed(h, now),
		IsDrained: h.IsDrained,
	}
	switch {
	case h.State == string(pool.Drain):
		row.Note = strings.TrimPrefix(h.Note, "drained ")
	case h.State == fleet.StateRejected && !h.IsDrained:
		row.Note = "(" + cmp.Or(pool.Reason(h.Note).Help(), h.Note) + ")"
	case h.Note != "":
		row.Note = "(" + h.Note + ")"
	case h.State == fleet.StateHeld:
		row.Note = "(no longer registered)"
	}
	counted := s.TrafficOf(h)
	row.Rate, row.Errors, row.Check = counted.Rate(), counted.ErrorShare(), counted.Check
	if h.Weight > 0 {
		row.Weight = strconv.Itoa(h.Weight)
	}
	switch n := s.Serving(h); {
	case n == 2 && n == len(s.Reports):
		row.Balancers = "both"
	case h.Balancers == "" && len(s.Reports) > 0:
		row.Balancers = "none"
	}
	return row
}

// A nodeRow is what the page shows of a node.
type nodeRow struct {
	Name, URL, Health string
	IsUp              bool
}

// nodes renders the table of the nodes, sorted by name, and adds the missing ones to a summary.
func (p *Page) nodes(sum *summary, now time.Time) table {
	members := []httpapi.Member{{Name: p.opts.Name, ClientURLs: p.opts.URLs}}
	if p.opts.Members != nil {
		members = append(members, p.opts.Members()...)
	}
	slices.SortFunc(members, func(a, b httpapi.Member) int { return strings.Compare(a.Name, b.Name) })
	t := table{id: "nodes", kind: "nodes"}
	missing := 0
	for _, m := range members {
		row := nodeRow{Name: m.Name, URL: strings.Join(m.ClientURLs, ", "), Health: "up", IsUp: m.MissingSince.IsZero()}
		switch {
		case !row.IsUp:
			missing++
			row.Health = "missing since " + text.Clock(m.MissingSince, now)
			if now.Sub(m.MissingSince) < reports.AbsenceTTL {
				sum.add(problem{Problem: fleet.Problem{Text: "Registry node " + m.Name + " is " + row.Health}, Link: "#nodes"})
			}
		case m.Name == p.opts.Name:
			row.Health = "up (this node)"
		}
		t.rows = append(t.rows, newElement("node", idOf("node "+m.Name), row))
	}
	counts := fmt.Sprintf("%d up", len(members)-missing)
	if missing > 0 {
		counts += fmt.Sprintf(", %d missing", missing)
	}
	t.caption = newElement("caption", "nodesc", caption{Name: "Nodes", About: counts})
	return t
}
