package nginxroutes

import (
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/nginxconf"
)

// answerOf returns a directive that is meant for a route, if such directives respond to all its requests. Otherwise it returns nil.
func (s *site) answerOf(name route.Name) (answer *nginxconf.Directive) {
	if name.IsChallenge() {
		return nil
	}
	for _, l := range s.listeners {
		for _, host := range s.hostsOf(name) {
			one, isNamed := l.serverFor(host)
			if one == nil {
				return nil
			}
			if !isNamed && !one.usesRoutes { // The listener is for other sites.
				continue
			}
			found := one.answer(host, name.Path())
			if found == nil {
				return nil
			}
			if !leadsToHTTPS(found, host) {
				answer = found
			}
		}
	}
	return answer
}

// answer returns the directive with which a server block responds to all requests for a host name and path prefix. It is nil if there is
// none, or if it takes the requests of all routes.
func (s *server) answer(host, prefix string) *nginxconf.Directive {
	if slices.ContainsFunc(s.block.Find("error_page"), jumps) {
		return nil
	}
	for _, d := range s.block.Inside() {
		switch {
		case responds(d) && !s.usesRoutes:
			return d
		case responds(d):
			return nil
		case d.Name() == "if" && responseIn(d) != nil:
			c := conditionOf(d)
			isRedirect := !denies(d) && !strings.HasPrefix(arg(responseIn(d), 1), "5")
			if c.variable == "$host" && c.holds(host) && (isRedirect || !c.holds("unrelated.invalid")) {
				return responseIn(d)
			}
		case d.Name() != "location" && d.Name() != "try_files" && slices.ContainsFunc(d.All(), jumps):
			return nil // It may skip the directives that follow.
		}
	}
	return s.answerOfLocation(host, prefix)
}

func (s *server) answerOfLocation(host, prefix string) *nginxconf.Directive {
	if s.usesRoutes {
		taker := s.taker(host, prefix)
		if taker == nil || taker.Name() != "location" || taker == s.taker(host, "/unrelated") {
			return nil
		}
		return responseIn(taker)
	}
	locations := s.block.Find("location")
	i := slices.IndexFunc(locations, func(d *nginxconf.Directive) bool { return arg(d, 1) == "/" })
	passes := func(d *nginxconf.Directive) bool { return strings.HasSuffix(d.Name(), "_pass") }
	if i < 0 || slices.ContainsFunc(s.block.All(), passes) {
		return nil
	}
	return responseIn(locations[i])
}

// everyPath matches the usual expressions of a rewrite for all requests.
var everyPath = regexp.MustCompile(`^\^?/?(?:\.\*|\(/?\.\*\))?\$?$`)

// responds reports whether a directive ends each request that reaches it.
func responds(d *nginxconf.Directive) bool {
	matchesAll := everyPath.MatchString(arg(d, 1)) && (strings.Contains(arg(d, 1), "*") || !strings.HasSuffix(arg(d, 1), "$"))
	return d.Name() == "return" || d.Name() == "rewrite" && !jumps(d) && matchesAll
}

func responseIn(block *nginxconf.Directive) *nginxconf.Directive {
	inside := block.Inside()
	if i := slices.IndexFunc(inside, responds); i >= 0 {
		return inside[i]
	}
	return nil
}

// leadsToHTTPS reports whether a directive only sends the client to the same host name with TLS.
func leadsToHTTPS(d *nginxconf.Directive, host string) bool {
	return slices.ContainsFunc([]string{"$host", "$http_host", "$server_name", host}, func(name string) bool {
		return slices.ContainsFunc(d.Words, func(word string) bool { return strings.HasPrefix(word, "https://"+name+"$") })
	})
}
