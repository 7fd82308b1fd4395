package overview

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"rollcall/internal/base/text"
)

// These limits keep the status within the 24 lines of a terminal.
const (
	screenLines = 23 // One is for the prompt.
	maxProblems = 5
	maxNames    = 4

	maxProblemsWithRoutes = 3
)

// PrintHosts prints a table of hosts.
func PrintHosts(w io.Writer, hosts []Host) error {
	rows := [][]string{{"HOST", "ADDRESS", "STATE", "SERVED BY", "NOTE"}}
	for _, h := range hosts {
		rows = append(rows, []string{h.Key, h.Address, h.State, h.ServedBy, h.Note})
	}
	return text.PrintTable(w, rows)
}

// PrintServices prints a table of services.
func PrintServices(w io.Writer, services []Service) error {
	rows := [][]string{{"SERVICE", "HEALTH", "BALANCERS", "REQUESTS", "ERRORS", "HOSTS"}}
	for _, s := range services {
		balancers := strconv.Itoa(s.Balancers)
		if s.Reporting < s.Balancers {
			balancers = fmt.Sprintf("%d of %d", s.Reporting, s.Balancers)
		}
		rows = append(rows, []string{s.Prefix, words(string(s.Health)), balancers, s.Requests, s.Errors, counts(s.Hosts, "up")})
	}
	return text.PrintTable(w, rows)
}

// words turns a code such as not_ready into text.
func words(code string) string { return strings.ReplaceAll(code, "_", " ") }

// counts returns a text such as "3 up, 1 down". The normal state comes first.
func counts(byState map[string]int, normal string) string {
	var parts []string
	for _, state := range slices.Sorted(maps.Keys(byState)) {
		part := fmt.Sprintf("%d %s", byState[state], words(state))
		if parts = append(parts, part); state == normal {
			parts = append([]string{part}, parts[:len(parts)-1]...)
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "none")
}

// A tally counts things by their states, and keeps their names.
type tally struct {
	normal       string
	states       map[string]int
	good, others []string
}

func newTally(normal string) *tally { return &tally{normal: normal, states: map[string]int{}} }

func (t *tally) add(name, state string) {
	if t.states[state]++; state == t.normal {
		t.good = append(t.good, name)
	} else {
		t.others = append(t.others, name+": "+words(state))
	}
}

// String returns a text such as "2 ready, 1 missing (n3: missing, n1, n2)".
func (t *tally) String() string {
	names := slices.Concat(t.others, t.good)
	if len(names) == 0 {
		return "none"
	}
	if len(names) > maxNames {
		names = append(names[:maxNames-1], "...")
	}
	return counts(t.states, t.normal) + " (" + strings.Join(names, ", ") + ")"
}

// Print prints the status on one screen: totals, the worst routes and services, and the worst problems. With all it leaves nothing out.
func (s *Status) Print(w io.Writer, all bool) error {
	var head, routes, services, problems strings.Builder
	if err := text.PrintTable(&head, s.totals()); err != nil {
		return err
	}
	s.printProblems(&problems, all)
	const frame = 3 // an empty line, the header, and the line about those left out
	room := screenLines - frame - strings.Count(head.String()+problems.String(), "\n")
	routeRoom := room - frame - min(len(s.Services), (room-frame)/2) // Services keep up to half of the rows.
	if all {
		routeRoom = 2 * len(s.Routes)
	}
	if err := s.printRoutes(&routes, routeRoom); err != nil {
		return err
	}
	if room -= strings.Count(routes.String(), "\n"); all {
		room = len(s.Services)
	}
	if err := s.printServices(&services, room); err != nil {
		return err
	}
	_, err := io.WriteString(w, head.String()+routes.String()+services.String()+problems.String())
	return err
}

func (s *Status) totals() [][]string {
	nodes, balancers, services, hosts := newTally(nodeReady), newTally(balancerReporting), map[string]int{}, map[string]int{}
	for _, n := range s.Nodes {
		nodes.add(n.Name, n.State)
	}
	for _, b := range s.Balancers {
		balancers.add(b.Name, b.State)
	}
	for _, one := range s.Services {
		services[string(one.Health)]++
		for state, n := range one.Hosts {
			hosts[state] += n
		}
	}
	rows := [][]string{
		{"Status:", s.headline()},
		{"Nodes:", nodes.String()},
		{"Load balancers:", balancers.String()},
		{"Services:", counts(services, string(OK))},
		{"Hosts:", counts(hosts, "up")},
	}
	routes := map[string]int{}
	for _, r := range s.Routes {
		routes[string(r.Health)]++
	}
	if len(routes) > 0 {
		rows = append(rows, []string{"Routes:", counts(routes, string(OK))})
	}
	return rows
}

func (s *Status) headline() string {
	line := string(s.Health)
	switch {
	case len(s.Problems) > 0:
		line += ", " + text.Count(len(s.Problems), "problem")
	case len(s.Services) == 0:
		line += ", but no host is registered yet; see docs/quickstart.md"
	case len(s.Balancers) == 0:
		line += ", but no load balancer reports, so it is unknown whether hosts get traffic"
	}
	if len(s.Denied) > 0 {
		line += "; no access to " + strings.Join(s.Denied, ", ")
	}
	return line
}

func (s *Status) printServices(w io.Writer, room int) error {
	if len(s.Services) == 0 {
		return nil
	}
	sorted := slices.Clone(s.Services)
	slices.SortStableFunc(sorted, func(a, b Service) int { return b.Health.rank() - a.Health.rank() })
	shown := sorted[:min(room, len(sorted))]
	fmt.Fprintln(w)
	err := PrintServices(w, shown)
	if more := len(sorted) - len(shown); more > 0 {
		fmt.Fprintf(w, "... and %d more; run \"registry services\"\n", more)
	}
	return err
}

func (s *Status) printProblems(w io.Writer, all bool) {
	shown := s.Problems
	if !all {
		most := maxProblems
		if len(s.Routes) > 0 {
			most = maxProblemsWithRoutes
		}
		shown = shown[:min(most, len(shown))]
	}
	if len(shown) > 0 {
		fmt.Fprintln(w)
	}
	for _, p := range shown {
		label := strings.ToUpper(string(p.Severity))
		if p.Severity == NoBalancer {
			label = "NOTICE"
		}
		fmt.Fprintf(w, "%-9s %s\n%9s %s\n", label, text.Printable(p.Text), "->", text.Printable(p.Action))
	}
	if more := len(s.Problems) - len(shown); more > 0 {
		fmt.Fprintf(w, "... and %d more; run \"registry status --all\"\n", more)
	}
}
