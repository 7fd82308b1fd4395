package feed

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
)

// The parts of Traefik's dynamic configuration that routes need. The rules mean the same in the syntaxes v2 and v3. A router names no entry points and
// no TLS: the static configuration decides both.
type (
	traefikRouter struct {
		Rule        string   `json:"rule"`
		Priority    int      `json:"priority"`
		Service     string   `json:"service"`
		Middlewares []string `json:"middlewares,omitempty"`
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
func (h *traefikHTTP) addRouters(routes route.Table, settings map[string]setting.Values) {
	h.Routers = make(map[string]traefikRouter, len(routes))
	splits := splitsOf(routes)
	for _, r := range routes {
		rule, priority := traefikRule(r.Name)
		h.Routers[string(r.Name)] = traefikRouter{
			Rule:        rule,
			Priority:    priority,
			Service:     h.serviceFor(r.To, splits.cookieSuffix(r)),
			Middlewares: h.middlewaresFor(r.To, settings),
		}
	}
}

// traefikRule returns what matches a name. A name has no character that could end a string of the rule.
func traefikRule(name route.Name) (rule string, priority int) {
	rule, priority = "Host(`"+name.Host()+"`)", hostPriority
	if parent, isWildcard := name.Parent(); isWildcard {
		rule, priority = wildcardRule(parent), wildcardPriority
	}
	if path := name.Path(); path != "" {
		rule += " && (Path(`" + path + "`) || PathPrefix(`" + path + "/`))"
	}
	return rule, priority + len(name.Path())
}

// wildcardRule matches one label below a domain. Each half is for one syntax, and matches no host name in the other. A router's own
// ruleSyntax would not do: it is deprecated, and a Traefik that does not know it refuses the whole feed.
func wildcardRule(domain string) string {
	v3, v2 := `^[^.]+`+regexp.QuoteMeta("."+domain)+`\.?$`, `{label:^[^.]+}.`+domain+`{dot:\.?}`
	return "(HostRegexp(`" + v3 + "`) || HostRegexp(`" + v2 + "`))"
}

// splits are the targets with two sides in use, by the host names of their routes.
type splits map[string][]route.Target

func splitsOf(routes route.Table) splits {
	all := splits{}
	for _, r := range routes {
		if host := r.Name.Host(); r.To.Share > 0 && r.To.Share < 100 && !slices.Contains(all[host], r.To) {
			all[host] = append(all[host], r.To)
		}
	}
	return all
}

// cookieSuffix is empty unless another route of the same host name has the same services with other shares. With one cookie for both, the
// shares of the one that a client visits first would decide.
func (s splits) cookieSuffix(r route.Rule) string {
	_, parent, _ := strings.Cut(r.Name.Host(), ".")
	differs := func(t route.Target) bool {
		return t.First == r.To.First && t.Second == r.To.Second && t.Share != r.To.Share
	}
	if !slices.ContainsFunc(s[r.Name.Host()], differs) && !slices.ContainsFunc(s["*."+parent], differs) {
		return ""
	}
	return strings.ReplaceAll(r.Name.Path(), "/", "+")
}

// serviceFor returns the name of the service for a target, and adds it unless it is a pool. It never names a missing one: Traefik would drop
// the router, and another application would get its requests.
func (h *traefikHTTP) serviceFor(to route.Target, cookieSuffix string) string {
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
	name := fmt.Sprintf("%s.%d.%s%s", to.First, to.Share, to.Second, cookieSuffix)
	cookie := "rollcall." + to.First + "." + to.Second + cookieSuffix // It outlasts a change of the shares.
	h.Services[name] = traefikService{Weighted: &traefikWeighted{
		Services: []traefikSide{{to.First, to.Share}, {to.Second, 100 - to.Share}},
		Sticky:   traefikSticky{traefikCookie{Name: cookie, HTTPOnly: true}},
	}}
	return name
}
