package page

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
)

// limits bound the picture. The search finds the rest.
type limits struct {
	// rows is how many services are drawn. The others are listed.
	rows int
	// hosts is how many a service has, lanes how many lead to it, and names how many each of those has.
	hosts, lanes, names int
}

var (
	overviewLimits = limits{rows: 10, hosts: 40, lanes: 3, names: 3}
	searchLimits   = limits{rows: 50, hosts: maxTiles, lanes: 20, names: 50}
)

const (
	// maxTiles is how many hosts a view has.
	maxTiles = 1000
	// maxLarge is up to how many hosts a service has large tiles.
	maxLarge = 12
)

// A picture shows how visitors get to the hosts that a search finds. Each service has a row, with the names that lead to it at its left.
type picture struct {
	*look
	query            string // in lower case
	may              permissions
	tiles, lastTiles map[string]renderedTile
}

func (p *picture) limits() limits {
	if p.query == "" {
		return overviewLimits
	}
	return searchLimits
}

func (p *picture) blocks() []block {
	rows := p.rows()
	drawn, listed := arrange(rows, p.limits().rows)
	all := []block{newSection("picture", title{"Services", p.about(len(rows))}, nil)}
	for _, r := range drawn {
		all = append(all, p.draw(r))
	}
	if len(listed) == 0 {
		return all
	}
	items := make([]element, len(listed))
	for i, r := range listed {
		items[i] = r.chip()
	}
	return append(all, newSection("services", title{"More services", "open one to see its routes and hosts"}, items))
}

func (p *picture) about(found int) string {
	switch {
	case found == 0 && p.query != "":
		return "nothing found"
	case found == 0:
		return "none yet; see docs/quickstart.md"
	}
	byHealth := map[string]int{}
	for _, s := range p.services {
		byHealth[s.word()]++
	}
	about := text.Counts(byHealth, string(status.OK))
	if len(p.status.Routes) > 0 {
		about += "; routes: " + countRoutes(p.status.Routes)
	}
	return about
}

// rows returns the rows that the search finds, the most urgent first. A service found by a route shows only the matching routes.
func (p *picture) rows() (rows []*row) {
	found := wiresOf(p.lanes(p.query, p.limits().names))
	all := found
	if p.query != "" {
		all = wiresOf(p.lanes("", p.limits().names))
	}
	for _, s := range p.services {
		r := &row{name: s.Of.Label(), service: s, hosts: s.search(p.query), wires: all[s.Prefix]}
		switch {
		case r.hosts != nil || strings.Contains(strings.ToLower(s.Prefix+"/"), p.query):
		case found[s.Prefix] != nil:
			r.hosts = s.search("")
			r.wires = found[s.Prefix]
		default:
			continue
		}
		rows = append(rows, r)
	}
	for key, wires := range found {
		if !strings.HasPrefix(key, "/") {
			rows = append(rows, &row{name: key, wires: wires})
		}
	}
	slices.SortFunc(rows, func(a, b *row) int { return cmp.Or(b.urgency()-a.urgency(), strings.Compare(a.key(), b.key())) })
	return rows
}

// word says how a service is.
func (s *service) word() string {
	if s.IsUnused && s.Health == status.OK {
		return "unused"
	}
	return healthWord(s.Health)
}

// A heading stands above the hosts of a service.
type heading struct {
	figures
	Name, Prefix, Word string
	Tone               tone
	// States counts the hosts by their states. Hidden is how many of them are not shown.
	States, Settings string
	Hidden           int
	MayAdd, IsDense  bool
	IsSearch         bool
}

func (r *row) heading() heading {
	s := r.service
	if s == nil && r.name == "" {
		return heading{Name: "No service", Word: "invalid route", Tone: r.tone()}
	}
	if s == nil {
		return heading{Name: r.name, Word: "no hosts known", Tone: r.tone()}
	}
	h := heading{figures: newFigures(s.Of.Traffic()), Name: r.name, Prefix: s.Prefix, Word: s.word(), Tone: r.tone(), States: "no hosts"}
	if len(s.Hosts) > 0 {
		h.States = text.Counts(s.Hosts, hoststate.WordUp)
	}
	return h
}

// chip renders a row that is only listed. It has the tone of its routes if they are worse.
func (r *row) chip() element {
	h := r.heading()
	if r.urgency() > 0 && (r.service == nil || r.urgency() > r.service.Health.Rank()) {
		h.Tone = tones[r.wires[0].health]
		h.Word = "routes: " + healthWord(r.wires[0].health)
	}
	return newElement("service", idOf(fmt.Sprint("service ", r.key(), " ", r.urgency())), h) // An item never moves.
}

func (p *picture) draw(r *row) block {
	id := idOf("row " + r.key())
	b := block{id: id, class: "row", lead: newElement("approach", id+"-approach", r.approach(p.limits().lanes))}
	h := r.heading()
	if r.service == nil {
		b.id += "-unknown"
		b.parts = []element{newElement("heading", id+"-heading", h)}
		return b
	}
	shown := r.service.mostUrgent(r.hosts, min(p.limits().hosts, maxTiles-len(p.tiles)))
	h.Hidden = len(r.hosts) - len(shown)
	h.IsDense = len(shown) > maxLarge
	h.IsSearch = p.query != ""
	if h.IsSearch {
		h.Settings = p.settingsOf(r.service.Service)
	}
	h.MayAdd = p.may.add[h.Prefix]
	b.parts = []element{newElement("heading", id+"-heading", h), newElement("graph", id+"-graph", p.graphOf(r.service))}
	for _, t := range p.tilesOf(r.service, shown) {
		b.items = append(b.items, p.render(t))
	}
	return b
}

// render returns the element of a tile. It takes that of the last view if the tile has not changed.
func (p *picture) render(t tile) element {
	id := idOf(t.Path + "\x00" + t.Key) // A service may lie inside another.
	rendered := p.lastTiles[id]
	if rendered.tile != t {
		rendered = renderedTile{t, newElement("tile", id, t)}
	}
	p.tiles[id] = rendered
	return rendered.element
}
