package setup

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/model/route/haproxyrules"
	"rollcall/lbsync/config"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/haproxyroutes"
)

// routeLookup matches the first of [haproxy.RouteRules] that names the map.
var routeLookup = regexp.MustCompile(`(?m)^[^#\n]*var\(txn\.rc_key\),map_beg\(([^)]+)\)`)

// routesMapOf returns the map that the files use for routes, or "".
func routesMapOf(files ...*ownFile) string {
	for _, f := range files {
		if found := routeLookup.FindStringSubmatch(f.text); found != nil {
			return found[1]
		}
	}
	return ""
}

var errOldHAProxy = errors.New("routes need HAProxy 2.6 or later: upgrade it, or omit --routes")

// proposeRoutes adds routes to a proposal. New backends inherit the same defaults as the first one that is migrated.
func (s *haproxySite) proposeRoutes(ctx context.Context, p *proposal, all []*section) error {
	p.addRouting(p.Files[0])
	if i := slices.IndexFunc(p.Services, (*service).isHTTP); i >= 0 {
		p.Routing.From = p.Services[i].From
	}
	p.Routing.Map = cmp.Or(routesMapOf(s.files...), routesMapPath(p.Source))
	notes, err := s.addRoutes(ctx, all, p.Routing)
	p.notes = append(p.notes, notes...)
	return err
}

// addRoutes adds the rules and their backend to the operator's files, and returns notes.
func (s *haproxySite) addRoutes(ctx context.Context, all []*section, r *routing) (notes []string, err error) {
	if !haproxy.SupportsRoutes(ctx, "haproxy") {
		return nil, errOldHAProxy
	}
	var entrances []entrance
	for _, one := range all {
		if one.IsProxy() && one.listens() {
			entrances = append(entrances, entrance{one.Kind() + " " + one.Name(), one.reach(), one.checkRoutes(), func() { one.addRules(r.Map) }})
		}
	}
	if notes, err = addToEntrances(entrances); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(all, func(one *section) bool { return one.Name() == haproxy.Unavailable }) {
		head := "backend " + haproxy.Unavailable
		if r.From != "" {
			head += " from " + r.From
		}
		s.files[len(s.files)-1].appendText("\n# Answers 503 for a route without hosts. After a reload, an old worker sends the client to the new one.\n" +
			head + "\n    mode http\n    " + haproxyrules.Retry + "\n")
	}
	notes = append(notes, "your use_backend rules win over routes, and routes win over default_backend. "+
		"A routed request passes the frontend's rules, but not those of the default backend, such as its access rules",
		"routes ignore the port and a final dot in the Host header. In an access rule below the lookups, test the name with { "+
			haproxyrules.HostName+" -m str NAME }: hdr(host) can be bypassed there")
	if !slices.ContainsFunc(all, func(one *section) bool { return one.value("timeout http-keep-alive") != "" }) {
		notes = append(notes, `after a reload, "registry route set --wait" can last until idle connections of old workers close: `+
			`add "timeout http-keep-alive 10s" to your defaults`)
	}
	return notes, nil
}

func (s *section) reach() reach {
	var addresses []string
	for _, line := range s.Lines {
		if line.Words[0] == "bind" && len(line.Words) > 1 {
			addresses = append(addresses, strings.Split(line.Words[1], ",")...)
		}
	}
	return reachOf(addresses)
}

// finalActions answer a request, so that it reaches no backend.
var finalActions = []string{"redirect", "return", "deny", "reject", "tarpit", "silent-drop", "use-service"}

// actionOf returns the action of an http-request rule, or "".
func actionOf(line haproxyconf.Line) string {
	if line.Words[0] != "http-request" {
		return ""
	}
	return line.Argument()
}

// isAllow reports whether a line can end the evaluation of the http-request rules, and let the request pass.
func isAllow(line haproxyconf.Line) bool { return actionOf(line) == "allow" }

// checkRoutes returns why a frontend or listen section cannot have routes, or "".
func (s *section) checkRoutes() (why string) {
	switch {
	case s.value("mode") != config.ModeHTTP:
		return "its mode is not http"
	case s.conditional:
		return `a part of it or of its defaults depends on ".if"`
	case slices.ContainsFunc(s.Inherited(), isAllow):
		return `"http-request allow" in its defaults would skip the rules`
	case !s.hasServers() && !slices.ContainsFunc(s.Effective(), func(l haproxyconf.Line) bool { return targetOf(l) != "" }):
		return "it sends no requests to a backend"
	}
	mayPass := false
	for _, line := range s.Effective() {
		mayPass = mayPass || isAllow(line)
		isFinal := line.Words[0] == "redirect" || line.Words[0] == "use_backend" || !mayPass && slices.Contains(finalActions, actionOf(line))
		if isFinal && !slices.ContainsFunc(line.Words, isCondition) {
			return quote(line) + " takes all its requests"
		}
	}
	return ""
}

// addRules adds those of the rules for routes that the section lacks.
func (s *section) addRules(routesMap string) {
	if first := slices.IndexFunc(s.Lines, func(l haproxyconf.Line) bool { return routeLookup.MatchString(l.Text) }); first >= 0 {
		s.addPlainName(routesMap, first)
		return
	}
	lookups, choices := haproxy.RouteRules(routesMap)
	end := len(s.Lines)
	if s.Lines[end-1].Words[0] == "default_backend" {
		end--
	}
	place := s.lookupsPlace(end)
	s.insert(s.plainNamePlace(place), plainNameComment, haproxyrules.Open(routesMap))
	s.insert(place, "# Rollcall: restore the Host header, and look up the request's route.", append([]string{haproxyrules.Close}, lookups...))
	s.insert(end, "# Rollcall: follow the route. Rules above win.", choices)
}

const plainNameComment = "# Rollcall: show your rules the plain name of a routed request."

// addPlainName completes a section that has the lookups, if rules of the operator's precede them. The line at lookup names the map.
func (s *section) addPlainName(routesMap string, lookup int) {
	end := slices.IndexFunc(s.Lines[:lookup+1], func(l haproxyconf.Line) bool { return strings.Contains(l.Text, "txn.rc_") })
	place := s.plainNamePlace(end)
	isComplete := slices.ContainsFunc(s.Lines, func(l haproxyconf.Line) bool { return strings.Contains(l.Text, "txn.rc_host") })
	if place < end && !isComplete && !slices.ContainsFunc(s.Lines[:end], isAllow) {
		s.insert(place, plainNameComment, haproxyrules.Open(routesMap))
		s.insert(end, "# Rollcall: restore the Host header.", []string{haproxyrules.Close})
	}
}

// hostCount matches a test of the number of Host headers.
var hostCount = regexp.MustCompile(`(?i)hdr_cnt\(host\)`)

// countsHosts reports whether a rule tests the number of Host headers, itself or by a named ACL.
func (s *section) countsHosts(rule haproxyconf.Line) bool {
	return hostCount.MatchString(rule.Text) || slices.ContainsFunc(s.Lines, func(l haproxyconf.Line) bool {
		return l.Words[0] == "acl" && hostCount.MatchString(l.Text) && (slices.Contains(rule.Words, l.Words[1]) || slices.Contains(rule.Words, "!"+l.Words[1]))
	})
}

// plainNamePlace returns how many lines come before [haproxyrules.Open], at most end. It precedes the operator's http-request rules, except
// those that count Host headers, and those that rewrite the name or path before the first access rule.
func (s *section) plainNamePlace(end int) int {
	place, decides := end, false
	for i, line := range s.Lines[:end] {
		switch action := actionOf(line); {
		case action == "":
		case s.countsHosts(line), !decides && haproxyroutes.Rewrites(line.Words):
			place, decides = end, false
		default:
			place, decides = min(place, i), decides || haproxyroutes.Denies(line.Words)
		}
	}
	return place
}

// lookupsPlace returns how many lines come before the lookups, at most end. They follow the operator's http-request rules, which may
// change the host name or the path. They precede an allow rule, which would skip them, and the lines after which HAProxy warns of them.
func (s *section) lookupsPlace(end int) int {
	if i := slices.IndexFunc(s.Lines, isAllow); i >= 0 {
		return i
	}
	for i, line := range slices.Backward(s.Lines[:end]) {
		switch line.Words[0] {
		case "http-request":
			return end
		case "use_backend", "use-server", "redirect":
			end = i
		}
	}
	return end
}

// insert adds lines after the first n of the section, and after those that it has added there before.
func (s *section) insert(n int, comment string, lines []string) {
	previous := s.Head
	if n > 0 {
		previous = s.Lines[n-1]
	}
	row := s.row(previous)
	indent := indentOf(strings.SplitAfter(s.file.text, "\n")[s.Lines[0].Number-1])
	if *row != "" && !strings.HasSuffix(*row, "\n") {
		*row += "\n"
	}
	*row += indent + comment + "\n" + indent + strings.Join(lines, "\n"+indent) + "\n"
}

// appendText adds lines to the end of the changed file.
func (f *ownFile) appendText(text string) {
	if now := f.changed(); now != "" && !strings.HasSuffix(now, "\n") {
		text = "\n" + text
	}
	f.rows = append(f.rows, text)
}

// withEmptyMap returns a text whose rules use a map that it creates in dir, for a check before the real map exists.
func withEmptyMap(text, routesMap, dir string) (string, error) {
	lookup, empty := "map_beg("+routesMap+")", filepath.Join(dir, "routes.map")
	if !strings.Contains(text, lookup) {
		return text, nil
	}
	return strings.ReplaceAll(text, lookup, "map_beg("+empty+")"), os.WriteFile(empty, nil, 0o600)
}

// firstMap returns the map without routes, unless there is a map or no need for one.
func firstMap(path string) []File {
	if _, err := os.Stat(path); path == "" || err == nil {
		return nil
	}
	return []File{{path, []byte(haproxy.MapHeader), 0o644}}
}
