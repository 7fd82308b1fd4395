package feed

import (
	"fmt"
	"regexp"

	"rollcall/internal/route"
)

// The parts of Traefik's dynamic configuration that routes need. The rules have the syntax of Traefik 3. A router names no entry points and
// no TLS: the static configuration decides both.
type (
	traefikRouter struct {
		Rule     string `json:"rule"`
		Priority int    `json:"priority"`
		Service  string `json:"service"`
	}
	traefikWeighted struct {
		Services []traefikSide `json:"services"`
		Sticky   traefikSticky `json:"sticky"`
	}
	traefikSide struct {
		Name   string `json:"name"`
		Weight int    `json:"weight"`
	}
	traefikSticky struct {
		Cookie traefikCookie `json:"cookie"`
	}
	traefikCookie struct {
		Name     string `json:"name"`
		HTTPOnly bool   `json:"httpOnly"`
	}
)

const (
	// The length of the path is added to these priorities. They stay negative, and Traefik's default is the length of the rule: so the
	// operator's own routers win.
	hostPriority, wildcardPriority = -1000, -2000
	// unavailable is a service without servers, which answers 503. No pool has a dot in its name.
	unavailable = "rollcall.unavailable"
)

// addRouters adds a router for each route, and the services that these need besides the pools.
func (h *traefikHTTP) addRouters(routes route.Table) {
	h.Routers = make(map[string]traefikRouter, len(routes))
	for _, r := range routes {
		rule, priority := traefikRule(r.Name)
		h.Routers[string(r.Name)] = traefikRouter{rule, priority, h.serviceFor(r.To)}
	}
}

// traefikRule returns what matches a name. A name has no character that could end a string of the rule.
func traefikRule(name route.Name) (rule string, priority int) {
	rule, priority = "Host(`"+name.Host()+"`)", hostPriority
	if parent, isWildcard := name.Parent(); isWildcard {
		rule, priority = "HostRegexp(`^[^.]+"+regexp.QuoteMeta("."+parent)+`\.?$`+"`)", wildcardPriority
	}
	if path := name.Path(); path != "" {
		rule += " && (Path(`" + path + "`) || PathPrefix(`" + path + "/`))"
	}
	return rule, priority + len(name.Path())
}

// serviceFor returns the name of the service for a target, and adds it unless it is a pool. It never names a missing one: Traefik would drop
// the router, and another application would get its requests.
func (h *traefikHTTP) serviceFor(to route.Target) string {
	to = to.Among(func(service string) bool { _, has := h.Services[service]; return has })
	switch {
	case to.First == "":
		h.Services[unavailable] = traefikService{LoadBalancer: &traefikLoadBalancer{Servers: []traefikServer{}}}
		return unavailable
	case to.Share == 100:
		return to.First
	case to.Share == 0:
		return to.Second
	}
	name := fmt.Sprintf("%s.%d.%s", to.First, to.Share, to.Second)
	h.Services[name] = traefikService{Weighted: &traefikWeighted{
		Services: []traefikSide{{to.First, to.Share}, {to.Second, 100 - to.Share}},
		Sticky:   traefikSticky{traefikCookie{Name: "rollcall." + to.First + "." + to.Second, HTTPOnly: true}}, // It outlasts a change of the shares.
	}}
	return name
}
