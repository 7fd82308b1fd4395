package problems

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/route"
)

var (
	hostsDesc        = prometheus.NewDesc("rollcall_hosts", "Hosts of all services, by state.", []string{"state"}, nil)
	healthyHostsDesc = prometheus.NewDesc("rollcall_healthy_hosts", "Hosts that are in service and have no fault.", nil, nil)
	routesDesc       = prometheus.NewDesc("rollcall_routes", "Routes, by health.", []string{"health"}, nil)
	splitRoutesDesc  = prometheus.NewDesc("rollcall_split_routes", "Routes with two services.", nil, nil)
	routeChangesDesc = prometheus.NewDesc("rollcall_route_changes_total", "Routes found added, changed or removed.", nil, nil)
	routeShareDesc   = prometheus.NewDesc("rollcall_route_share", "Share of a route's clients that a service should get, from 0 to 1.",
		[]string{"route", "service"}, nil)
	sitesDesc = prometheus.NewDesc("rollcall_https_names", "Names that should have HTTPS, by the state of their certificate.",
		[]string{"state"}, nil)

	censusDescs = []*prometheus.Desc{hostsDesc, healthyHostsDesc, routesDesc, splitRoutesDesc, routeChangesDesc, routeShareDesc, sitesDesc}
)

// These have a series even while they count nothing, so that a query can tell zero from a failed scrape.
var (
	hostStates = []string{
		hoststate.WordUp, hoststate.WordDrain, hoststate.WordDown, hoststate.WordRejected, hoststate.WordHeld, hoststate.WordGone,
		hoststate.WordMissing, string(hoststate.Standby), string(hoststate.Unhealthy), string(hoststate.Unknown),
	}
	routeHealths = []status.Health{status.OK, status.NoBalancer, status.Degraded, status.Unknown, status.Outage}
	siteStates   = []status.SiteState{
		status.SiteValid, status.SiteForeign, status.SiteOrdering, status.SiteInstalling, status.SiteFailed, status.SiteOverdue,
		status.SiteRevoked, status.SiteUntrusted, status.SiteMissing, status.SiteExpired,
	}
)

// A census counts the hosts, routes and certificates of a verdict.
type census struct {
	hosts        map[string]int
	healthyHosts int
	routes       map[status.Health]int
	splitRoutes  int
	routeChanges int
	named        []route.Route
	sites        map[status.SiteState]int
}

func (e *Exporter) takeCensus(verdict *status.Status, now time.Time) census {
	c := census{hosts: zeros(hostStates), routes: zeros(routeHealths), sites: zeros(siteStates)}
	for _, service := range verdict.Services {
		for state, n := range service.Hosts {
			c.hosts[state] += n
		}
		for i := range service.Of.Hosts {
			if !service.IsUnused && service.ConditionOf(&service.Of.Hosts[i], now) == status.HostHealthy {
				c.healthyHosts++
			}
		}
	}
	for i := range verdict.Routes {
		r := &verdict.Routes[i]
		c.routes[r.Health]++
		if r.Target.IsSplit() {
			c.splitRoutes++
		}
	}
	for i := range verdict.Sites {
		c.sites[verdict.Sites[i].State]++
	}
	c.routeChanges = e.routeChanges.update(verdict.Routes)
	c.named = e.namedRoutes(verdict)
	return c
}

// namedRoutes returns the first routes of a verdict that reveal no secret. Those with problems come first, and then splits.
func (e *Exporter) namedRoutes(verdict *status.Status) []route.Route {
	secretNames := map[string]bool{}
	for _, service := range verdict.Services {
		if e.isSecret(service.Prefix) {
			for _, name := range service.Names {
				secretNames[name] = true
			}
		}
	}
	isSecretSide := func(side route.Side) bool {
		return secretNames[side.Service] || e.isSecret(dirs.Services+"/"+side.Service)
	}

	var named []route.Route
	for i := 0; i < len(verdict.Routes) && len(named) < maxNamed; i++ {
		r := &verdict.Routes[i]
		sides := slices.Collect(r.Target.Sides)
		hasSecretKey := e.isSecret(r.Name.Key()) || e.isSecret(r.Name.HostKey())
		if len(sides) > 0 && !hasSecretKey && !slices.ContainsFunc(sides, isSecretSide) {
			named = append(named, route.Route{Name: r.Name, Target: r.Target})
		}
	}
	return named
}

func (c *census) collect(to chan<- prometheus.Metric, withNames bool) {
	collectCounts(to, hostsDesc, c.hosts)
	collectCounts(to, routesDesc, c.routes)
	collectCounts(to, sitesDesc, c.sites)
	to <- prometheus.MustNewConstMetric(healthyHostsDesc, prometheus.GaugeValue, float64(c.healthyHosts))
	to <- prometheus.MustNewConstMetric(splitRoutesDesc, prometheus.GaugeValue, float64(c.splitRoutes))
	to <- prometheus.MustNewConstMetric(routeChangesDesc, prometheus.CounterValue, float64(c.routeChanges))
	if !withNames {
		return
	}
	for _, r := range c.named {
		name := text.Printable(string(r.Name))
		for side := range r.Target.Sides {
			to <- prometheus.MustNewConstMetric(routeShareDesc, prometheus.GaugeValue, float64(side.Share)/100, name, side.Service)
		}
	}
}

func zeros[K comparable](keys []K) map[K]int {
	counts := map[K]int{}
	for _, key := range keys {
		counts[key] = 0
	}
	return counts
}

func collectCounts[K ~string](to chan<- prometheus.Metric, desc *prometheus.Desc, counts map[K]int) {
	for label, n := range counts {
		to <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(n), string(label))
	}
}
