package page

import (
	"cmp"
	"slices"

	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
)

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
	switch {
	case w.Share == 0:
		return "none"
	case w.Share <= 33:
		return "thin"
	case w.Share <= 66:
		return "half"
	}
	return "wide"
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
	if r.service != nil && r.service.Health == status.Outage { // That may be a problem of its load balancers.
		worst = status.Outage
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

// arrange returns the rows that are drawn, with the two sides of a split next to each other, and the rest. Problems are drawn first, and
// then deploys. A row keeps its place when a deploy begins.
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

func (r *row) tone() tone {
	switch {
	case r.service == nil:
		return tones[r.wires[0].health]
	case r.service.IsUnused && r.service.Health == status.OK:
		return toneIdle
	}
	return tones[r.service.Health]
}
