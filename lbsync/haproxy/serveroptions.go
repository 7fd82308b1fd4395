package haproxy

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyconf"
)

// A server's line in the file is [Server.line] followed by [serverOptions]. A running worker gets the same options by [addServerCommand].

// line returns Line.
func (s *Server) line() string {
	b := make([]byte, 0, 128)
	b = append(b, s.Name...)
	b = append(b, ' ')
	b = append(b, s.Address...)
	b = appendOption(b, " id ", s.ID)
	b = appendOption(b, " weight ", s.Weight)
	if s.MaxConn > 0 {
		b = appendOption(b, " maxconn ", s.MaxConn)
	}
	if s.Backup {
		b = append(b, " backup"...)
	}
	if s.Down {
		b = append(b, " disabled"...)
	}
	if s.SlowStart > 0 {
		b = append(appendOption(b, " slowstart ", s.SlowStart), 's')
	}
	return string(b)
}

func appendOption(to []byte, name string, value int) []byte {
	return strconv.AppendInt(append(to, name...), int64(value), 10)
}

// checkTimes are the options that say how often a server is checked.
var checkTimes = []string{"inter", "fastinter", "downinter", "fall", "rise"}

// serverOptions returns the options that all servers of a service have. Defaults are the operator's, from default-server lines: what
// they say about the times of checks holds.
func serverOptions(b config.Balancing, defaults []string) string {
	if b.Verbatim {
		return ""
	}
	defaults = withExtra(defaults, b)
	options := "check"
	if !slices.ContainsFunc(checkTimes, func(word string) bool { return slices.Contains(defaults, word) }) {
		options += " inter 2s fastinter 500ms downinter 1s fall 2 rise 2"
	}
	if t := b.TLS; t != nil {
		options += " ssl"
		if t.Name != "" {
			options += " sni str(" + t.Name + ") check-sni " + t.Name
		}
		if t.TakesAnyName() && !slices.Contains(defaults, "sni") {
			options += " sni str()" // Else HAProxy 3.3 wants the request's host in the certificate.
		}
		if t.Verifies() {
			options += " verify required ca-file " + authorities(t)
		} else {
			options += " verify none"
		}
	}
	return options
}

// withExtra adds the options of a service's own default-server lines to the operator's.
func withExtra(defaults []string, b config.Balancing) []string {
	for _, line := range b.ExtraLines(extraKey) {
		if words := haproxyconf.Words(line); len(words) > 0 && words[0] == "default-server" {
			defaults = slices.Concat(defaults, words)
		}
	}
	return defaults
}

// authorities returns the path of those that may have signed the servers' certificates.
func authorities(t *config.ServerTLS) string { return cmp.Or(t.CA, systemCA) }

// lostDefaults are defaults of HAProxy that version 2.6 does not give to servers that are added by command. Without them, it opens a
// connection for each request, and one error is enough for "observe". It deletes a server only when all idle connections are closed: the
// delay is shorter than usual, and still long enough to use most of them again.
const lostDefaults = "pool-purge-delay 1s pool-max-conn -1 error-limit 10"

// addServerCommand returns the command that adds the server of a line.
func addServerCommand(at ref, id int, want *serverLine) string {
	text := fmt.Sprintf("add server %s %s id %d weight %d %s", at, want.addr, id, want.weight, lostDefaults)
	if want.maxConn > 0 {
		text += fmt.Sprintf(" maxconn %d", want.maxConn)
	}
	if want.options != "" {
		text += " " + want.options + want.implied
	}
	return text
}
