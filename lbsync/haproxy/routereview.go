package haproxy

import (
	"rollcall/internal/fleet/route"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/haproxyroutes"
)

// Review returns what the operator's rules and listeners do wrong with the routes.
func (m *routeMap) Review(table route.Table) route.Findings { return m.rules().Review(table) }

// DirectServices returns the backends that the operator's own rules lead to, with [route.AnyService] if there may be others.
func (m *routeMap) DirectServices() map[string]bool {
	if m.rules(); m.hasTemplate { // It may put the hosts of a service into any backend.
		return nil
	}
	return m.direct
}

// rules reads the files once for each worker: a later edit does not apply until the next reload.
func (m *routeMap) rules() *haproxyroutes.Config {
	if m.config == nil {
		c := haproxyconf.Read(m.loading().all())
		m.config, m.direct = haproxyroutes.NewConfig(c.Sections, m.path), haproxyroutes.Targets(c, m.path)
	}
	return m.config
}
