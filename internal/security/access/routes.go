package access

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

const (
	// maxHostRoutes bounds the routes that hosts create. They have no TTL, and each load balancer reads them all.
	maxHostRoutes = 10000
	// ownHostRoutes is how many a service may have even then, so that the one that has used them up keeps no other out.
	ownHostRoutes = 100
)

// reaches reports whether a pattern counts for a key. One for a topic must name its directory: /*/{instance} is meant for entries.
func (p writeRule) reaches(key registry.Key) bool {
	for _, topic := range reports.Topics {
		dir := registry.Key(topic.Keys)
		if key == dir || key.IsBelow(dir) {
			return strings.HasPrefix(p.pattern, string(dir)+"/")
		}
	}
	return true
}

// servicePattern returns the name of the service whose entries a key pattern matches. Below /services, its entries may have subdirectories.
func servicePattern(pattern string) string {
	if rest, isBelow := strings.CutPrefix(path.Dir(pattern), dirs.Services+"/"); isBelow {
		service, _, _ := strings.Cut(rest, "/")
		return service
	}
	return path.Base(path.Dir(pattern))
}

// mayClaim decides on a write below [route.HostsDir] that no key pattern allows.
func (c *caller) mayClaim(w httpapi.Write) error {
	e := route.ParseEntry(strings.TrimPrefix(string(w.Key), dirs.Routes+"/"), w.Value)
	_, isWildcard := e.Name.Parent()
	isOwn := func(pattern string) bool {
		matches, err := path.Match(pattern, w.Value)
		return matches && err == nil
	}
	switch {
	case len(c.routeServices) == 0:
		return c.refusal("creating a route", "a rule with routes: true")
	case !w.CreatesOnly:
		return c.refusal("writing a route other than by PUT with prevExist=false and no TTL", "the role "+roleAdmin)
	case e.Fault.Reason == route.InvalidName:
		return fmt.Errorf("%s cannot create the route: %s", c, e.Fault)
	case isWildcard:
		return c.refusal("creating a wildcard route", "the role "+roleAdmin)
	case !pool.IsServiceName(w.Value) || !slices.ContainsFunc(c.routeServices, isOwn):
		return c.refusal(fmt.Sprintf("creating a route to %.80q", w.Value), "a rule with routes: true whose keys are in a directory of that name")
	case c.rules.store != nil && !hasRoomForRoute(c.rules.store(), w.Value):
		return fmt.Errorf(`hosts have reached their limit of %d routes; remove some with "registry route rm", or use "registry route set"`, maxHostRoutes)
	}
	return c.checkSecrets("writing", w.Key, true)
}

// hasRoomForRoute reports whether hosts may create another route to a service.
func hasRoomForRoute(store *registry.Store, service string) bool {
	found, _ := store.Get(route.HostsDir, registry.GetOptions{Uncounted: true}) // A missing directory is empty.
	own := 0
	for _, e := range found.Entries {
		if e.Value == service {
			own++
		}
	}
	return len(found.Entries) < maxHostRoutes || own < ownHostRoutes
}
