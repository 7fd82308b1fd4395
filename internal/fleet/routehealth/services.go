package routehealth

import (
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/fleet/route"
	"rollcall/internal/fleet/traffic"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/fleet"
	"rollcall/lbsync/pool"
)

// Services has the hosts and the traffic of services, by their names in lbsync.yaml.
type Services map[string]*service

type service struct {
	prefix string // the first one, if load balancers have one name for several
	hosts  HostCount
	// counted has only the reports with this name: a prefix may have several.
	counted fleet.Service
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

// Add adds the service with a prefix. Without reports, one in /services has the name of its directory.
func (all Services) Add(prefix string, s fleet.Service, hosts []fleet.Host) {
	named := map[string][]fleet.Report{}
	for _, r := range s.Reports {
		named[r.Service] = append(named[r.Service], r)
	}
	if name, isBelow := strings.CutPrefix(prefix, string(enroll.ServicesDir)+"/"); isBelow && len(named) == 0 {
		named[name] = nil
	}
	count := countHosts(s, hosts)
	for name, reports := range named {
		if all[name] == nil {
			all[name] = &service{prefix: prefix}
		}
		one := all[name]
		one.hosts = HostCount{one.hosts.Healthy + count.Healthy, one.hosts.All + count.All}
		one.counted.Reports = append(one.counted.Reports, reports...)
	}
}

// Prefix returns that of a service; empty for unknown.
func (all Services) Prefix(name string) string {
	if one := all[name]; one != nil {
		return one.prefix
	}
	return ""
}

func countHosts(s fleet.Service, hosts []fleet.Host) (c HostCount) {
	for _, h := range hosts {
		if h.State != fleet.StateGone {
			c.All++
		}
		isInUse := h.State != fleet.StateGone && s.Serving(h) > 0 || len(s.Reports) == 0 && h.State == string(pool.Up)
		if isInUse && !h.Fails && !h.IsDrained {
			c.Healthy++
		}
	}
	return c
}

// A Side is one service of a route.
type Side struct {
	Service string `json:"service"`
	// Share is its percentage of the clients, as the route says.
	Share int `json:"share"`
	// Hosts is nil for an unknown service.
	Hosts *HostCount `json:"hosts,omitempty"`
	// Requests and Errors are those of the whole service in the last minute, by all its routes; empty for unknown.
	Requests string `json:"service_requests,omitempty"`
	Errors   string `json:"service_errors,omitempty"`
}

// Sides returns those of a route's [Route.Shown] target.
func (l List) Sides(r Route, services Services) []Side {
	sides := []Side{}
	for side := range r.Shown().Sides {
		s := Side{Service: side.Service, Share: side.Share}
		if one := services[side.Service]; one != nil {
			counted := one.counted.Traffic()
			s.Hosts, s.Requests, s.Errors = new(one.hosts), counted.Rate(), counted.ErrorShare()
			if l.isDown(side.Service) { // nginx reports no failed hosts, but lbsync probes the sides of splits.
				s.Hosts.Healthy = 0
			}
		}
		sides = append(sides, s)
	}
	return sides
}

// isDown reports whether some load balancer has a service, and none has a healthy host of it.
func (l List) isDown(service string) bool {
	return slices.ContainsFunc(l.reports, func(r route.Report) bool { return r.Has(service) }) &&
		!slices.ContainsFunc(l.reports, func(r route.Report) bool { return r.IsHealthy(service) })
}

// Soften returns the problems of a service without its outage if no request fails: the service is only a side of splits whose other sides
// serve. It changes the slice.
func (l List) Soften(prefix string, s fleet.Service, problems []fleet.Problem) []fleet.Problem {
	// The operator's own rules may send requests to it, too.
	if len(s.Reports) == 0 || s.CountVerdicts(traffic.Failing, traffic.Hanging, traffic.Unrouted) > 0 {
		return problems
	}
	for _, r := range s.Reports {
		if !l.spare[r.Service] || !l.avoids(r) {
			return problems
		}
	}
	for i, p := range problems {
		if p.IsOutage {
			problems[i] = fleet.Problem{Text: prefix + " has no healthy host; its routes use their other service"}
		}
	}
	return problems
}

// avoids reports whether the routes of a report's load balancer avoid its service when that has no healthy host.
func (l List) avoids(of fleet.Report) bool {
	_, working := of.Serving()
	return slices.ContainsFunc(l.reports, func(r route.Report) bool {
		return r.Name == of.Name && r.Config == of.Config && r.Error == "" && !r.Stopped && (working > 0 || !r.IsHealthy(of.Service))
	})
}
