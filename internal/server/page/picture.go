package page

import (
	"cmp"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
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

// A row is a service with what a search has found of it.
type row struct {
	name string
	// service is nil if routes name it, and it does not exist.
	service *service
	hosts   []int
	wires   []wire
}

// A wire leads from the names of a lane to one of their services.
type wire struct {
	*lane
	Share   int
	IsSplit bool
	// Fork is "upper" or "lower" if the two wires of a split are drawn as one that forks.
	Fork string
}

// Width returns the class of its thickness.
func (w wire) Width() string {
	return []string{"none", "thin", "half", "wide", "wide"}[(w.Share+32)/33]
}

// keyOf identifies the row of a side.
func keyOf(side status.Side) string { return cmp.Or(side.Prefix, side.Service) }

func (r *row) key() string {
	if r.service == nil {
		return r.name
	}
	return r.service.Prefix
}

// urgency orders rows; a greater one comes first. It is positive for one with a problem.
func (r *row) urgency() int {
	worst := status.OK
	if r.service != nil {
		worst = r.service.Worst
	}
	if len(r.wires) > 0 && r.wires[0].health.Rank() > worst.Rank() {
		worst = r.wires[0].health
	}
	switch {
	case !worst.IsWell():
		return worst.Rank()
	case r.service == nil || r.service.IsUnused || r.service.Balancers == 0:
		return -1
	}
	return 0
}

// isDeploying reports whether it is a side of a split, or has a drained host.
func (r *row) isDeploying() bool {
	isSplit := slices.ContainsFunc(r.wires, func(w wire) bool { return w.IsSplit })
	return isSplit || r.service != nil && r.service.Hosts[hoststate.WordDrain] > 0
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

// rows returns those that the search finds, the most urgent first. A service that is found by a route has only the routes that are found.
func (p *picture) rows() (rows []*row) {
	found := wiresOf(p.lanes(p.query, p.limits().names))
	all := found
	if p.query != "" {
		all = wiresOf(p.lanes("", p.limits().names))
	}
	for _, s := range p.services {
		r := &row{name: dirs.ServiceName(s.Prefix), service: s, hosts: s.search(p.query), wires: all[s.Prefix]}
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

// wiresOf returns the wires of lanes by the keys of their rows.
func wiresOf(lanes []*lane) map[string][]wire {
	all := map[string][]wire{}
	for _, l := range lanes {
		for _, side := range l.sides {
			all[keyOf(side)] = append(all[keyOf(side)], wire{lane: l, Share: side.Share, IsSplit: len(l.sides) > 1})
		}
	}
	return all
}

// arrange returns the rows that are drawn, with the two sides of a split next to each other, and the rest. Problems are drawn first, and then
// deploys. A row keeps its place when a deploy begins.
func arrange(rows []*row, most int) (drawn, listed []*row) {
	byPriority := slices.Clone(rows)
	priority := func(r *row) int {
		if r.urgency() == 0 && r.isDeploying() {
			return 1
		}
		return 2 * r.urgency()
	}
	slices.SortStableFunc(byPriority, func(a, b *row) int { return priority(b) - priority(a) })
	chosen := byPriority[:min(most, len(rows))]
	unplaced := map[string]*row{}
	for _, r := range rows {
		unplaced[r.key()] = r
	}
	for _, r := range rows {
		if unplaced[r.key()] == nil || !slices.Contains(chosen, r) {
			continue
		}
		for _, next := range r.withOtherSide(unplaced) {
			drawn = append(drawn, next)
			delete(unplaced, next.key())
		}
	}
	return drawn, slices.DeleteFunc(rows, func(r *row) bool { return unplaced[r.key()] == nil })
}

// withOtherSide returns the row alone, or the two sides of its first split that can be drawn as a fork. The larger share is the upper one.
func (r *row) withOtherSide(unplaced map[string]*row) []*row {
	for _, w := range r.wires {
		upper := unplaced[keyOf(w.sides[0])]
		lower := unplaced[keyOf(w.sides[len(w.sides)-1])]
		if upper != nil && lower != nil && upper != lower && upper.has(w.lane) && lower.has(w.lane) {
			upper.fork(w.lane, "upper")
			lower.fork(w.lane, "lower")
			return []*row{upper, lower}
		}
	}
	return []*row{r}
}

func (r *row) has(l *lane) bool {
	return slices.ContainsFunc(r.wires, func(w wire) bool { return w.lane == l })
}

func (r *row) fork(l *lane, end string) {
	r.wires[slices.IndexFunc(r.wires, func(w wire) bool { return w.lane == l })].Fork = end
}

// An approach is what leads to a service.
type approach struct {
	// Before and After are the ends of forks, or empty. Wires stand between them.
	Before, Wires, After []wire
	// More is how many further routes lead there, and Rule says what else does.
	More int
	Rule string
	// IsIdle is true if nothing leads there.
	IsIdle bool
	Tone   tone
}

func (r *row) approach(most int) approach {
	a := approach{Tone: r.tone()}
	for _, w := range r.wires {
		switch {
		case w.Fork == "lower":
			a.Before = append(a.Before, w)
		case w.Fork == "upper":
			a.After = append(a.After, w)
		case len(a.Wires) < most:
			a.Wires = append(a.Wires, w)
		default:
			a.More += len(w.Names) + w.More
		}
	}
	switch s := r.service; {
	case s == nil:
	case s.IsDefault:
		a.Rule = "Names without a route"
	case s.HasRule:
		a.Rule = "The load balancer's own rules"
	case len(r.wires) == 0 && s.IsUnused:
		a.Rule = "No route or rule leads here"
		a.IsIdle = true
	}
	return a
}

// word says how a service is.
func (s *service) word() string {
	if s.IsUnused && s.Health == status.OK {
		return "unused"
	}
	return healthWord(s.Health)
}

func (r *row) tone() tone {
	switch {
	case r.service == nil:
		return tones[r.wires[0].health]
	case r.service.IsUnused && r.service.Health == status.OK:
		return toneIdle
	}
	return tones[r.service.Health]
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
	return newElement("service", idOf("service "+r.key()+" "+string(rune('b'+r.urgency()))), h) // An item never moves.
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
	h.Settings = p.settingsOf(r.service.Service)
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
