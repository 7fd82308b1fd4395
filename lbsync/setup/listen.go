package setup

import (
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/internal/haproxyconf"
)

// A listen section is a frontend and a backend in one. It becomes a frontend, and its backend's lines move to lbsync.yaml.

// A side is where a line of a listen section has to stand afterwards.
type side int

const (
	unknownSide side = iota
	frontSide
	// ruleSide is a rule that frontends and backends have. It stays in the frontend, because it must run only once.
	ruleSide
	backSide
	// bothSides is a setting that frontends and backends have, and of which the backend's may win.
	bothSides
	// bothIfInherited is for the backend only to override its defaults section.
	bothIfInherited
)

// sides has the subjects of HAProxy's lines, up to version 3.4.
var sides = bySubject(map[side]string{
	frontSide: `acl, backlog, bind, capture, clitcpka-cnt, clitcpka-idle, clitcpka-intvl, declare, description, enabled, error-log-format, guid, id,
		log-format, log-format-sd, log-steps, maxconn, monitor, monitor-uri, quic-initial, rate-limit, stick-table, timeout client,
		timeout client-fin, timeout client-hs, unique-id-format, unique-id-header, use_backend, option accept-invalid-http-request,
		option accept-unsafe-violations-in-http-request, option clitcpka, option contstats, option disable-h2-upgrade, option dontlog-normal,
		option dontlognull, option h1-case-adjust-bogus-client, option http-drop-response-trailers, option http-ignore-probes,
		option http-use-proxy-header, option httplog, option httpslog, option idle-close-on-response, option log-separate-errors,
		option logasap, option socket-stats, option tcp-smart-accept, option tcplog`,
	ruleSide: `filter, http-after-response, http-request, http-response, redirect, tcp-request`,
	backSide: `balance, cookie, default-server, dynamic-cookie-key, external-check, force-persist, fullconn, hash-balance-factor,
		hash-preserve-affinity, hash-type, http-check, http-reuse, ignore-persist, load-server-state-from-file, max-keep-alive-queue,
		max-session-srv-conns, persist, retries, retry-on, server, server-state-file-name, server-template, source, srvtcpka-cnt,
		srvtcpka-idle, srvtcpka-intvl, stick, tcp-check, tcp-response, timeout check, timeout connect, timeout queue, timeout server,
		timeout server-fin, timeout tunnel, use-fcgi-app, option abortonclose, option accept-invalid-http-response,
		option accept-unsafe-violations-in-http-response, option allbackups, option checkcache, option external-check, option forwarded,
		option h1-case-adjust-bogus-server, option http-drop-request-trailers, option http-pretend-keepalive, option httpchk,
		option ldap-check, option log-health-checks, option mysql-check, option persist, option pgsql-check, option prefer-last-server,
		option redis-check, option redispatch, option smtpchk, option srvtcpka, option ssl-hello-chk, option tcp-check,
		option tcp-smart-connect`,
	bothSides: `bind-process, email-alert, errorfile, errorfiles, errorloc, errorloc302, errorloc303, http-error, log, log-tag, mode,
		timeout http-keep-alive, timeout http-request, timeout tarpit, option forwardfor, option http-buffer-request, option http-keep-alive,
		option http-no-delay, option http-restrict-req-hdr-names, option http-server-close, option httpclose, option independent-streams,
		option nolinger, option originalto, option splice-auto, option splice-request, option splice-response, option tcpka`,
	bothIfInherited: `compression, stats`,
})

func bySubject(lists map[side]string) map[string]side {
	found := map[string]side{}
	for side, list := range lists {
		for subject := range strings.SplitSeq(list, ",") {
			found[strings.TrimSpace(subject)] = side
		}
	}
	return found
}

func sideOf(line haproxyconf.Line) side { return sides[subjectOf(line)] }

// checkListen returns why a listen section cannot be split, or "". isTarget is true if other sections may send requests to it.
func checkListen(s *section, isTarget bool) (why string) {
	if line := about(s.Effective(), "default_backend"); line != nil {
		return quote(*line) + " sends its requests to another backend"
	}
	for _, line := range s.Lines {
		switch side := sideOf(line); {
		case side == unknownSide:
			return quote(line) + " may belong to its frontend or to its backend"
		case isTarget && (side == ruleSide || side == bothIfInherited):
			return "other sections may use it as a backend, and their requests would skip " + quote(line)
		}
	}
	return ""
}

// stickRule matches a rule up to the place for its table.
var stickRule = regexp.MustCompile(`^stick\s+\S+\s+\S+`)

// backendLines returns the lines of a listen section that its new backend needs, with the ACLs that these use.
func backendLines(s *section) (lines []haproxyconf.Line) {
	moves := func(line haproxyconf.Line) bool {
		side := sideOf(line)
		return side == backSide || side == bothSides || side == bothIfInherited && about(s.Inherited(), subjectOf(line)) != nil
	}
	used := map[string]bool{}
	for _, line := range s.Lines {
		if at := slices.IndexFunc(line.Words, isCondition); at > 0 && moves(line) {
			for _, word := range line.Words[at:] {
				used[strings.TrimLeft(word, "!")] = true
			}
		}
	}
	for _, line := range s.Lines {
		if line.Words[0] == "stick" && !slices.Contains(line.Words, "table") { // The table stays in the frontend, under its name.
			line.Text = stickRule.ReplaceAllString(line.Text, "$0 table "+s.Name())
		}
		if moves(line) || line.Words[0] == "acl" && used[line.Words[1]] {
			lines = append(lines, line)
		}
	}
	return lines
}

func isCondition(word string) bool { return word == "if" || word == "unless" }

// ownBackend matches a sample that is about the section's own backend, because it names none.
var ownBackend = regexp.MustCompile(`(^\s*acl\s+\S+\s+|\{\s+|%(?:\{[^}]*\})?\[|set-var\(\S+\s+)(` + backendSamples + `)(?:\(\))?([\s,\]]|$)`)

// tarpitLine returns the row that keeps the delay of tarpit rules, or "". Its default is "timeout connect", which no frontend has.
func (s *section) tarpitLine(indent string) string {
	connect := about(s.Effective(), "timeout connect")
	hasRule := slices.ContainsFunc(s.Lines, func(l haproxyconf.Line) bool { return l.Argument() == "tarpit" })
	if !hasRule || connect == nil || about(s.Effective(), "timeout tarpit") != nil {
		return ""
	}
	return indent + "timeout tarpit " + connect.Words[len(connect.Words)-1] + "\n"
}

// makeFrontend turns a listen section into the frontend of a new backend. HAProxy refuses any rule there that still needs a backend.
func (s *section) makeFrontend(backend string) {
	*s.row(s.Head) = strings.Replace(*s.row(s.Head), "listen", "frontend", 1)
	first := slices.IndexFunc(s.Lines, isServer)
	for i, line := range s.Lines {
		switch row := s.row(line); {
		case i == first:
			*row = s.tarpitLine(indentOf(*row)) + indentOf(*row) + "default_backend " + backend + "\n"
		case sideOf(line) == backSide:
			*row = ""
		default:
			*row = ownBackend.ReplaceAllString(*row, "${1}${2}("+backend+")${3}")
		}
	}
}
