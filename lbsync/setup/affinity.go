package setup

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyconf"
)

// Hashes and stick tables choose a server by its place, id or name. These come from the address afterwards, which includes the port.

// even are the algorithms that share out requests evenly. The others choose a server for each client or request.
var even = []string{"", config.RoundRobin, "static-rr", config.LeastConn, "random"}

// hashLine returns the balance line of a section that chooses servers by a hash, or "".
func hashLine(s *section) string {
	if algorithm, _, _ := strings.Cut(s.value("balance"), "("); slices.Contains(even, algorithm) {
		return ""
	}
	return about(s.Effective(), "balance").Joined()
}

// twinOf returns another backend that has the same hash and one of the same machines, or nil. Clients may rely on getting the same machine from both.
func (m *mover) twinOf(old *section, servers []oldServer) *section {
	if len(servers) < 2 {
		return nil
	}
	return m.ties.other(old, hashTies(old, servers)...)
}

// tableOf returns the name of the table that a stick rule of a section uses, or "" for another line.
func tableOf(s *section, line haproxyconf.Line) string {
	switch {
	case line.Words[0] != "stick":
		return ""
	case len(line.Words) > 4 && line.Words[3] == "table":
		return line.Words[4]
	}
	return s.Name()
}

// constantKey matches a sample that is the same for all clients.
var constantKey = regexp.MustCompile(`^(?:dst|dst_port|always_\w+|[fb]e_(?:id|name)|so_\w+|(?:int|str|bool)\(.*)$`)

// checkAffinity returns why clients would not keep their servers as before, or "".
func (m *mover) checkAffinity(old *section, servers []oldServer) (why string) {
	if twin := m.twinOf(old, servers); twin != nil && old.value("hash-type") == "consistent" {
		return fmt.Sprintf("its consistent hash would no longer agree with that of %s %s", twin.Kind(), twin.Name())
	}
	for _, line := range old.Lines {
		table := tableOf(old, line)
		if table == "" {
			continue
		}
		if len(line.Words) > 2 && constantKey.MatchString(line.Words[2]) {
			return quote(line) + " sends all clients to the first server, and the order of its servers would change"
		}
		if s := m.ties.other(old, tie{table: table}); s != nil {
			return fmt.Sprintf("it shares a stick table with %s %s, and their servers would get different names", s.Kind(), s.Name())
		}
	}
	return ""
}

// noteAffinity notes which clients get other servers.
func (m *mover) noteAffinity(old *section, servers []oldServer, s *service) {
	if hash := hashLine(old); hash != "" {
		s.note(otherServers, hash)
		if twin := m.twinOf(old, servers); twin != nil {
			s.note("clients reach the same machine as through %s %s only if both are migrated and keep the same machines. "+
				"Every server change needs a reload", twin.Kind(), twin.Name())
		} else if old.value("hash-type") != "consistent" {
			s.note(`every server change needs a reload and moves most clients to another server: add "hash-type consistent" to "extra" in lbsync.yaml to avoid that`)
		}
	}
	if stick := about(old.Lines, "stick"); stick != nil {
		s.note(otherServers, withoutComment(stick.Text))
	}
	if table := about(old.Lines, "stick-table"); table != nil && slices.Contains(table.Words, "peers") {
		s.note("peers share its stick table again once they have the same change")
	}
}

// A tie is something by which several backends can choose the same server for a client. Only the fields of one line are set.
type tie struct {
	cookie, value string
	hash, machine string
	table         string
}

// ties has the sections with each tie, so that no backend has to be compared with all others.
type ties map[tie][]*section

func tiesOf(all []*section) ties {
	t := ties{}
	for _, s := range all {
		servers := serversOf(s)
		for _, one := range slices.Concat(cookieTies(s, servers), hashTies(s, servers)) {
			t[one] = append(t[one], s)
		}
		for _, line := range s.Lines {
			if one := (tie{table: tableOf(s, line)}); one.table != "" {
				t[one] = append(t[one], s)
			}
		}
	}
	return t
}

// other returns a section besides old that has one of some ties, or nil.
func (t ties) other(old *section, some ...tie) *section {
	for _, one := range some {
		for _, s := range t[one] {
			if s != old {
				return s
			}
		}
	}
	return nil
}

func cookieTies(s *section, servers []oldServer) (found []tie) {
	cookie := s.value("cookie")
	for _, value := range cookieValues(servers) {
		found = append(found, tie{cookie: cookie, value: value})
	}
	return found
}

func hashTies(s *section, servers []oldServer) (found []tie) {
	if hash := hashLine(s); hash != "" {
		for _, o := range servers {
			found = append(found, tie{hash: hash, machine: strings.TrimRight(o.address, "0123456789")})
		}
	}
	return found
}
