package routes

import (
	"fmt"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
)

// maxHostsShown is how many hosts of a service have a line. JSON has all.
const maxHostsShown = 10

// String returns the lines that people read.
func (e Explanation) String() string {
	var lines []string
	matches := false
	for _, d := range e.Decisions {
		lines, matches = append(lines, d.lines()...), matches || d.Route != ""
	}
	for _, s := range e.Silent {
		lines = append(lines, s.Balancer.String()+": unknown: "+hoststate.Verdict{Reason: hoststate.Silent, Detail: s.ID}.String())
	}
	switch {
	case len(lines) == 0:
		lines = append(lines, "No load balancer takes routes, so their own configuration decides. See "+DocTurnOn+".")
	case matches:
		lines = append(lines, "Your own rules in a load balancer's configuration win over routes, and are not shown.")
	}
	if e.HTTPS != nil {
		lines = append(lines, e.HTTPS.Lines()...)
	}
	for i, line := range lines {
		lines[i] = text.Printable(line)
	}
	return strings.Join(lines, "\n")
}

func (d Decision) lines() []string {
	lines := []string{reports.JoinNames(d.Balancers) + ": " + d.summary()}
	for _, to := range d.Services {
		lines = append(lines, to.lines()...)
	}
	for _, p := range d.Problems {
		switch {
		case p.Reason == route.AwaitsHost:
			lines = append(lines, fmt.Sprintf("  route %s would match; %s", p.Name, p.Fault))
		case p.Name != d.Route:
			lines = append(lines, fmt.Sprintf("  route %s would match, but is refused: %s", p.Name, p.Fault))
		case p.Reason == route.NotInRegistry:
			lines = append(lines, "  the route is "+p.String())
		case p.IsFinding():
			lines = append(lines, "  "+p.String())
		default:
			lines = append(lines, "  this is the previous target; the one in the registry is refused: "+p.String())
		}
	}
	if d.Error != "" {
		lines = append(lines, "  earlier routes may still apply: "+route.Fault{Reason: route.NotApplied, Detail: d.Error}.String())
	}
	if d.Stopped {
		lines = append(lines, "  the load balancer is stopped; this applies when it starts")
	}
	if d.Feed {
		lines = append(lines, "  this is what the feed offers; its readers cannot be seen")
	}
	return lines
}

func (d Decision) summary() string {
	if d.Route == "" {
		return "no route matches; the load balancer's own configuration decides"
	}
	summary := fmt.Sprintf("route %s -> %s", d.Route, d.Target)
	if d.FromHost {
		summary += ", created by a host"
	}
	if d.Unavailable {
		return "503 from " + summary
	}
	return summary
}

func (to Destination) lines() []string {
	lines := []string{fmt.Sprintf("  %s gets %d%% of the clients", to.Service, to.Share)}
	switch {
	case to.Reason != "" && to.Share > 0:
		lines[0] += " as a last resort: " + to.String()
	case to.Reason != "":
		lines[0] = "  " + to.String()
	}
	for i, h := range to.Hosts {
		if i == maxHostsShown {
			return append(lines, fmt.Sprintf(`    and %d more; run "registry hosts %s"`, len(to.Hosts)-i, to.Service))
		}
		line := fmt.Sprintf("    %s %s %s", h.Name, h.Address, hoststate.Verdict{Reason: h.Reason}.Word())
		if h.Reason != hoststate.Serves {
			line += ": " + h.Text
		}
		lines = append(lines, line)
	}
	return lines
}
