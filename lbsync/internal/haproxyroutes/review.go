// Package haproxyroutes finds out what the operator's configuration of HAProxy does to routes.
//
// A review follows sample requests through the rules. It understands tests of the host name and the path, and reports only what holds
// whatever the other tests say.
package haproxyroutes

import (
	"crypto/x509"
	"slices"

	"rollcall/internal/model/route"
	"rollcall/internal/model/route/haproxyrules"
	"rollcall/lbsync/internal/haproxyconf"
)

// A Config is the configuration of one HAProxy. One goroutine at a time uses it.
type Config struct {
	backends map[string]*proxy
	// routed are the listeners of the frontends with the lines for routes, and unrouted the others for HTTPS.
	routed, unrouted []listener
	// relays are the backends that lead to a listener of the same HAProxy.
	relays map[string]bool
	// certificates are those of port 443, by the place of the bind line.
	certificates map[string][]*x509.Certificate
	// sharesFault is that of each route with two shares.
	sharesFault route.Fault

	reviews map[route.Route]review
}

// A review is what a configuration does to a route, whatever the other routes are.
type review struct {
	fault    route.Fault
	bypasses []bypass
}

// NewConfig reads the sections of an HAProxy whose routes are in a map file, and the files that they name.
func NewConfig(sections []*haproxyconf.Section, routesMap string) *Config {
	c := &Config{backends: map[string]*proxy{}, relays: map[string]bool{}, certificates: map[string][]*x509.Certificate{}}
	var listeners []listener
	for _, s := range sections {
		if !s.IsProxy() {
			continue
		}
		p := newProxy(s, routesMap)
		if s.IsBackend() {
			c.backends[s.Name()] = p
		}
		if p.last("disabled") == nil {
			listeners = append(listeners, listenersOf(p)...)
		}
	}
	relayServers := c.findRelays(listeners)
	for _, l := range listeners {
		c.addListener(l, relayServers)
	}
	return c
}

// findRelays returns their servers.
func (c *Config) findRelays(listeners []listener) (servers []haproxyconf.Line) {
	for name, p := range c.backends {
		for _, server := range p.lines("server") {
			if slices.ContainsFunc(listeners, func(l listener) bool { return l.accepts(server) }) {
				c.relays[name], servers = true, append(servers, server)
			}
		}
	}
	return servers
}

func (c *Config) addListener(l listener, relayServers []haproxyconf.Line) {
	switch {
	case l.frontend.hasRoutes:
		c.routed = append(c.routed, l)
		if l.hidesClients(relayServers) {
			c.sharesFault = route.Fault{Reason: route.SharesIgnored, Detail: "the listener at " + l.bind.Place() +
				" does not know the clients' addresses; restore them with accept-proxy or http-request set-src"}
		}
	case l.hasTLS() && !l.bind.Conditional && word(l.frontend.last("mode"), 1) == "http" && !l.frontend.mentions("txn.rc_route"):
		c.unrouted = append(c.unrouted, l)
	}
	if l.hasTLS() && l.port == "443" {
		c.certificates[l.bind.Place()] = l.certificates()
	}
}

// HasRetry reports whether a backend has the line [haproxyrules.Retry].
func (c *Config) HasRetry(backend string) bool {
	return c.backends[backend] != nil && c.backends[backend].mentions(haproxyrules.Retry)
}

// Review returns what the configuration does wrong with the routes. It remembers the work for each of them.
func (c *Config) Review(table route.Table) route.Findings {
	findings, reviews := route.Findings{}, make(map[route.Route]review, len(table))
	for _, rule := range table {
		r, isKnown := c.reviews[rule.Route]
		if !isKnown {
			r = c.review(rule.Route)
		}
		reviews[rule.Route] = r
		i := slices.IndexFunc(r.bypasses, func(b bypass) bool {
			winner, _ := table.Match(b.name, b.path)
			return winner.Name == rule.Name
		})
		if r.fault.Reason != "" && (r.fault.Reason != route.Answered || i < 0) {
			findings[rule.Name] = r.fault
		} else if i >= 0 {
			findings[rule.Name] = route.Fault{Reason: route.UnsafeRule, Detail: r.bypasses[i].detail}
		}
	}
	c.reviews = reviews
	return findings
}

func (c *Config) review(r route.Route) review {
	found := review{fault: c.shadow(r)}
	if found.fault.Reason == route.Shadowed {
		return found
	}
	found.bypasses = c.bypasses(r)
	if found.fault.Reason == "" && r.Target.Share > 0 && r.Target.Share < 100 {
		found.fault = c.sharesFault
	}
	return found
}
