package setup

import (
	"cmp"
	"context"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyconf"
)

// A backend moves to lbsync.yaml line by line, and lbsync adds nothing to it. What changes are its name and the names and the order of its
// servers. If something depends on these, it stays in the operator's file.

// A mover moves the backends of a configuration.
type mover struct {
	all        []*section
	routes     routes
	dependents dependents
	ties       ties
	running    map[serverRef]runningServer
	defaults   defaultsNamer
	isOwn      func(netip.AddrPort) bool
}

// move fills a service from a backend or listen section, and changes the operator's files. Or it returns why the section has to stay.
func (m *mover) move(ctx context.Context, old *section, s *service) (why string) {
	servers := serversOf(old)
	for i, o := range servers {
		servers[i].running = m.running[serverRef{old.Name(), o.label}]
	}
	why = cmp.Or(checkLines(old), m.checkVariables(old), m.routes.check(old), checkDefaults(old, m.all), m.dependents.checkNames(old),
		m.checkCookie(old, servers), m.checkAffinity(old, servers))
	if why != "" {
		return why
	}
	lines := old.Lines
	if old.listens() {
		if why = checkListen(old, m.routes.isTarget(old)); why != "" {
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
	m.noteAffinity(old, servers, s)
	s.advise(old, servers)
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
	lines := old.Effective()
	for i, line := range lines {
		subject := subjectOf(line)
		isUndone := line.Words[0] == "no" || about(lines[i+1:], subject) != nil || subject == "disabled" && about(lines[i+1:], "enabled") != nil
		switch {
		case subject == "default-server" && slices.ContainsFunc(lines[:i], isServer):
			return quote(line) + " applies to only some of its servers"
		case !utf8.ValidString(withoutComment(line.Text)):
			return quote(line) + " is not valid UTF-8, which lbsync.yaml requires"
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

// checkVariables returns a line about servers whose variables may have other values in HAProxy than here, or "".
func (m *mover) checkVariables(old *section) (why string) {
	for _, line := range old.Effective() {
		if firstOption[line.Words[0]] > 0 && strings.Contains(withoutComment(line.Text), "$") &&
			(m.dependents.setsVariables || strings.Contains(strings.Join(optionsOf(line), " "), "$")) {
			return quote(line) + " has a variable whose value only HAProxy knows"
		}
	}
	return ""
}

// authRule matches a rule whose realm is the name of its section, unless it has another one.
var authRule = regexp.MustCompile(`^http-request\s+auth\b`)

// readLines keeps the lines of a backend. Its servers and its cookie follow later.
func (s *service) readLines(old *section, lines []haproxyconf.Line) {
	s.Verbatim = true
	if old.value("mode") == config.ModeTCP {
		s.Mode = config.ModeTCP
	}
	for _, line := range lines {
		subject := subjectOf(line)
		isUnique := subject == "id" || subject == "guid" // The old backend has it, too, until the operator changes the file.
		if !slices.Contains(line.Words, "realm") {
			line.Text = authRule.ReplaceAllString(line.Text, "$0 realm "+old.Name())
		}
		if !isServer(line) && !isUnique && subject != "cookie" && (subject != "mode" || s.Mode == "") {
			s.keep(line.Text)
		}
	}
}

// advise notes what a backend loses once, and what one whose servers come and go should have.
func (s *service) advise(old *section, servers []oldServer) {
	if from := old.value("load-server-state-from-file"); from != "" && from != "none" {
		s.note(`saved server states, such as maintenance, do not apply to the new server names: use "registry drain"`)
	}
	switch {
	case !slices.ContainsFunc(servers, func(o oldServer) bool { return slices.Contains(o.options, "check") }):
		s.note(`the servers have no health check, so a failed server still receives requests and is reported as healthy: ` +
			`add "default-server check" to "extra" in lbsync.yaml`)
	case !old.hasOption("redispatch"):
		s.note(`requests to a server that has just failed are not retried: add "option redispatch" to "extra" in lbsync.yaml to retry them on another server`)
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
