package page

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
)

const (
	// These are the size of a graph in its own units. The template has them too.
	graphWidth, graphHeight = 300, 60
	// minBar is the height of the lowest rate above zero, so that one error among many requests shows.
	minBar = 3
	// minSpan is the time that a graph covers on a node that has just started.
	minSpan = 2 * time.Minute
	// maxMarks is how many events a graph has, and maxListed how many of them are written below it.
	maxMarks, maxListed = 40, 3
)

// A graph has the recent requests and errors of a service, with marks for its events.
type graph struct {
	// Requests and Errors are SVG paths. They are empty if nothing was counted.
	Requests, Errors string
	// Peak is the highest rate of requests, and PeakErrors that of errors; empty for none.
	Peak, PeakErrors string
	Minutes          int
	// IsCounted is true if the service's present requests are known, even without a graph.
	IsCounted bool
	// Marks have the latest last, and Listed has it first.
	Marks, Listed []mark
}

// A mark is an event in a graph.
type mark struct {
	X                 int
	Class, Time, Text string
}

// A point is a rate from some place on the time axis until the next point. A graph has a gap where nothing was counted.
type point struct {
	rate
	x       int
	isKnown bool
}

func (l *look) graphOf(s *service) graph {
	end := l.at.Truncate(historyStep).Add(historyStep) // The graph moves in steps.
	span := min(max(end.Sub(l.frames[0].at).Truncate(time.Minute)+time.Minute, minSpan), historySpan)
	place := func(t time.Time) int { return graphWidth - int(graphWidth*end.Sub(t)/span) }
	names := l.countedNames(s)
	points := make([]point, len(l.frames))
	var peak rate
	for i, f := range l.frames {
		points[i] = f.sum(names)
		points[i].x = max(place(f.at.Truncate(historyStep)), 0)
		peak = rate{max(peak.requests, points[i].requests), max(peak.failed, points[i].failed)}
	}
	g := graph{Minutes: int(span.Minutes()), Peak: hoststate.FormatRate(float64(peak.requests)), IsCounted: s.Requests != ""}
	g.Requests = area(points, peak.requests, func(r rate) float32 { return r.requests })
	if peak.failed > 0 {
		g.Errors = area(points, peak.requests, func(r rate) float32 { return r.failed })
		g.PeakErrors = hoststate.FormatRate(float64(peak.failed))
	}
	events := l.eventsOf(s, namesOf(s))
	for _, e := range events[max(len(events)-maxMarks, 0):] {
		m := mark{X: place(e.at), Class: "of-drain", Time: text.Clock(e.at, l.at), Text: e.subject + " " + e.what}
		if e.isRoute {
			m.Class = "of-route"
		}
		if m.X >= 0 {
			g.Marks = append(g.Marks, m)
		}
		g.Listed = slices.Insert(g.Listed[:min(len(g.Listed), maxListed-1)], 0, m)
	}
	return g
}

// namesOf returns a service's names in lbsync.yaml. While no load balancer reports, it has the name of its directory.
func namesOf(s *service) []string {
	if len(s.Names) > 0 {
		return s.Names
	}
	return []string{strings.TrimPrefix(dirs.ServiceName(s.Prefix), "/")}
}

// countedNames returns the names under which a service is counted. It is nil if another service has one of them at another load balancer.
func (l *look) countedNames(s *service) []string {
	if len(s.Names) == 0 && l.snap.HasSecrets { // The name of its directory may be that of a secret service.
		return nil
	}
	names := namesOf(s)
	for _, other := range l.services {
		if other != s && slices.ContainsFunc(other.Names, func(name string) bool { return slices.Contains(names, name) }) {
			return nil
		}
	}
	return names
}

func (f frame) sum(names []string) (p point) {
	for _, name := range names {
		r, isKnown := f.rates[name]
		p.requests += r.requests
		p.failed += r.failed
		p.isKnown = p.isKnown || isKnown
	}
	return p
}

// area returns the outline of the area below a value. Its bottom and its sides lie outside the graph, as does a value of zero.
func area(points []point, peak float32, value func(rate) float32) string {
	const margin, bottom = 2, graphHeight + 2
	var path strings.Builder
	for i, p := range points {
		if !p.isKnown {
			continue
		}
		y := bottom
		if value(p.rate) > 0 {
			y = graphHeight - max(minBar, int(0.85*graphHeight*value(p.rate)/peak))
		}
		switch {
		case p.x == 0 && path.Len() == 0:
			fmt.Fprintf(&path, "M%d %dV%d", -margin, bottom, y)
		case i == 0 || !points[i-1].isKnown:
			fmt.Fprintf(&path, "M%d %dV%d", p.x, bottom, y)
		case !isRepeated(points, i):
			fmt.Fprintf(&path, "L%d %d", p.x, y)
		}
		switch {
		case i == len(points)-1:
			fmt.Fprintf(&path, "H%dV%d", graphWidth+margin, bottom)
		case !points[i+1].isKnown:
			fmt.Fprintf(&path, "H%dV%d", points[i+1].x, bottom)
		}
	}
	return path.String()
}

// isRepeated reports whether a point only repeats a figure that is not yet due: load balancers publish one for about three frames.
func isRepeated(points []point, i int) bool {
	isSame := func(back int) bool {
		return i >= back && points[i-back].isKnown && points[i-back].rate == points[i].rate
	}
	return isSame(1) && !isSame(3)
}
