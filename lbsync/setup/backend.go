package setup

import (
	"slices"
	"strings"

	"rollcall/lbsync/config"
	"rollcall/lbsync/haproxy"
)

// An oldBackend is a backend or listen section of the operator's.
type oldBackend struct {
	haproxy.Section
	// defaults is the defaults section that holds for it, and last is the last one, which holds for the new backend.
	defaults, last *haproxy.Section
}

// given returns all lines that hold for the backend.
func (b oldBackend) given() []haproxy.Line { return slices.Concat(b.defaults.Lines, b.Lines) }

// subjectOf returns what a line is about: its first word, two of them, or "check" if it says how servers are checked.
func subjectOf(line haproxy.Line) string {
	words := line.Words
	if words[0] == "no" && len(words) > 1 {
		words = words[1:]
	}
	subject := words[0]
	if len(words) > 1 && (subject == "option" || subject == "timeout") {
		subject += " " + words[1]
	}
	if strings.HasSuffix(subject, "-check") || strings.HasSuffix(subject, "chk") {
		return "check"
	}
	return subject
}

// ofBackends are the subjects of lines that matter to a backend also if they stand in a defaults or listen section.
var ofBackends = []string{
	"acl", "balance", "check", "cookie", "default-server", "dynamic-cookie-key", "email-alert", "force-persist", "fullconn", "hash-balance-factor",
	"hash-preserve-affinity", "hash-type", "http-reuse", "http-send-name-header", "ignore-persist", "load-server-state-from-file", "log",
	"max-session-srv-conns", "option abortonclose", "option accept-invalid-http-response", "option accept-unsafe-violations-in-http-response",
	"option checkcache", "option forwardfor", "option http-keep-alive", "option http-no-delay", "option http-pretend-keepalive",
	"option http-server-close", "option httpclose", "option log-health-checks", "option nolinger", "option originalto", "option persist",
	"option prefer-last-server", "option redispatch", "option splice-auto", "option splice-request", "option splice-response", "option srvtcpka",
	"option tcp-smart-connect", "option tcpka", "option transparent", "persist", "retries", "retry-on", "server-state-file-name", "source",
	"srvtcpka-cnt", "srvtcpka-idle", "srvtcpka-intvl", "stick", "stick-table", "timeout check", "timeout connect", "timeout queue",
	"timeout server", "timeout server-fin", "timeout tunnel", "use-fcgi-app", "use-server",
}

// overridden are those about which a new backend has lines of its own, so that those of the last defaults section do not hold.
var overridden = []string{"balance", "check", "cookie"}

// about returns the last line about a subject, or nil.
func about(lines []haproxy.Line, subject string) (found *haproxy.Line) {
	for _, line := range lines {
		if subjectOf(line) == subject {
			found = &line
		}
	}
	return found
}

// lines returns those that the new backend needs: the old one's, after those of its defaults section that would be missing.
func (b oldBackend) lines() (lines []haproxy.Line) {
	for _, line := range b.defaults.Lines {
		subject := subjectOf(line)
		if slices.Contains(ofBackends, subject) && (b.defaults != b.last || slices.Contains(overridden, subject)) && about(b.Lines, subject) == nil {
			lines = append(lines, line)
		}
	}
	for _, line := range b.Lines {
		if b.Kind() == "backend" || slices.Contains(ofBackends, subjectOf(line)) {
			lines = append(lines, line)
		}
	}
	return lines
}

// serverOptions returns the options in a line about servers.
func serverOptions(line haproxy.Line) []string {
	before, isOfServers := map[string]int{"default-server": 1, "server": 3, "server-template": 4}[line.Words[0]]
	if !isOfServers || before > len(line.Words) {
		return nil
	}
	return line.Words[before:]
}

func isServer(line haproxy.Line) bool {
	return line.Words[0] == "server" || line.Words[0] == "server-template"
}

// serversWith counts the lines about servers that have an option.
func (b oldBackend) serversWith(option string) (n int) {
	for _, line := range b.given() {
		if slices.Contains(serverOptions(line), option) {
			n++
		}
	}
	return n
}

// flags are the options of servers that have no value, besides those that begin with "no-" or "force-".
var flags = []string{
	"agent-check", "allow-0rtt", "backup", "check", "check-send-proxy", "check-ssl", "check-via-socks4", "disabled", "enabled", "non-stick",
	"send-proxy", "send-proxy-v2", "send-proxy-v2-ssl", "send-proxy-v2-ssl-cn", "ssl", "stick", "tfo", "tls-tickets",
}

func (b oldBackend) servers() (servers []oldServer) {
	inDNS := b.serversWith("resolvers") > 0
	for _, line := range b.Lines {
		if !isServer(line) {
			continue
		}
		words := serverOptions(line)
		one := oldServer{text: line.Text, address: line.Words[len(line.Words)-len(words)-1], inDNS: inDNS || line.Words[0] != "server", oneAddress: true}
		for len(words) > 0 {
			n := min(2, len(words))
			if slices.Contains(flags, words[0]) || strings.HasPrefix(words[0], "no-") || strings.HasPrefix(words[0], "force-") {
				n = 1
			}
			one.options = append(one.options, strings.Join(words[:n], " "))
			words = words[n:]
		}
		servers = append(servers, one)
	}
	return servers
}

// readLines keeps the lines of a backend as they are, but for those that lbsync has to write in another way.
func (s *service) readLines(b oldBackend) {
	s.Mode = config.ModeTCP // Without a mode, HAProxy takes tcp.
	if mode := about(b.given(), "mode"); mode != nil {
		s.Mode = strings.TrimSuffix(mode.Words[1], config.ModeHTTP)
	}
	hasCheck := false
	for _, line := range b.lines() {
		switch subjectOf(line) {
		case "mode", "server", "server-template", "id", "guid":
		case "balance":
			s.readBalance(line, b)
		case "cookie":
			s.readCookie(line, b)
		case "check":
			if b.serversWith("check") > 0 {
				s.keep(line.Text)
				hasCheck = true
			}
		default:
			s.keep(line.Text)
		}
	}
	if !hasCheck && about(b.last.Lines, "check") != nil {
		s.keep("option tcp-check") // The least one: servers must accept connections.
	}
	if backups := b.serversWith("backup"); backups > 0 && about(b.given(), "option allbackups") == nil {
		s.keep("no option allbackups")
		if backups > 1 {
			s.note("the backup with the lowest address is used first")
		}
	}
	for _, line := range b.last.Lines {
		subject := subjectOf(line)
		if slices.Contains(ofBackends, subject) && !slices.Contains(overridden, subject) && about(b.given(), subject) == nil {
			s.note("it has %q now, from the last defaults section", line.Text)
		}
	}
}

// even are the algorithms that share out requests evenly. The others choose a server for each client or request.
var even = []string{config.RoundRobin, "static-rr", config.LeastConn, "random"}

func (s *service) readBalance(line haproxy.Line, b oldBackend) {
	s.keep(line.Text)
	if algorithm, _, _ := strings.Cut(line.Words[1], "("); slices.Contains(even, algorithm) {
		return
	}
	s.note(otherServers, line.Text)
	if hashType := about(b.given(), "hash-type"); hashType == nil || hashType.Words[1] != "consistent" {
		s.note("each change of a server is a reload, and most clients change servers: add \"hash-type consistent\" below %q in lbsync.yaml to do without",
			line.Text)
	}
}

// readCookie has HAProxy make the cookies of the servers' addresses, because each server needs one of its own.
func (s *service) readCookie(line haproxy.Line, b oldBackend) {
	if slices.Contains(line.Words, "dynamic") || b.serversWith("cookie") == 0 {
		s.keep(line.Text)
		return
	}
	s.note("the cookies have new values: each client may get another server once")
	s.keep(strings.Join(line.Words, " ") + " dynamic")
	if about(b.given(), "dynamic-cookie-key") == nil {
		s.keep("dynamic-cookie-key " + s.Name)
	}
}

// ofEntries are the options of servers that entries of the registry have instead, or that lbsync does not need.
var ofEntries = []string{
	"backup", "check", "cookie", "disabled", "enabled", "id", "init-addr", "resolve-net", "resolve-opts", "resolve-prefer", "resolvers",
	"track", "weight",
}

// readOptions gives all servers of the service what all of the old ones have, and notes the rest. What it gives, it takes from the old ones.
func (s *service) readOptions(servers []oldServer) {
	isShared := func(option string) bool {
		return !slices.ContainsFunc(servers, func(o oldServer) bool { return !slices.Contains(o.options, option) })
	}
	var shared, lost []string
	for _, server := range servers {
		for _, option := range server.options {
			switch name, _, _ := strings.Cut(option, " "); {
			case slices.Contains(ofEntries, name), slices.Contains(shared, option), slices.Contains(lost, option):
			case isShared(option):
				shared = append(shared, option)
			case name != "maxconn":
				lost = append(lost, option)
			}
		}
	}
	if len(shared) > 0 {
		s.keep("default-server " + strings.Join(shared, " "))
	}
	if len(lost) > 0 {
		s.note("%q is not kept: not all of the servers have it", strings.Join(lost, " "))
	}
	for i := range servers {
		servers[i].options = slices.DeleteFunc(servers[i].options, func(option string) bool { return slices.Contains(shared, option) })
	}
}
