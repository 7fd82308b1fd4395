package haproxyroutes

import (
	"slices"
	"strings"

	"rollcall/internal/model/route/haproxyrules"
	"rollcall/lbsync/internal/haproxyconf"
)

// A proxy is a frontend, backend or listen section.
type proxy struct {
	*haproxyconf.Section
	// all are its lines, after those that it inherits.
	all    []haproxyconf.Line
	phases [phaseCount][]*rule
	// hasRoutes is true if it looks routes up, and follows them.
	hasRoutes bool
	// hasUsualKey is true if it looks routes up by [haproxyrules.HostName].
	hasUsualKey bool
	// byName are the rules that depend on the name, and may decide whether a request is denied.
	byName []*rule
	// ported are its patterns with a port other than 80 and 443, like a.example.com:8443.
	ported []string
}

// lines returns those with a keyword.
func (p *proxy) lines(keyword string) (found []haproxyconf.Line) {
	for _, l := range p.all {
		if l.Words[0] == keyword {
			found = append(found, l)
		}
	}
	return found
}

// last returns the words of the line with a keyword that counts, or nil.
func (p *proxy) last(keyword string) []string {
	if all := p.lines(keyword); all != nil {
		return all[len(all)-1].Words
	}
	return nil
}

func (p *proxy) mentions(text string) bool {
	return slices.ContainsFunc(p.all, func(l haproxyconf.Line) bool { return strings.Contains(l.Joined(), text) })
}

func newProxy(s *haproxyconf.Section, routesMap string) *proxy {
	p := &proxy{Section: s, all: s.Effective()}
	acls, has := p.acls(), map[action]bool{}
	var fallback []*rule
	for _, l := range p.all {
		a, phase := classify(l, routesMap)
		if has[a] = true; a == nothing {
			continue
		}
		r := &rule{l, a, parseCondition(l.Words, acls)}
		p.notePorts(r.condition)
		if r.condition.readsName() && (a >= deny || a == allow || a == setVariable) {
			p.byName = append(p.byName, r)
		}
		switch {
		case l.Words[0] != "default_backend":
			p.phases[phase] = append(p.phases[phase], r)
		case s.Kind() != "backend": // A backend has it only from its defaults.
			fallback = []*rule{r}
		}
	}
	if fallback == nil && s.Kind() == "listen" && p.lines("server") != nil {
		fallback = []*rule{{Line: s.Head, action: useBackend}}
	}
	p.phases[backendPhase] = append(p.phases[backendPhase], fallback...)
	p.hasRoutes = has[lookUp] && has[followRoute]
	p.hasUsualKey = p.hasRoutes && p.mentions("set-var-fmt(txn.rc_key) %["+haproxyrules.HostName+"]")
	return p
}

// acls returns the named ones.
func (p *proxy) acls() map[string][]*test {
	all := map[string][]*test{}
	for _, l := range p.lines("acl") {
		name, t := word(l.Words, 1), parseTest(l.Words[min(2, len(l.Words)):])
		if l.Conditional {
			t.sample.source = unknown
		}
		all[name] = append(all[name], t)
	}
	return all
}

func (p *proxy) notePorts(c condition) {
	for t := range c.tests {
		for _, pattern := range t.patterns {
			host, port, _ := strings.Cut(pattern, ":")
			if host != "" && port != "" && port != "80" && port != "443" && strings.Trim(port, "0123456789") == "" {
				p.ported = append(p.ported, pattern)
			}
		}
	}
}

// usualHost returns the Host header of ordinary visitors: the name, with the port that the operator's rules expect.
func (p *proxy) usualHost(name string) string {
	for _, pattern := range p.ported {
		if host, port, _ := strings.Cut(pattern, ":"); host == name || host[0] == '.' && strings.HasSuffix(name, host) {
			return name + ":" + port
		}
	}
	return name
}
