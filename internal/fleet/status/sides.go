package status

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"

	"rollcall/internal/base/spelling"
	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
)

// A Side is one service of a route.
type Side struct {
	Service string `json:"service"`
	// Share is its percentage of the clients, as the route says.
	Share int `json:"share"`
	// Hosts is nil, and Prefix empty, for an unknown service.
	Hosts  *HostCount `json:"hosts,omitempty"`
	Prefix string     `json:"-"`
	// Requests and Errors are those of the whole service in the last minute, by all its routes; empty for unknown.
	Requests string `json:"service_requests,omitempty"`
	Errors   string `json:"service_errors,omitempty"`
}

// A HostCount says how many of a service's hosts get requests and pass their checks.
type HostCount struct {
	Healthy int `json:"healthy"`
	All     int `json:"all"`
}

// String returns a text such as "2 of 3"; empty for nil.
func (c *HostCount) String() string {
	if c == nil {
		return ""
	}
	return fmt.Sprintf("%d of %d", c.Healthy, c.All)
}

// A side is what is known of a service by the name that routes use. Load balancers may have one name for several prefixes.
type side struct {
	services []*snapshot.Service
	hosts    *HostCount // nil until it is needed
	traffic  hoststate.Traffic
	// health and note are what the load balancers with routes have counted.
	health Health
	note   string
	// hasFailed is true if many requests of the last minute have failed, even if no more come.
	hasFailed bool
}

// addSides finds the services by their names. Without reports, one in /services has the name of its directory.
func (s *Status) addSides() {
	s.sides = map[string]*side{}
	for i := 0; len(s.routes.routes) > 0 && i < len(s.snap.Services); i++ {
		one := s.snap.Services[i]
		names := one.Names()
		if len(names) == 0 && path.Dir(one.Prefix) == dirs.Services {
			names = []string{path.Base(one.Prefix)}
		}
		for _, name := range names {
			s.sides[name] = cmp.Or(s.sides[name], &side{health: OK})
			s.sides[name].services = append(s.sides[name].services, one)
		}
		for b := range one.Reporting {
			s.sides[b.Service].add(b, s.routes.reportOf(b) != nil)
		}
	}
}

func (one *side) add(b *hoststate.Balancer, takesRoutes bool) {
	one.hasFailed = one.hasFailed || b.Traffic.HasFailed()
	switch one.traffic.Add(b); {
	case !takesRoutes || !b.Runs():
	case b.Traffic.FailsNow():
		one.health, one.note = Outage, "most requests to service "+b.Service+" fail or hang"
	case b.Traffic.Verdict == traffic.Degraded && one.health == OK:
		one.health, one.note = Degraded, "some requests to service "+b.Service+" fail"
	}
}

// countedHealth returns the worst that was counted for a service with clients of a route.
func (s *Status) countedHealth(r *Route) (health Health, note string) {
	if r.Answered {
		return OK, ""
	}
	health, target := OK, r.Shown()
	for _, name := range [...]string{target.First, target.Second} {
		if one := s.sides[name]; one != nil && one.health.Rank() > health.Rank() && s.routes.getsClients(target, name) {
			health, note = one.health, one.note
		}
	}
	return health, note
}

// hostsOf counts the hosts of a known service.
func (s *Status) hostsOf(name string) *HostCount {
	one := s.sides[name]
	if one.hosts != nil {
		return one.hosts
	}
	one.hosts = &HostCount{}
	for _, service := range one.services {
		one.hosts.Healthy += service.Healthy(s.snap.At)
		for i := range service.Hosts {
			if h := &service.Hosts[i]; h.State != hoststate.WordGone && !service.Missing[h.Name].IsReplaced {
				one.hosts.All++
			}
		}
	}
	all := s.routes.reports // nginx reports no failed hosts, but lbsync probes the sides of splits.
	if slices.ContainsFunc(all, func(r route.Report) bool { return r.Has(name) }) && !slices.ContainsFunc(all, func(r route.Report) bool { return r.IsHealthy(name) }) {
		one.hosts.Healthy = 0
	}
	return one.hosts
}

// SidesOf returns those of a route's [Route.Shown] target.
func (s *Status) SidesOf(r *Route) []Side {
	all := []Side{}
	for each := range r.Shown().Sides {
		found := Side{Service: each.Service, Share: each.Share}
		if one := s.sides[each.Service]; one != nil {
			found.Hosts, found.Prefix, found.Requests, found.Errors = s.hostsOf(each.Service), one.services[0].Prefix, one.traffic.Rate(), one.traffic.ErrorShare()
		}
		all = append(all, found)
	}
	return all
}

// rollback returns the advice that takes a route's clients away from a service that fails, and a space; empty if no service that works
// has a share in it, other than a canary. The previous target is untried now, and may be a release that was rolled back, so only an
// outage is worth the risk.
func (s *Status) rollback(r *Route) string {
	works := func(name string) bool {
		return s.sides[name] != nil && s.sides[name].health == OK && !s.sides[name].hasFailed && s.hostsOf(name).Healthy > 0
	}
	if r.Target.First != "" && r.Target.Among(works) == r.Target {
		return ""
	}
	previous := s.previous[r.Name]
	isRefuge := func(name string) bool { return works(name) && !isCanary(name, r.Target, previous) }
	to := r.Target.Among(isRefuge)
	if health, _ := s.countedHealth(r); health == Outage || r.Health == Outage {
		to = cmp.Or(to, previous.Among(isRefuge))
	}
	if to.First == "" {
		return ""
	}
	return fmt.Sprintf(`Roll back with "registry route set %s %s". `, text.ShellWord(string(r.Name)), to)
}

// isCanary reports whether a service is the side of a split that is being tried out: it has at most half of the clients, and had no more
// before. Of two equal sides without a known past, neither is.
func isCanary(service string, target, previous route.Target) bool {
	share := target.ShareOf(service)
	if share == 50 && previous.First == "" {
		return false
	}
	return share > 0 && share <= 50 && previous.ShareOf(service) <= share
}

// An unknownService is one that routes lead to, and that some load balancer lacks.
type unknownService struct {
	name       string
	firstRoute route.Name
}

// correction returns the advice that replaces a mistyped service in a route, and a space. It is empty if no service with hosts has a
// similar name.
func (s *Status) correction(unknown unknownService) string {
	i := slices.IndexFunc(s.routes.routes, func(r Route) bool { return r.Name == unknown.firstRoute })
	inUse := slices.DeleteFunc(slices.Sorted(maps.Keys(s.sides)), func(name string) bool { return s.hostsOf(name).All == 0 })
	if i < 0 || slices.Contains(inUse, unknown.name) {
		return ""
	}
	meant := spelling.Nearest(inUse, unknown.name)
	target := s.routes.routes[i].Target
	switch {
	case meant == "" || meant == target.First || meant == target.Second:
		return ""
	case target.First == unknown.name:
		target.First = meant
	case target.Second == unknown.name:
		target.Second = meant
	default:
		return ""
	}
	return fmt.Sprintf(`If you meant %s, run "registry route set %s %s". `, meant, text.ShellWord(string(unknown.firstRoute)), target)
}

// rollbackFrom returns that of the first route that has one, and sends clients to a service with one of some names.
func (s *Status) rollbackFrom(names []string) string {
	for _, name := range names {
		for i := 0; s.routes.leads[name].hasShare && i < len(s.routes.routes); i++ {
			if r := &s.routes.routes[i]; r.Target.ShareOf(name) > 0 && s.routes.getsClients(r.Target, name) && s.rollback(r) != "" {
				return s.rollback(r)
			}
		}
	}
	return ""
}
