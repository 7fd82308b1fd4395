package nginx

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxroutes"
	"rollcall/lbsync/internal/settings"
)

// rereadInterval is how often the files of an nginx are read whose reloads lbsync cannot see.
const rereadInterval = 2 * time.Second

// A resolver is the [settings.Resolver] of a driver. An upstream can follow only the balancing method and failing open. The other settings
// are in locations: in lbsync's, or in the operator's, which the resolver compares with the registry.
type resolver struct {
	driver   *Driver
	revision uint64

	files  []*nginxconf.File // the operator's
	unread bool
	readAt time.Time
	passes *nginxroutes.Passes
	own    map[*nginxroutes.Pass]bool // those in lbsync's locations

	routes   route.Table
	routesTo map[string][]route.Name // by service

	services  []string
	templated map[string]upstreamBlock // by service; nil for the built-in template
}

// Revision implements [settings.Resolver].
func (r *resolver) Revision() uint64 {
	d := r.driver
	if d.workers.latest == nil && time.Since(r.readAt) >= rereadInterval {
		r.setFiles(d.readServers())
	}
	if !slices.EqualFunc(r.routes, d.routes, func(a, b route.Rule) bool { return a.Name == b.Name && a.Target == b.Target }) {
		r.setRoutes(d.routes)
	}
	if d.conf.Template != "" && (r.templated == nil || !slices.Equal(r.services, d.conf.Services)) {
		r.services = d.conf.Services
		r.templated = d.templatedUpstreams()
		r.revision++
	}
	return r.revision
}

// setFiles takes the configuration that nginx has loaded.
func (r *resolver) setFiles(c *nginxconf.Config) {
	r.readAt = time.Now()
	files := slices.DeleteFunc(slices.Clone(c.Files), func(f *nginxconf.File) bool {
		return r.driver.conf.Template == "" && strings.Contains(f.Text, `map "" `+r.driver.marker.Variable)
	})
	if r.passes != nil && r.unread == c.Unread && slices.EqualFunc(files, r.files, func(a, b *nginxconf.File) bool { return *a == *b }) {
		return
	}
	r.files = files
	r.unread = c.Unread
	r.passes = nginxroutes.FindPasses(c.Main, r.driver.marker.block())
	r.own = map[*nginxroutes.Pass]bool{}
	for _, p := range r.passes.Routed {
		r.own[p] = r.driver.isOwnPass(p)
	}
	r.revision++
}

func (r *resolver) setRoutes(table route.Table) {
	r.routes = table
	r.routesTo = map[string][]route.Name{}
	for _, rule := range table {
		for side := range rule.Target.Sides {
			r.routesTo[side.Service] = append(r.routesTo[side.Service], rule.Name)
		}
	}
	r.revision++
}

// Resolve implements [settings.Resolver].
func (r *resolver) Resolve(service string, own config.Service, wanted setting.Values) setting.States {
	if r.passes == nil {
		r.Revision()
	}
	states := settings.Resolve(service, own, wanted)
	block := r.upstreamOf(service, own)
	states[setting.Balance] = r.balance(service, own, block, states[setting.Balance], wanted[setting.Balance])
	states[setting.OutlierDetection] = settings.WithoutEffect(states[setting.OutlierDetection], wanted[setting.OutlierDetection],
		"nginx has no counters for it; to turn it on only for HAProxy, use outlier_detection in lbsync.yaml there")
	at := r.locationsOf(service, block.name, wanted)
	if usual := r.usualPass(); usual != nil {
		followLocations(states, usual, at)
	} else {
		maps.Copy(states, at.states())
	}
	if !isTCP(own.Balancing) {
		states[setting.Sticky] = r.stickiness(service, own, states, wanted[setting.Sticky])
		states[setting.HTTPCheck] = healthCheck(service, own, wanted[setting.HTTPCheck])
	}
	return states
}

func (r *resolver) upstreamOf(service string, own config.Service) upstreamBlock {
	block, isKnown := r.templated[service]
	if !isKnown {
		block = r.templated[nextService]
		block.name = ""
	}
	block.name = cmp.Or(block.name, upstreamName(service, own.Balancing))
	block.hasLines = block.hasLines || r.driver.conf.Template == ""
	return block
}

// balance corrects the state that the keys of lbsync.yaml give.
func (r *resolver) balance(service string, own config.Service, block upstreamBlock, byKeys setting.State, wanted string) setting.State {
	extra := methodAmong(own.ExtraLines(extraKey))
	switch {
	case !block.hasLines || block.method != "":
		help := fmt.Sprintf("write {{range .Lines}}{{.}}{{end}} instead of a balancing method at the top of the upstream in %s, "+
			"and reload lbsync", r.driver.conf.Template)
		return setting.State{Value: balanceOf(block.method), Source: setting.FromBalancer}.Against(wanted, help)
	case extra != "":
		help := settings.RemoveHelp(service, own, "the line "+directive(extra)+" of extra.nginx")
		if own.Verbatim && methodLines[wanted] != "" {
			help = methodHelp(service, own, wanted)
		}
		return setting.State{Value: balanceOf(extra), Source: setting.FromYAML}.Against(wanted, help)
	case own.Verbatim:
		help := "the upstream is verbatim; " + methodHelp(service, own, wanted)
		return setting.State{Value: setting.RoundRobin, Source: setting.FromDefault}.Against(wanted, help)
	}
	return byKeys
}

func methodHelp(service string, own config.Service, balance string) string {
	return fmt.Sprintf("write %q as the only method at the top of %s.extra.nginx in lbsync.yaml, and reload lbsync",
		methodLines[balance], settings.Section(service, own))
}

// methodAmong returns the line that says how a server is chosen, if there is one.
func methodAmong(lines []string) string {
	for _, line := range lines {
		if slices.Contains(methods, directive(line)) {
			return line
		}
	}
	return ""
}

// balanceOf returns the value of [setting.Balance] for such a line.
func balanceOf(method string) string {
	words := strings.Fields(strings.TrimSuffix(method, ";"))
	switch {
	case len(words) == 0:
		return setting.RoundRobin
	case words[0] == "least_conn":
		return setting.LeastConn
	case words[0] == "ip_hash", slices.Contains(words, "$remote_addr"), slices.Contains(words, "$binary_remote_addr"):
		return setting.SourceIP
	}
	return words[0]
}

// stickiness accepts a hash of the address if nginx sets no cookie. It never turns one on: behind a proxy, one host would get all clients.
func (r *resolver) stickiness(service string, own config.Service, states setting.States, wanted string) setting.State {
	switch {
	case hasDirective(own.ExtraLines(extraKey), "sticky"):
		help := settings.RemoveHelp(service, own, "the line sticky of extra.nginx")
		return setting.State{Value: setting.Cookie, Source: setting.FromYAML}.Against(wanted, help)
	case wanted != setting.Cookie:
		return setting.State{Value: setting.None, Source: setting.FromDefault}
	case states[setting.Sticky].Source == setting.FromRegistry && r.driver.setsCookies():
		return states[setting.Sticky]
	case states[setting.Balance].Value == setting.SourceIP:
		return setting.State{Value: "by address", Source: setting.FromBalancer, Help: "nginx sets no cookie, and keeps clients by their address"}
	}
	help := fmt.Sprintf(`nginx sets no cookie; to keep clients by their address, run "registry service set %s --balance source"`, service)
	return setting.State{Value: setting.None, Source: setting.FromDefault}.Against(wanted, help)
}

// healthCheck accepts nginx's passive checks in place of an active one, if the operator has chosen them.
func healthCheck(service string, own config.Service, wanted string) setting.State {
	const lack = "nginx has no active health checks"
	none := setting.State{Value: setting.None, Source: setting.FromDefault}
	switch {
	case wanted == "" || wanted == setting.None:
		return none
	case own.MaxFails != nil && *own.MaxFails == 0:
		return none.Against(wanted, lack+", and its passive ones are off; "+settings.RemoveHelp(service, own, "max_fails"))
	case own.FailTimeout != nil:
		return setting.State{Value: "passive", Source: setting.FromYAML, Help: lack + ", and avoids only hosts whose requests fail"}
	}
	usual := lastFailTimeout
	if own.Verbatim {
		usual = seconds(nginxconf.DefaultFailTimeout)
	}
	return none.Against(wanted, fmt.Sprintf(`%s; to rely on its passive ones and the hosts' own --check, add "fail_timeout: %s" to %s `+
		"in lbsync.yaml, and reload lbsync", lack, usual, settings.Section(service, own)))
}

// locationsOf finds those of the operator's that lead to a service.
func (r *resolver) locationsOf(service, upstream string, wanted setting.Values) locations {
	at := locations{wanted: wanted, isStream: r.driver.marker.Stream}
	at.add(r.passes.Naming(upstream))
	for _, name := range r.routesTo[service] {
		at.add(slices.DeleteFunc(slices.Clone(r.passes.OfRoute(name, r.routes)), func(p *nginxroutes.Pass) bool { return r.own[p] }))
	}
	if len(at.passes) > 0 || len(wanted) == 0 {
		return at
	}
	at.areCandidates = true
	if r.driver.conf.Routes {
		at.add(r.passes.Routed)
	}
	at.add(r.passes.Variable)
	if r.unread {
		at.unreadMain = r.driver.main
	}
	return at
}
