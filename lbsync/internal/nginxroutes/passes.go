package nginxroutes

import (
	"slices"
	"strings"

	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/nginxconf"
)

// A Pass is a directive that sends requests to an upstream, such as proxy_pass or grpc_pass.
type Pass struct {
	*nginxconf.Directive
	// Location is the block for its options: a location, or the server of a stream.
	Location *nginxconf.Directive
	IsRouted bool

	blocks  []*nginxconf.Directive // the innermost first
	options map[string]*nginxconf.Directive
}

// Module returns how the names of its options begin, such as "proxy" or "grpc".
func (p *Pass) Module() string { return strings.TrimSuffix(p.Name(), "_pass") }

// Upstream returns the name or the variable that it passes to.
func (p *Pass) Upstream() string { return hostOf(p.Words[1]) }

// Option returns the directive with a name that applies to the pass, or nil.
func (p *Pass) Option(name string) *nginxconf.Directive {
	option, isKnown := p.options[name]
	if isKnown {
		return option
	}
	if found, _ := InForce(name, p.blocks); len(found) > 0 && len(found[0].Words) > 1 {
		option = found[0]
	}
	p.options[name] = option
	return option
}

// Blocks returns those around the pass, the innermost first.
func (p *Pass) Blocks() []*nginxconf.Directive { return p.blocks }

// IsNamed reports whether only other locations lead to its location.
func (p *Pass) IsNamed() bool { return strings.HasPrefix(arg(p.Location, 1), "@") }

// Passes are all those of nginx's http or stream block.
type Passes struct {
	// Routed use the routes. Variable use another variable, and may lead to any upstream.
	Routed, Variable []*Pass

	direct map[string][]*Pass               // by upstream, in lower case
	below  map[*nginxconf.Directive][]*Pass // the routed ones, by each block around them
	sites  []*site
}

// FindPasses searches the block "http" or "stream".
func FindPasses(main *nginxconf.Directive, block string) *Passes {
	all := &Passes{direct: map[string][]*Pass{}, below: map[*nginxconf.Directive][]*Pass{}}
	for _, top := range main.Find(block) {
		all.search([]*nginxconf.Directive{top})
		if len(all.Routed) > 0 {
			all.sites = append(all.sites, newSite(top, nil))
		}
	}
	return all
}

func (all *Passes) search(blocks []*nginxconf.Directive) {
	for _, d := range blocks[0].Inside() {
		switch d.Name() {
		case "server", "location":
			all.search(slices.Concat([]*nginxconf.Directive{d}, blocks))
		case "if", "limit_except": // They cannot have options.
			for _, inner := range d.Inside() {
				all.add(inner, blocks)
			}
		default:
			all.add(d, blocks)
		}
	}
}

func (all *Passes) add(d *nginxconf.Directive, blocks []*nginxconf.Directive) {
	if !strings.HasSuffix(d.Name(), "_pass") || len(d.Words) < 2 {
		return
	}
	p := &Pass{Directive: d, Location: blocks[0], IsRouted: mentionsRoutes(d), blocks: blocks, options: map[string]*nginxconf.Directive{}}
	host := p.Upstream()
	switch {
	case p.IsRouted:
		all.Routed = append(all.Routed, p)
		for _, block := range blocks {
			all.below[block] = append(all.below[block], p)
		}
	case strings.Contains(host, "$"):
		all.Variable = append(all.Variable, p)
	default:
		upstream := strings.ToLower(host)
		all.direct[upstream] = append(all.direct[upstream], p)
	}
}

// Naming returns the passes that name an upstream.
func (all *Passes) Naming(upstream string) []*Pass { return all.direct[strings.ToLower(upstream)] }

// OfRoute returns the passes that may get the requests of a route in a table.
func (all *Passes) OfRoute(name route.Name, table route.Table) (found []*Pass) {
	for _, s := range all.sites {
		ways, _ := s.waysOf(name)
		for _, w := range ways {
			if matched, _ := table.Match(w.host, name.Path()); matched.Name == name {
				found = append(found, all.onWay(w, name, table)...)
			}
		}
	}
	return found
}

func (all *Passes) onWay(w way, name route.Name, table route.Table) []*Pass {
	found := slices.Clone(all.below[w.server.longest(name.Path()+"/").block])
	for _, l := range w.server.locations {
		matched, _ := table.Match(w.host, l.path)
		if l.modifier == "~" || l.modifier == "@" || l.isBelow(name.Path()) && matched.Name == name {
			found = append(found, all.below[l.block]...)
		}
	}
	if len(found) == 0 { // A rewrite leads to the rules.
		return all.below[w.server.block]
	}
	return found
}
