package nginxroutes

import (
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/internal/nginxconf"
)

// A server is a server block. It selects locations as nginx does.
type server struct {
	block      *nginxconf.Directive
	names      []string
	usesRoutes bool

	// The rest is for one that uses routes.
	locations []location
	// isOpaque is true if a request may get to the rules by another location than its own.
	isOpaque bool
	// returns are the directives that answer before any location, by the host name that they test; "" is for all.
	returns          map[string]*nginxconf.Directive
	knowsUnixClients bool
	hostRules        []hostRule
	leak             *leak
}

// A location is one that a server block has directly.
type location struct {
	block *nginxconf.Directive
	// modifier is "=", "^~", "~" for any regular expression, "@" or "".
	modifier, path string
	// mayFollow is true if it has the route rules, or may pass a request to another location.
	mayFollow bool
}

func newServer(block, http *nginxconf.Directive, maps map[string]headerMap, upstreams map[string]string) *server {
	s := &server{block: block, usesRoutes: UsesRoutes(block), returns: map[string]*nginxconf.Directive{}}
	for _, d := range block.Find("server_name") {
		for _, name := range d.Words[1:] {
			if !strings.HasPrefix(name, "~") {
				name = strings.ToLower(name)
			}
			s.names = append(s.names, name)
		}
	}
	if !s.usesRoutes {
		return s
	}
	for _, d := range block.Inside() {
		s.add(d)
	}
	s.isOpaque = s.isOpaque || slices.ContainsFunc(http.Find("error_page"), jumps)
	s.knowsUnixClients = slices.ContainsFunc(append(block.All(), http.Find("set_real_ip_from")...), func(d *nginxconf.Directive) bool {
		return d.Name() == "set_real_ip_from" && arg(d, 1) == "unix:"
	})
	s.hostRules, s.leak = hostRulesOf(block, maps), leakOf(block, http, upstreams)
	return s
}

func (s *server) add(d *nginxconf.Directive) {
	switch d.Name() {
	case "location":
		l := newLocation(d)
		s.locations = append(s.locations, l)
		isLbsyncs := strings.HasPrefix(l.path, "rollcall_") // Only a location that may follow the routes leads there.
		s.isOpaque = s.isOpaque || l.modifier == "@" && l.mayFollow && !isLbsyncs
		return
	case "return":
		s.returns[""] = d
	case "if":
		if setsDefault(d) {
			return
		}
		if c := conditionOf(d); c.variable == "$host" && c.operator == "=" && c.operand != "" && len(d.Find("return")) > 0 {
			s.returns[c.operand] = d
		}
	}
	s.isOpaque = s.isOpaque || UsesRoutes(d) || slices.ContainsFunc(d.All(), jumps)
}

// setsDefault reports whether an "if" only names the upstream for requests without a route.
func setsDefault(d *nginxconf.Directive) bool {
	c := conditionOf(d)
	return c.variable == variable && c.operator == "=" && c.operand == "" && len(d.Block) == 1 && d.Block[0].Name() == "set"
}

var locationForm = regexp.MustCompile(`(?s)^(=|\^~|~|@|)\*?(.*)`)

func newLocation(d *nginxconf.Directive) location {
	found := locationForm.FindStringSubmatch(strings.Join(d.Words[1:], ""))
	return location{d, found[1], found[2], UsesRoutes(d) || slices.ContainsFunc(d.All(), jumps)}
}

// jumps reports whether a directive may have another location serve a request.
func jumps(d *nginxconf.Directive) bool {
	switch last := d.Words[len(d.Words)-1]; d.Name() {
	case "rewrite":
		return last != "permanent" && last != "redirect"
	case "try_files":
		return !strings.HasPrefix(last, "=")
	case "error_page":
		return slices.Contains(d.Words, "=")
	case "index":
		return strings.HasPrefix(last, "/")
	}
	return d.Name() == "break" || d.Name() == "perl" || strings.Contains(d.Name(), "_by_lua") || strings.HasPrefix(d.Name(), "js_")
}

// taker returns the directive that keeps all requests for a host name and path prefix from the route rules, or nil.
func (s *server) taker(host, prefix string) *nginxconf.Directive {
	switch {
	case !s.usesRoutes:
		return s.block
	case s.isOpaque:
		return nil
	case s.returns[""] != nil:
		return s.returns[""]
	case s.returns[host] != nil:
		return s.returns[host]
	case slices.ContainsFunc(s.locations, func(l location) bool { return l.mayFollow && l.isBelow(prefix) }):
		return nil
	}
	longest := s.longest(prefix + "/")
	for _, l := range s.locations {
		switch {
		case l.modifier != "~":
		case l.mayFollow:
			return nil
		case longest.modifier != "^~" && l.covers(prefix):
			return l.block
		}
	}
	if longest.mayFollow || prefix != "" && s.longest(prefix).mayFollow && !s.takesAlone(prefix) {
		return nil
	}
	return longest.block
}

// longest returns the location with the longest prefix of a path; zero if no location matches.
func (s *server) longest(path string) (found location) {
	for _, l := range s.locations {
		if (l.modifier == "" || l.modifier == "^~") && strings.HasPrefix(path, l.path) && len(l.path) > len(found.path) {
			found = l
		}
	}
	return found
}

// takesAlone reports whether a path has a location of its own, or is redirected to one with a final slash.
func (s *server) takesAlone(path string) bool {
	passes := func(d *nginxconf.Directive) bool { return strings.HasSuffix(d.Name(), "_pass") }
	return slices.ContainsFunc(s.locations, func(l location) bool {
		return l.modifier == "=" && l.path == path || l.modifier != "~" && l.path == path+"/" && slices.ContainsFunc(l.block.Inside(), passes)
	})
}

// isBelow reports whether a location without a regular expression is for a part of the paths that a route's prefix matches.
func (l location) isBelow(prefix string) bool {
	return l.modifier != "~" && strings.HasPrefix(l.path+"/", prefix+"/") && (l.modifier == "=" || len(l.path) > len(prefix)+1)
}

// plainPrefix matches a regular expression for a prefix. The second group is there if the prefix has to be whole segments.
var plainPrefix = regexp.MustCompile(`^\^(/(?:[\w/~-]|\\\.)*)(?:(\((?:\?:)?(?:/\|\$|\$\|/)\))|\.\*\$?|\(\.\*\)\$?)?$`)

// covers reports whether a regular expression provably matches all paths that a route's prefix matches.
func (l location) covers(prefix string) bool {
	found := plainPrefix.FindStringSubmatch(l.path)
	if found == nil {
		return false
	}
	literal := strings.ReplaceAll(found[1], `\`, "")
	if found[2] != "" {
		return strings.HasPrefix(prefix+"/", literal+"/")
	}
	return literal == "/" || strings.HasPrefix(prefix, literal)
}
