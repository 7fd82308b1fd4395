package haproxyroutes

import (
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/model/route"
	"rollcall/internal/model/route/haproxyrules"
)

// maxPatterns is how many of a rule's patterns become sample requests.
const maxPatterns = 16

// A bypass is a request that the operator's rules deny in its usual spelling, and that reaches a route's target in another.
type bypass struct{ name, path, detail string }

// A probe looks for bypasses of one rule.
type probe struct {
	*Config
	listener
	route route.Route
	rule  *rule
}

func (c *Config) bypasses(r route.Route) (all []bypass) {
	for _, l := range c.routed {
		sample := l.sample(r.Name, r.Name.Path()+anything)
		for _, p := range []*proxy{l.frontend, c.backends[r.Target.First], c.backends[r.Target.Second]} {
			if p == nil {
				continue
			}
			for _, one := range p.byName {
				if one.action == allow || one.condition.holds(sample) != no {
					all = append(all, probe{c, l, r, one}.bypasses()...)
				}
			}
		}
	}
	return all
}

func (p probe) bypasses() (all []bypass) {
	for _, passes := range p.rule.condition.visitors() {
		for _, name := range p.names() {
			for _, path := range p.paths() {
				usual := request{name: name, hosts: []string{p.frontend.usualHost(name)}, path: path, tls: p.hasTLS(), passes: passes}
				if detail := p.try(usual); detail != "" {
					all = append(all, bypass{name, path, detail})
				}
			}
		}
	}
	return all
}

// patterns returns the first ones of the rule's tests of these sources, without the anchors and escapes of regular expressions.
func (p probe) patterns(from ...source) (found []string) {
	for t := range p.rule.condition.tests {
		if slices.Contains(from, t.sample.source) {
			for _, pattern := range t.patterns[:min(len(t.patterns), maxPatterns)] {
				found = append(found, withoutAnchors(pattern))
			}
		}
	}
	return found
}

var withoutAnchors = strings.NewReplacer("^", "", "$", "", `\`, "").Replace

// names returns host names of the route that the rule may be about.
func (p probe) names() []string {
	parent, isWildcard := p.route.Name.Parent()
	if !isWildcard {
		return []string{parent}
	}
	names := []string{"any." + parent}
	for _, pattern := range p.patterns(fromHost, fromHostList, fromBase, fromVariable) {
		if label, _, _ := strings.Cut(pattern, "."); label != "" && !isMalformed(label) {
			names = append(names, strings.ToLower(label)+"."+parent)
		}
	}
	return names
}

// paths returns paths of the route that the rule may be about.
func (p probe) paths() []string {
	below := p.route.Name.Path() + "/"
	paths := []string{below}
	for _, pattern := range p.patterns(fromPath, fromURL, fromBase) {
		if slash := strings.IndexByte(pattern, '/'); slash < 0 {
			paths = append(paths, below+pattern)
		} else if strings.HasPrefix(pattern[slash:]+"/", below) {
			paths = append(paths, pattern[slash:])
		}
	}
	return paths
}

// try returns the detail of a bypass for a request, or "".
func (p probe) try(usual request) string {
	denier, _ := p.send(usual)
	if denier == nil || !p.frontend.hasUsualKey {
		return ""
	}
	if !denier.condition.readsName() {
		denier = p.rule
	}
	other := usual
	for _, host := range p.spellings(usual.name) {
		other.hosts = []string{host}
		if _, isServed := p.send(other); isServed {
			return fmt.Sprintf("%q passes %s; test the name there with { %s -m str %s }", "Host: "+host, denier.Place(), haproxyrules.HostName, usual.name)
		}
	}
	other.hosts, other.absolute = usual.hosts, true
	if _, isServed := p.send(other); isServed {
		return fmt.Sprintf("a request with a whole URL passes %s; test path there instead of url", denier.Place())
	}
	return ""
}

// spellings returns Host headers that routes take for a name. An ACL reads what follows a comma as a name of its own.
func (p probe) spellings(name string) []string {
	all := []string{name + ".", name + ":80", name + ":1", strings.ToUpper(name)}
	for _, pattern := range p.patterns(fromHostList) {
		all = append(all, name+":,"+pattern)
	}
	return all
}

// send returns the rule that denies a request for certain, or whether it reaches the hosts of the route for certain.
func (p probe) send(r request) (denier *rule, isServed bool) {
	taker := r.pass(p.frontend)
	switch {
	case taker == nil:
		return nil, false
	case taker.action == deny:
		return taker, false
	case taker.action == useBackend:
		if inBackend := r.passBackend(p.backends[word(taker.Words, 1)]); inBackend != nil && inBackend.action == deny {
			return taker, false
		}
	case taker.action == followRoute:
		inBackend := r.passBackend(p.backends[mainSide(p.route.Target)])
		if inBackend != nil && inBackend.action == deny {
			return inBackend, false
		}
		return nil, inBackend == nil && r.found == yes && !r.mayBeTaken
	}
	return nil, false
}

func mainSide(t route.Target) string {
	if t.IsSplit() && t.Share < 50 {
		return t.Second
	}
	return t.First
}
