package haproxyroutes

import (
	"crypto/x509"
	"slices"
	"strings"

	"rollcall/internal/model/route"
)

// A fate is what a listener does with all requests of a route. In the zero value, some may reach the route's target.
type fate struct {
	listener
	taker *rule
	// toHTTPS is true if the taker only sends the clients to a listener with TLS.
	toHTTPS bool
}

func (f fate) mayServe() bool { return f.taker == nil }

func (f fate) isTaken() bool { return f.taker != nil && !f.toHTTPS }

func (f fate) detail() string {
	switch {
	case !f.frontend.hasRoutes:
		return f.taker.Place() + " takes its HTTPS requests; add the route rules to " + f.frontend.Kind() + " " + f.frontend.Name()
	case f.taker.action == allow:
		return f.taker.Place() + " skips the lookup of the route; move it below the lookups"
	}
	return f.taker.Place() + "; remove or narrow that rule, and reload HAProxy"
}

// isAnswered reports whether the taker responds itself, and is meant for the route: it would not take the requests for any other name too.
// A redirect of all other names to one is meant for each of them.
func (f fate) isAnswered() bool {
	if !slices.Contains([]action{deny, redirect, answer}, f.taker.action) {
		return false
	}
	isCatchAll := f.taker.condition.holds(f.sample("unrelated.invalid", "/unrelated")) == yes
	return !isCatchAll || f.taker.action == redirect && f.taker.condition.readsName()
}

// shadow names the rule that takes all of a route's requests, or all that come by HTTPS. It returns no fault if none is proven to.
func (c *Config) shadow(r route.Route) route.Fault {
	routed, unrouted := c.fates(c.routed, r), c.fates(c.unrouted, r)
	all := slices.Concat(routed, unrouted)
	i := slices.IndexFunc(routed, fate.isTaken)
	switch {
	case routed == nil, slices.ContainsFunc(routed, func(f fate) bool { return f.mayServe() && f.hasTLS() }):
		return route.Fault{}
	case slices.ContainsFunc(routed, fate.mayServe):
		i = slices.IndexFunc(all, func(f fate) bool { return c.divertsHTTPS(f, r.Name) })
	case i < 0 && !slices.ContainsFunc(unrouted, fate.mayServe): // All redirect to HTTPS.
		i = slices.IndexFunc(all, fate.isTaken)
	}
	if i < 0 {
		return route.Fault{}
	}
	if all[i].isAnswered() && !r.Name.IsChallenge() {
		other := slices.IndexFunc(all, func(f fate) bool {
			return f.isTaken() && f.frontend.hasRoutes && !f.isAnswered() || c.divertsHTTPS(f, r.Name)
		})
		if other < 0 {
			return route.Fault{Reason: route.Answered, Detail: all[i].taker.Place()}
		}
		i = other
	}
	return route.Fault{Reason: route.Shadowed, Detail: all[i].detail()}
}

// divertsHTTPS reports whether a listener is where visitors go for a name by HTTPS, and sends them to another backend. That backend may
// be a cache that returns them to a local listener with routes.
func (c *Config) divertsHTTPS(f fate, name route.Name) bool {
	mayReturn := !f.isLocal() && slices.ContainsFunc(c.routed, listener.isLocal)
	if !f.isTaken() || !f.hasTLS() || f.port != "443" || f.taker.action != useBackend || mayReturn {
		return false
	}
	covers := func(c *x509.Certificate) bool {
		return c.VerifyHostname(strings.Replace(name.Host(), "*", "any", 1)) == nil
	}
	return f.taker.condition.readsName() || slices.ContainsFunc(c.certificates[f.bind.Place()], covers)
}

func (c *Config) fates(listeners []listener, r route.Route) (all []fate) {
	for _, l := range listeners {
		below := c.fate(l, r, r.Name.Path()+"/"+anything)
		if path := r.Name.Path(); path != "" && !below.mayServe() && c.fate(l, r, path).mayServe() {
			below.taker = nil
		}
		all = append(all, below)
	}
	return all
}

func (c *Config) fate(l listener, r route.Route, path string) fate {
	sample := l.sample(r.Name, path)
	taker := sample.pass(l.frontend)
	switch {
	case taker == nil, taker.action == followRoute:
		return fate{listener: l}
	case taker.action == redirect:
		return fate{l, taker, !sample.tls && taker.leadsToHTTPS(sample.name)}
	case taker.action != useBackend:
		return fate{listener: l, taker: taker}
	case c.relays[word(taker.Words, 1)], isOnlySide(word(taker.Words, 1), r.Target):
		return fate{listener: l}
	case sample.skippedBy != nil && l.frontend.hasRoutes:
		return fate{listener: l, taker: sample.skippedBy}
	}
	return fate{listener: l, taker: taker}
}

func isOnlySide(backend string, t route.Target) bool {
	return backend == t.First && t.Share == 100 || backend == t.Second && t.Share == 0
}
