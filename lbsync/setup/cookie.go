package setup

import (
	"fmt"
	"slices"
)

// An entry has no cookie value. HAProxy makes one of each address, so a backend can move only if nothing but HAProxy knows the values.

// cookieValues returns the values that servers have, without those of servers that have none.
func cookieValues(servers []oldServer) (values []string) {
	for _, o := range servers {
		if value := o.value("cookie"); value != "" {
			values = append(values, value)
		}
	}
	return values
}

// checkCookie returns why the servers of a backend cannot get new cookie values, or "".
func (m *mover) checkCookie(old *section, servers []oldServer) (why string) {
	cookie, values := about(old.Effective(), "cookie"), cookieValues(servers)
	if cookie == nil || len(values) == 0 {
		return ""
	}
	has := func(word string) bool { return slices.Contains(cookie.Words[2:], word) }
	switch {
	case has("preserve") || !has("insert") && !has("prefix") && !has("rewrite"):
		return "with " + quote(*cookie) + ", its servers may set the cookie's values, which would change"
	case len(values) < len(servers) && !has("dynamic"):
		return "only some of its servers have a cookie value, and all hosts of a service get one"
	case len(slices.Compact(slices.Sorted(slices.Values(values)))) < len(values):
		return "some of its servers share a cookie value, and each host of a service gets its own"
	}
	if line := m.dependents.readerOf(cookie.Words[1], values); line != nil {
		return quote(*line) + " may depend on the values of its cookie, which would change"
	}
	if s := m.ties.other(old, cookieTies(old, servers)...); s != nil {
		return fmt.Sprintf("%s %s has the same values for the cookie %s, which would change", s.Kind(), s.Name(), cookie.Words[1])
	}
	return ""
}

// readCookie keeps the cookie line of a backend. If its servers have values, HAProxy is to make them.
func (s *service) readCookie(old *section, servers []oldServer) {
	cookie := about(old.Effective(), "cookie")
	if cookie == nil || len(cookieValues(servers)) == 0 {
		if own := about(old.Lines, "cookie"); own != nil {
			s.keep(own.Text)
		}
		return
	}
	s.note("the cookie values change: sticky sessions may move to another server once")
	if slices.Contains(cookie.Words[2:], "dynamic") {
		s.keep(cookie.Text)
	} else {
		s.keep(appendWords(cookie.Text, "dynamic"))
	}
	if about(old.Effective(), "dynamic-cookie-key") == nil {
		s.keep("dynamic-cookie-key " + s.Name)
	}
}
