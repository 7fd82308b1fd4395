package setup

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"rollcall/lbsync/config"
	"rollcall/lbsync/haproxy"
)

// A backend moves to lbsync.yaml line by line, and lbsync adds nothing to it. What changes are its name and the names and the order of its
// servers. If something depends on these, it stays in the operator's file.

// A mover moves the backends of a configuration.
type mover struct {
	all      []*section
	routes   routes
	defaults defaultsNamer
	isOwn    func(netip.AddrPort) bool
}

// move fills a service from a backend or listen section, and changes the operator's files. Or it returns why the section has to stay.
func (m *mover) move(ctx context.Context, old *section, s *service) (why string) {
	rules, why := m.routes.to(old, s.Name)
	servers := serversOf(old)
	if why = cmp.Or(checkLines(old), why, checkDefaults(old, m.all), m.checkNames(old), m.checkCookie(old, servers)); why != "" {
		return why
	}
	lines := old.Lines
	if old.listens() {
		if why = checkListen(old, len(rules) > 0 || m.routes.named[old.Name()]); why != "" {
			return why
		}
		lines = backendLines(old)
	}
	shared, why := shareOptions(old, servers)
	if why != "" {
		return why
	}
	s.readLines(old, lines)
	s.readCookie(old, servers)
	if why = s.readServers(ctx, servers, m.isOwn); why != "" {
		return why
	}
	if len(shared) > 0 { // It comes after the servers that have stayed, so that it is only for those of the registry.
		s.keep("default-server " + strings.Join(shared, " "))
	}
	s.advise(old, servers)
	for row, rule := range rules {
		*row = rule + *row
	}
	s.From = m.defaults.from(old)
	old.takeOut(s.Name)
	return ""
}

// obstacles say why a backend with a line about some subject cannot move.
var obstacles = map[string]string{
	"disabled":              "disables it",
	"dispatch":              "sends requests to an address of its own",
	"transparent":           "sends requests to their original addresses",
	"option transparent":    "sends requests to their original addresses",
	"use-server":            "selects servers by their names, which would change",
	"http-send-name-header": "sends the names of its servers, which would change",
}

// checkLines returns why the lines of a backend would have another effect in lbsync's file, or "".
func checkLines(old *section) (why string) {
	if old.conditional {
		return `a part of it or of its defaults depends on ".if"`
	}
	lines := old.effective()
	for i, line := range lines {
		subject := subjectOf(line)
		isUndone := line.Words[0] == "no" || about(lines[i+1:], subject) != nil || subject == "disabled" && about(lines[i+1:], "enabled") != nil
		switch {
		case subject == "default-server" && slices.ContainsFunc(lines[:i], isServer):
			return quote(line) + " applies to only some of its servers"
		case isUndone:
		case obstacles[subject] != "":
			return quote(line) + " " + obstacles[subject]
		case subject == "balance" && old.value("balance") == "first":
			return quote(line) + " depends on the order of its servers, which would change"
		case subject == "mode" && old.value("mode") != config.ModeHTTP && old.value("mode") != config.ModeTCP:
			return quote(line) + " is neither http nor tcp"
		}
	}
	return ""
}

// readLines keeps the lines of a backend. Its servers and its cookie follow later.
func (s *service) readLines(old *section, lines []haproxy.Line) {
	s.Verbatim = true
	if old.value("mode") == config.ModeTCP {
		s.Mode = config.ModeTCP
	}
	for _, line := range lines {
		subject := subjectOf(line)
		isUnique := subject == "id" || subject == "guid" // The old backend has it, too, until the operator changes the file.
		if !isServer(line) && !isUnique && subject != "cookie" && (subject != "mode" || s.Mode == "") {
			s.keep(line.Text)
		}
	}
}

// even are the algorithms that share out requests evenly. The others choose a server for each client or request.
var even = []string{"", config.RoundRobin, "static-rr", config.LeastConn, "random"}

// advise notes what clients see once, and what a backend whose servers come and go should have.
func (s *service) advise(old *section, servers []oldServer) {
	if algorithm, _, _ := strings.Cut(old.value("balance"), "("); !slices.Contains(even, algorithm) {
		balance := withoutComment(about(old.effective(), "balance").Text)
		s.note(otherServers, balance)
		if old.value("hash-type") != "consistent" {
			s.note(`each change of a server is a reload, and most clients change servers: add "hash-type consistent" to "extra" in lbsync.yaml to avoid that`)
		}
	}
	if stick := about(old.Lines, "stick"); stick != nil {
		s.note(otherServers, withoutComment(stick.Text))
	}
	if table := about(old.Lines, "stick-table"); table != nil && !old.listens() && slices.Contains(table.Words, "peers") {
		s.note("its stick table gets the new name: peers share it again when they have made the same change")
	}
	switch {
	case !slices.ContainsFunc(servers, func(o oldServer) bool { return slices.Contains(o.options, "check") }):
		s.note(`its servers have no health check, so a dead one gets requests until its entry expires: add "default-server check" to "extra" in lbsync.yaml`)
	case !old.hasOption("redispatch"):
		s.note(`a request for a server that has just died fails: add "option redispatch" to "extra" in lbsync.yaml to retry it on another one`)
	}
}

// takeOut deletes a backend from its file. A listen section stays as a frontend, and sends its requests to the new backend.
func (s *section) takeOut(name string) {
	if s.listens() {
		s.makeFrontend(name)
		return
	}
	clear(s.file.rows[s.Head.Number-1 : s.Lines[len(s.Lines)-1].Number])
}
