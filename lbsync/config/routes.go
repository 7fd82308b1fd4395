package config

import (
	"fmt"
	"strings"

	"rollcall/internal/model/route"
)

// checkRoutes checks the limits of routes.
func (v *Validator) checkRoutes(c *Config) {
	for i, limit := range c.Routes {
		at := fmt.Sprintf("$.routes[%d]", i)
		if len(limit.Domains) == 0 {
			v.Fault(at+".domains", `domains needs at least one name, like "*.example.com", or "*" for all`)
		}
		if len(limit.Services) == 0 {
			v.Fault(at+".services", `services needs at least one name, or "*" for all`)
		}
		for j, domain := range limit.Domains {
			if err := route.CheckDomain(domain); err != nil {
				v.Fault(fmt.Sprintf("%s.domains[%d]", at, j), "invalid domain %q: %v", domain, err)
			}
		}
		for j, name := range limit.Services {
			place := fmt.Sprintf("%s.services[%d]", at, j)
			if err := route.CheckService(name); err != nil {
				v.Fault(place, "invalid service %q: %v", name, err)
			} else if prefix := c.Services[name].Prefix; strings.HasSuffix(prefix, AnyDirectory) {
				v.Fault(place, `%s stands for the services in %s; list their own names, or "*" for all`, name, prefix)
			}
		}
	}
	if len(c.Routes) > 0 && !v.routed && c.Listen == "" {
		v.Fault("$.routes", "routes has no effect: set routes_map for HAProxy, routes: true for nginx, or listen for Traefik's feed")
	}
}

// Routes checks the key with which a target opts in to routes.
func (v *Validator) Routes(at string) {
	if v.routed = true; !v.hasLimits {
		v.Fault(at, `%s needs routes at the top level, which limits what can be published: routes: [{domains: ["*"], services: ["*"]}]`, LastKey(at))
	}
}
