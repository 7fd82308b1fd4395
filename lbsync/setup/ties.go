package setup

import (
	"slices"
	"strings"
)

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
