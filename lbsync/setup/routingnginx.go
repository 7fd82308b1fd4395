package setup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxroutes"
	"rollcall/lbsync/nginx"
)

// proposeRoutes adds routes to a proposal.
func (n *nginxSite) proposeRoutes(p *proposal) error {
	var upstreams []string
	for _, file := range p.Files {
		if !file.Services[0].isHTTP() {
			continue
		}
		for _, s := range file.Services {
			upstreams = append(upstreams, s.Old)
		}
		p.addRouting(file)
	}
	notes, err := n.addRoutes(upstreams)
	p.notes = append(p.notes, notes...)
	return err
}

// upstreamNames returns those of the HTTP upstreams in some files, in lower case: nginx ignores it.
func (n *nginxSite) upstreamNames(isIn func(path string) bool) (names []string) {
	for _, upstream := range n.upstreams("http") {
		if isIn(upstream.File.Path) {
			names = append(names, strings.ToLower(upstream.Words[1]))
		}
	}
	return names
}

// addRoutes adds the rules to each "location /" that passes requests to one of lbsync's upstreams, and returns notes.
func (n *nginxSite) addRoutes(upstreams []string) (notes []string, err error) {
	var entrances []entrance
	var advice []string
	for _, http := range n.Main.Find("http") {
		for _, server := range http.Find("server") {
			root := rootLocation(server)
			e := entrance{title: serverTitle(server), reach: serverReach(server), obstacle: `it has no "location /"`}
			e.add = func() {
				n.addRules(root, rewritesFor(root, server, http))
				advice = append(advice, adviceFor(root, server, http)...)
			}
			if root != nil {
				e.obstacle = cmp.Or(checkPass(root, upstreams), checkBranches(root), checkCache(root, server, http))
			}
			entrances = append(entrances, e)
		}
	}
	if notes, err = addToEntrances(entrances); err != nil {
		return nil, err
	}
	slices.Sort(advice)
	return append(slices.Concat(notes, slices.Compact(advice)), "a server block gets only the routes for the names in its server_name, or for all other names if it is the default "+
		"server of its port. Its other locations win over routes. The settings and access rules of \"location /\" apply to routed requests, too"), nil
}

// adviceFor returns notes for a location that gets the rules.
func adviceFor(location, server, http *nginxconf.Directive) (notes []string) {
	for _, advice := range nginxroutes.UnsafeRules(location, server, http) {
		notes = append(notes, "a request can bypass an access rule and match a route: "+advice)
	}
	return notes
}

func serverTitle(server *nginxconf.Directive) string {
	return fmt.Sprintf("the server block in %s, line %d,", server.File.Path, 1+strings.Count(server.File.Text[:server.Start], "\n"))
}

func serverReach(server *nginxconf.Directive) reach {
	var addresses []string
	for _, listen := range server.Find("listen") {
		addresses = append(addresses, listen.Words[1])
	}
	if addresses == nil {
		return visitors // It listens on port 80.
	}
	return reachOf(addresses)
}

// rootLocation returns the location for all paths, or nil.
func rootLocation(server *nginxconf.Directive) *nginxconf.Directive {
	for _, location := range server.Find("location") {
		if path := strings.Join(location.Words[1:], ""); path == "/" || path == "^~/" {
			return location
		}
	}
	return nil
}

// checkPass returns why the proxy settings of a location may not suit the services of routes, or "".
func checkPass(location *nginxconf.Directive, upstreams []string) (why string) {
	for _, pass := range location.Find("proxy_pass") {
		target := strings.TrimSuffix(pass.Words[1], "/")
		if slices.ContainsFunc(upstreams, func(name string) bool { return strings.EqualFold(target, "http://"+name) }) {
			return ""
		}
	}
	return `its "location /" has no proxy_pass to http:// and one of lbsync's upstreams`
}

// checkBranches returns why the rules would not work together with those of a location, or "". nginx uses the settings of only the last "if"
// that matches, and runs none after "break" or in limit_except.
func checkBranches(location *nginxconf.Directive) (why string) {
	for _, d := range location.Inside() {
		conflicts := d.Name() == "limit_except" || isBreak(d)
		if d.Name() == "if" && !isRouteRule(d) {
			conflicts = slices.ContainsFunc(d.Inside(), func(one *nginxconf.Directive) bool {
				return isBreak(one) || !slices.Contains([]string{"return", "rewrite", "set"}, one.Name())
			})
		}
		if conflicts {
			return fmt.Sprintf(`"%s" in its "location /" conflicts with the "if" of routes`, strings.Join(d.Written, " "))
		}
	}
	return ""
}

func isBreak(d *nginxconf.Directive) bool {
	return d.Name() == "break" || d.Name() == "rewrite" && d.Words[len(d.Words)-1] == "break"
}

// isRouteRule reports whether a directive is one of [nginx.RouteRules].
func isRouteRule(d *nginxconf.Directive) bool {
	return d.Name() == "if" && strings.Contains(d.Line(), "$rollcall_route")
}

// checkCache returns why a cache could give one service's response for another, or "". The innermost block comes first.
func checkCache(blocks ...*nginxconf.Directive) (why string) {
	if keys, _ := nginxroutes.InForce("proxy_cache_key", blocks); keys != nil && !strings.Contains(keys[0].Words[1], "host") {
		return "its proxy_cache_key has no host name, so services would share cached responses"
	}
	return ""
}

// normalizePath sends a host the normalized path, as a proxy_pass with a final slash does. One with a variable cannot have that slash.
const normalizePath = "rewrite ^ $uri break; "

// rewritesFor returns [nginxroutes.MissingRewrites], unless another server block includes the same location and needs other lines.
func rewritesFor(location, server, http *nginxconf.Directive) []string {
	lines := nginxroutes.MissingRewrites(location, server, http)
	for _, other := range http.Find("server") {
		twin := rootLocation(other)
		if twin != nil && twin.File == location.File && twin.Start == location.Start && !slices.Equal(lines, nginxroutes.MissingRewrites(twin, other, http)) {
			return nil
		}
	}
	return lines
}

// addRules adds the rules to a location unless it has them, and more lines after them.
func (n *nginxSite) addRules(location *nginxconf.Directive, more []string) {
	hasSlash := func(pass *nginxconf.Directive) bool { return strings.HasSuffix(pass.Words[1], "/") }
	normalizes := slices.ContainsFunc(location.Find("proxy_pass"), hasSlash)
	var lines []string
	if !slices.ContainsFunc(location.Inside(), isRouteRule) {
		for _, rule := range nginx.RouteRules {
			if normalizes {
				rule = strings.Replace(rule, "proxy_pass", normalizePath+"proxy_pass", 1)
			}
			lines = append(lines, rule)
		}
	}
	for _, rule := range location.Inside() {
		if passes := rule.Find("proxy_pass"); normalizes && isRouteRule(rule) && len(passes) > 0 && len(rule.Inside()) == 1 {
			n.insertOnce(passes[0].File, passes[0].Start, normalizePath)
		}
	}
	if lines = append(lines, more...); len(lines) > 0 {
		n.appendTo(location, lines)
	}
}

// appendTo adds lines at the end of a block.
func (n *nginxSite) appendTo(block *nginxconf.Directive, lines []string) {
	at, text := block.End-1, block.File.Text
	indent := text[strings.LastIndexByte(text[:at], '\n')+1 : at]
	added := strings.Join(lines, " ") + " "
	if strings.TrimSpace(indent) == "" {
		at, added = at-len(indent), indent+"    "+strings.Join(lines, "\n"+indent+"    ")+"\n"
	}
	n.insertOnce(block.File, at, added)
}

// insertOnce adds a text unless that is proposed already: several server blocks may include the same location.
func (n *nginxSite) insertOnce(file *nginxconf.File, at int, text string) {
	if edit := (nginxEdit{at, at, text}); !slices.Contains(n.edits[file], edit) {
		n.edits[file] = append(n.edits[file], edit)
	}
}
