package nginxroutes

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/nginxconf"
)

// A site is an http block. It selects server blocks as nginx does.
type site struct {
	listeners []*listener
	upstreams map[string]string
	// named are the host names in server blocks and their rules, by their parent domains.
	named map[string][]string
}

// A listener is an address with its server blocks.
type listener struct {
	directive *nginxconf.Directive
	isUnix    bool
	fallback  *server            // the default server
	byName    map[string]*server // also by wildcards
	patterns  []namePattern
	// parameters has a listen directive for each word that one of them has.
	parameters map[string]*nginxconf.Directive
}

// A namePattern is a server name that is a regular expression. Form is nil if it is not known what the name matches.
type namePattern struct {
	form   *regexp.Regexp
	server *server
}

func newSite(http *nginxconf.Directive, upstreams map[string]string) *site {
	s := &site{upstreams: upstreams, named: map[string][]string{}}
	byAddress, maps := map[string]*listener{}, headerMaps(http)
	for _, block := range http.Find("server") {
		one, listens := newServer(block, http, maps, upstreams), block.Find("listen")
		if len(listens) == 0 {
			listens = []*nginxconf.Directive{{Words: []string{"listen", "80"}, File: block.File, Start: block.Start}}
		}
		for _, listen := range listens {
			address := addressOf(listen)
			if byAddress[address] == nil {
				l := &listener{directive: listen, isUnix: strings.HasPrefix(address, "unix:"), fallback: one, byName: map[string]*server{}}
				l.parameters = map[string]*nginxconf.Directive{}
				byAddress[address], s.listeners = l, append(s.listeners, l)
			}
			for _, word := range listen.Words {
				byAddress[address].parameters[word] = listen
			}
			byAddress[address].add(one, slices.Contains(listen.Words, "default_server") || slices.Contains(listen.Words, "default"))
		}
		if one.usesRoutes {
			s.addNames(one)
		}
	}
	return s
}

func (s *site) addNames(of *server) {
	names := slices.Clone(of.names)
	for _, r := range of.hostRules {
		names = append(names, r.names...)
	}
	for _, name := range names {
		name = strings.TrimPrefix(name, ".")
		if _, parent, found := strings.Cut(name, "."); found && !strings.ContainsAny(name, "*~") {
			s.named[parent] = append(s.named[parent], name)
		}
	}
}

// addressOf spells the usual forms of one address alike. Others count as listeners of their own, which proves less.
func addressOf(listen *nginxconf.Directive) string {
	address := strings.TrimPrefix(strings.TrimPrefix(arg(listen, 1), "*:"), "0.0.0.0:")
	if slices.Contains(listen.Words, "quic") {
		return address + " quic"
	}
	return address
}

func (l *listener) add(s *server, isDefault bool) {
	if isDefault {
		l.fallback = s
	}
	for _, name := range s.names {
		switch pattern, isPattern := strings.CutPrefix(name, "~"); {
		case isPattern:
			l.patterns = append(l.patterns, namePattern{compile(pattern, true), s})
		case name == "$hostname":
			l.patterns = append(l.patterns, namePattern{nil, s})
		case strings.HasPrefix(name, "."):
			l.byName[name[1:]], l.byName["*"+name] = cmp.Or(l.byName[name[1:]], s), cmp.Or(l.byName["*"+name], s)
		default:
			l.byName[name] = cmp.Or(l.byName[name], s)
		}
	}
}

// compile returns nil for an expression that only PCRE knows.
func compile(pattern string, ignoresCase bool) *regexp.Regexp {
	if ignoresCase {
		pattern = "(?i)" + pattern
	}
	form, _ := regexp.Compile(pattern)
	return form
}

// serverFor returns the server block for a host name, and whether one of its names matches. It is nil if the files do not tell.
func (l *listener) serverFor(host string) (s *server, isNamed bool) {
	labels, keys := strings.Split(host, "."), []string{host}
	for i := 1; i < len(labels); i++ {
		keys = append(keys, "*."+strings.Join(labels[i:], "."))
	}
	for i := len(labels) - 1; i > 0; i-- {
		keys = append(keys, strings.Join(labels[:i], ".")+".*")
	}
	for _, key := range keys {
		if s := l.byName[key]; s != nil {
			return s, true
		}
	}
	for _, p := range l.patterns {
		switch {
		case p.form == nil || labels[0] == anyLabel:
			return nil, false
		case p.form.MatchString(host):
			return p.server, true
		}
	}
	return l.fallback, false
}

// anyLabel stands for the labels of a wildcard that the configuration does not name.
const anyLabel = "any--label"

// hostsOf returns host names that stand for all that a route matches.
func (s *site) hostsOf(name route.Name) []string {
	parent, isWildcard := name.Parent()
	if !isWildcard {
		return []string{name.Host()}
	}
	hosts := append([]string{anyLabel + "." + parent}, s.named[parent]...)
	for _, l := range s.listeners {
		for key := range l.byName {
			if label, _, _ := strings.Cut(key, "."); strings.HasSuffix(key, ".*") {
				hosts = append(hosts, label+"."+parent)
			}
		}
	}
	return hosts
}

// waysOf returns how a route's requests may get to the rules. If provably none does, it says what takes them.
func (s *site) waysOf(name route.Name) (ways []way, obstacle string) {
	var taker *nginxconf.Directive
	isSure, hosts := len(s.listeners) > 0, s.hostsOf(name)
	for _, l := range s.listeners {
		for _, host := range hosts {
			one, isNamed := l.serverFor(host)
			if one == nil {
				isSure = false
			} else if takes := one.taker(host, name.Path()); takes == nil {
				ways = append(ways, way{l, one, host})
			} else if one.usesRoutes || isNamed && taker == nil {
				taker = takes
			}
		}
	}
	switch {
	case len(ways) > 0 || !isSure:
		return ways, ""
	case taker == nil:
		return nil, "no server block with the route rules gets the name; add it to the server_name of one"
	}
	return nil, `"` + strings.Join(taker.Written, " ") + `" in ` + Place(taker) + " comes before the route rules; remove it, or give its requests the rules"
}
