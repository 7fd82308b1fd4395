package overview

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
)

// These limits keep the status within the 24 lines of a terminal. The names of many unwell services may exceed them.
const (
	screenLines  = 23 // One is for the prompt.
	problemLines = 10
	maxRelated   = 2
	maxNames     = 4

	problemLinesWithRoutes = 6
	// maxListed is how many routes of one health are named below their table, and how many services if all have the same.
	maxListed = 20
)

// PrintServices prints a table of services.
func PrintServices(w io.Writer, services []*status.Service) error {
	rows := [][]string{{"SERVICE", "HEALTH", "BALANCERS", "REQUESTS", "ERRORS", "HOSTS"}}
	for _, s := range services {
		balancers := strconv.Itoa(s.Balancers)
		if s.Reporting < s.Balancers {
			balancers = fmt.Sprintf("%d of %d", s.Reporting, s.Balancers)
		}
		rows = append(rows, []string{s.Of.Label(), words(healthOf(s)), balancers, s.Requests, s.Errors, text.Counts(s.Hosts, hoststate.WordUp)})
	}
	return text.PrintTable(w, rows)
}

// healthOf says of a service without problems that nothing leads to it.
func healthOf(s *status.Service) string {
	if s.IsUnused && s.Health == status.OK {
		return "unused"
	}
	return string(s.Health)
}

// words turns a code such as not_ready into text.
func words(code string) string { return strings.ReplaceAll(code, "_", " ") }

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
	return text.Counts(t.states, t.normal) + " (" + strings.Join(names, ", ") + ")"
}

// A screen prints a status.
type screen struct {
	*status.Status
	incidents []status.Incident
}

// PrintStatus prints the status on one screen: totals, the worst routes and services, and the worst problems. With all it leaves nothing out.
func PrintStatus(w io.Writer, verdict *status.Status, all bool) error {
	s := screen{verdict, verdict.Incidents()}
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

func (s screen) totals() [][]string {
	nodes, balancers, services, hosts := newTally(status.NodeReady), newTally(status.BalancerReporting), map[string]int{}, map[string]int{}
	for _, n := range s.Nodes {
		nodes.add(n.Name, n.State)
	}
	for _, b := range s.Balancers {
		balancers.add(b.Name, b.State)
	}
	for _, name := range s.OffNames(pki.Node) {
		nodes.add(name, status.StateOff)
	}
	for _, name := range s.OffNames(pki.Balancer) {
		balancers.add(name, status.StateOff)
	}
	for _, one := range s.Services {
		services[healthOf(one)]++
		for state, n := range one.Hosts {
			hosts[state] += n
		}
	}
	rows := [][]string{
		{"Status:", s.headline()},
		{"Nodes:", nodes.String()},
		{"Load balancers:", balancers.String()},
		{"Services:", text.Counts(services, string(status.OK))},
		{"Hosts:", text.Counts(hosts, hoststate.WordUp)},
	}
	routes := map[string]int{}
	for _, r := range s.Routes {
		routes[string(r.Health)]++
	}
	if len(routes) > 0 {
		rows = append(rows, []string{"Routes:", text.Counts(routes, string(status.OK))})
	}
	sites := map[string]int{}
	for _, site := range s.Sites {
		sites[string(site.State)]++
	}
	if len(sites) > 0 {
		rows = append(rows, []string{"HTTPS:", text.Counts(sites, string(status.SiteValid))})
	}
	if len(s.Versions) > 0 {
		rows = append(rows, []string{"Versions:", s.versions()})
	}
	return rows
}

// versions says how many machines run each version.
func (s screen) versions() string {
	var counts []string
	for _, version := range slices.Sorted(maps.Keys(s.Versions)) {
		machines := len(s.Versions[version])
		switch version {
		case enroll.EarlierVersion:
			version = "an earlier release"
		case status.UnknownVersion:
			version = "an unknown version"
		}
		counts = append(counts, fmt.Sprintf("%d on %s", machines, version))
	}
	return "mixed, " + text.List(counts, maxNames) + `; see "registry machines"`
}

func (s screen) headline() string {
	line := string(s.Health)
	switch {
	case len(s.Problems) > 0:
		line += ", " + status.CountIncidents(s.incidents)
	case len(s.Services) == 0:
		line += ", but no host is registered yet; see docs/quickstart.md"
	case len(s.Balancers) == 0:
		line += ", but no load balancer reports, so it is unknown whether hosts get traffic"
	case s.ServesNothing():
		line += ", but no route or rule leads to any service; see docs/routes.md"
	}
	if len(s.Denied) > 0 {
		line += "; no access to " + strings.Join(s.Denied, ", ")
	}
	return line
}

// rank orders services; a greater one comes first. Unused ones come last.
func rank(s *status.Service) int {
	if s.IsUnused && s.Health == status.OK {
		return -1
	}
	return s.Health.Rank()
}

func (s screen) printServices(w io.Writer, room int) error {
	if len(s.Services) == 0 {
		return nil
	}
	sorted := slices.Clone(s.Services)
	slices.SortStableFunc(sorted, func(a, b *status.Service) int { return rank(b) - rank(a) })
	shown := fitting(len(sorted), room)
	fmt.Fprintln(w)
	err := PrintServices(w, sorted[:shown])
	var rest leftOut
	for _, one := range sorted[shown:] {
		rest.add(one.Of.Label(), one.Health)
	}
	rest.print(w, len(sorted), sorted[0].Health == sorted[len(sorted)-1].Health, "registry services")
	return err
}

// fitting returns how many rows of a table are shown. The line about those left out has room for one more.
func fitting(rows, room int) int {
	if rows <= room+1 {
		return rows
	}
	return max(room, 0)
}

// leftOut are the rows that a table has no room for, the worst first.
type leftOut struct {
	well   int
	unwell []status.Health
	names  map[status.Health][]string
}

func (l *leftOut) add(name string, health status.Health) {
	if health.IsWell() {
		l.well++
		return
	}
	if l.names == nil {
		l.names = map[status.Health][]string{}
	}
	if l.names[health] == nil {
		l.unwell = append(l.unwell, health)
	}
	l.names[health] = append(l.names[health], name)
}

// print names up to so many of each health that is not well. It only counts many if the whole table has the same.
func (l *leftOut) print(w io.Writer, most int, isUniform bool, command string) {
	for _, health := range l.unwell {
		names := l.names[health]
		if isUniform && len(names) > maxListed {
			fmt.Fprintf(w, "... and %d more, all %s; run %q\n", len(names), health, command)
		} else {
			fmt.Fprintf(w, "... also %s: %s\n", health, text.Printable(text.List(names, most)))
		}
	}
	if l.well > 0 {
		fmt.Fprintf(w, "... and %d more without problems; run %q\n", l.well, command)
	}
}

// printProblems prints the worst ones that fit. It never leaves out the first, or just one.
func (s screen) printProblems(w io.Writer, all bool) {
	room := problemLines
	if len(s.Routes) > 0 {
		room = problemLinesWithRoutes
	}
	if len(s.incidents) > 0 {
		fmt.Fprintln(w)
	}
	for i := range s.incidents {
		var lines strings.Builder
		printIncident(&lines, &s.incidents[i], all)
		room -= strings.Count(lines.String(), "\n")
		if room < 0 && !all && i > 0 && i < len(s.incidents)-1 {
			fmt.Fprintf(w, "... not shown: %s; run \"registry status --all\"\n", status.CountIncidents(s.incidents[i:]))
			return
		}
		fmt.Fprint(w, lines.String())
	}
}

// printIncident prints a problem, the related ones, and the remedy. With all, each cause has its own remedy too.
func printIncident(w io.Writer, incident *status.Incident, all bool) {
	line := func(label, what string) { fmt.Fprintf(w, "%9s %s\n", label, text.Printable(what)) }
	line(fmt.Sprintf("%-9s", strings.ToUpper(incident.Label())), incident.Text)
	related := incident.Related
	if !all {
		related = related[:fitting(len(related), maxRelated)]
	}
	for _, other := range related {
		line(other.Role+":", other.Text)
		if all && other.Advice() != incident.Advice() {
			line("", "-> "+other.Advice())
		}
	}
	if more := len(incident.Related) - len(related); more > 0 {
		line("also:", fmt.Sprintf(`%d more with the same cause; run "registry status --all"`, more))
	}
	line("->", incident.Remedy())
}
