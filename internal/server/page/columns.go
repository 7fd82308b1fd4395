package page

import (
	"strconv"
	"strings"

	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
)

// columns are the optional columns that a table shows: those in which some row has something to say.
type columns struct {
	Addr, Since, Weight, Zone, Balancers, Requests, Errors bool
	Certificate, Share, Hosts, Kind, Services              bool
}

// A tableRow is the data of a row.
type tableRow interface {
	rowID() string
	// need adds the columns that the row fills.
	need(*columns)
}

func (r hostRow) rowID() string     { return idOf(r.Path) }
func (r routeRow) rowID() string    { return r.id }
func (r balancerRow) rowID() string { return r.id }
func (r nodeRow) rowID() string     { return idOf("node " + r.Name) }

func (r hostRow) need(c *columns) {
	c.Addr = c.Addr || r.Addr != ""
	c.Since = c.Since || r.Since != ""
	c.Weight = c.Weight || r.HasOwnWeight()
	c.Zone = c.Zone || r.Zone != ""
	c.Balancers = c.Balancers || r.Balancers != ""
	c.Requests = c.Requests || r.Rate != ""
	c.Errors = c.Errors || r.Errors != ""
}

// HasOwnWeight reports whether the host has a weight other than the default.
func (r hostRow) HasOwnWeight() bool {
	return r.Weight != "" && r.Weight != strconv.Itoa(pool.DefaultWeight)
}

func (r routeRow) need(c *columns) {
	c.Certificate = c.Certificate || r.Certificate != ""
	c.Services = c.Services || r.Service != ""
	c.Share = c.Share || r.Service != "" && r.Share != 100
	c.Hosts = c.Hosts || r.Hosts != nil
	c.Requests = c.Requests || r.Requests != ""
	c.Errors = c.Errors || r.Errors != ""
}

func (r balancerRow) need(c *columns) {
	c.Kind = c.Kind || r.Kind != ""
	c.Services = c.Services || r.Services != ""
}

func (r nodeRow) need(c *columns) { c.Addr = c.Addr || r.URL != "" || !r.IsUp }

// newTable renders a table. One without rows has no column headers either.
func newTable[R tableRow](id, kind string, about caption, rows []R, render func(kind string, row R, show columns) element) table {
	t := table{id: id, kind: kind, caption: newElement("caption", id+"c", about)}
	var show columns
	for _, row := range rows {
		row.need(&show)
	}
	for _, row := range rows {
		t.rows = append(t.rows, render(kind, row, show))
	}
	t.head = newElement("no-columns", id+"h", nil)
	if len(rows) > 0 {
		t.head = newElement(kind+"-columns", id+"h", show)
	}
	return t
}

func renderRow[R tableRow](kind string, row R, show columns) element {
	id := row.rowID()
	return element{id, execute(kind+"-row", map[string]any{"ID": id, "Data": row, "Show": show})}
}

// shortNames returns what turns "lb1 pools.cfg" into "lb1" in a text, unless that machine has several files. The status keeps the long
// names, which are part of its JSON.
func shortNames(all []status.Balancer) *strings.Replacer {
	files := map[string]string{}
	hasSeveral := map[string]bool{}
	for _, b := range all {
		if file, isKnown := files[b.Name]; isKnown && file != b.Config {
			hasSeveral[b.Name] = true
		}
		files[b.Name] = b.Config
	}
	var pairs []string
	for _, b := range all {
		name := b.String() // Replacing it by itself protects it from a name that it ends with.
		if !hasSeveral[b.Name] {
			name = b.Name
		}
		pairs = append(pairs, b.String(), name)
	}
	return strings.NewReplacer(pairs...)
}

// serviceName returns web for /services/web, and any other prefix as it is.
func serviceName(prefix string) string { return strings.TrimPrefix(prefix, dirs.Services+"/") }
