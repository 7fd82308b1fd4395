package lbsync

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/routes"
	"rollcall/lbsync/refused"
)

// Status is what a Syncer knows and has decided, for people and for programs. Its JSON form is that of /status.
type Status struct {
	// Name is the instance's name, see Config.Name.
	Name     string                 `json:"name"`
	Time     time.Time              `json:"time"`
	Services []follow.ServiceStatus `json:"services"`
	Targets  []TargetStatus         `json:"targets"`
	// FeedsLoading is as in [Stats]. FeedRoutes are those in Traefik's feed; nil if it has none.
	FeedsLoading bool         `json:"feeds_loading,omitempty"`
	FeedRoutes   *RouteStatus `json:"feed_routes,omitempty"`
	// ReportError says why a registry does not have the latest reports; empty if all have.
	ReportError string `json:"report_error,omitempty"`
	// Ignored are up to 100 directories below prefixes such as /services/* that no service has. A Syncer itself knows of none.
	Ignored []IgnoredStatus `json:"ignored,omitempty"`
}

// IgnoredStatus is a directory of the registry that is not served, with the cause and the fix.
type IgnoredStatus struct {
	Path   string `json:"path"`
	Reason string `json:"reason"`
}

// TargetStatus is one balancer's file.
type TargetStatus struct {
	Config   string   `json:"config"`
	Kind     string   `json:"kind"`
	Services []string `json:"services"`
	// Desired, Written and Applied are generations: 16 hexadecimal digits that change with the file; empty for unknown.
	Desired string `json:"desired"`
	Written string `json:"written"`
	Applied string `json:"applied"`
	InSync  bool   `json:"in_sync"`
	// Stopped is true if the balancer provably does not run.
	Stopped bool `json:"stopped,omitempty"`
	// Since is when InSync became what it is.
	Since time.Time `json:"since"`
	// Step and Error describe the latest failure while it lasts.
	Step  Step   `json:"step,omitempty"`
	Error string `json:"error,omitempty"`
	// Rejection names the line of an operator's file that the balancer rejects, without its text. It may be set while InSync is true.
	Rejection string `json:"rejection,omitempty"`
	// Refused are the entries that the balancer refuses, sorted by service and address.
	Refused []refused.Entry `json:"refused,omitempty"`
	// Routes is nil if the balancer takes none.
	Routes *RouteStatus `json:"routes,omitempty"`
	// Reload is the latest reload.
	Reload ReloadStatus `json:"reload,omitzero"`
	// Servers are what the balancer runs, as far as it is seen. ServersUnknown is true if it cannot be seen at all.
	Servers        []ServedStatus `json:"servers"`
	ServersUnknown bool           `json:"servers_unknown,omitempty"`
	// IncompleteReason says why Servers may be incomplete, and what helps.
	IncompleteReason string `json:"unseen,omitempty"`
}

// RouteStatus is what a balancer does with the routes.
type RouteStatus = routes.Status

// ReloadStatus is one reload.
type ReloadStatus struct {
	At     time.Time     `json:"at"`
	Took   time.Duration `json:"took_ns"`
	Reason string        `json:"reason"`
	Error  string        `json:"error,omitempty"`
}

// ServedStatus is a server of a running balancer.
type ServedStatus struct {
	Service string         `json:"service"`
	Addr    netip.AddrPort `json:"addr"`
	// State is empty for a host that the service's own backend does not have.
	State    pool.State `json:"state"`
	Leaving  bool       `json:"leaving,omitempty"`
	Sessions int        `json:"sessions"`
	Health   string     `json:"health"`
	// HealthReason is what the balancer says about a check that has failed.
	HealthReason string `json:"health_reason,omitempty"`
	// UnwantedTraffic says why it still gets requests although, by its State, it should get none.
	UnwantedTraffic reports.UnwantedTraffic `json:"still,omitempty"`
	// Traffic says whether it gets requests: active, standby, unhealthy, draining, none or unknown. TrafficReason is the code for why, and
	// TrafficText the sentence. Old programs set none of them.
	Traffic       string `json:"traffic,omitempty"`
	TrafficReason string `json:"traffic_reason,omitempty"`
	TrafficText   string `json:"traffic_text,omitempty"`
}

// Status returns what is known and decided now. It may be called at any time, from any goroutine.
func (s *Syncer) Status() Status {
	out := Status{Name: s.name, Time: time.Now(), ReportError: s.reporting.failure()}
	out.FeedsLoading, out.FeedRoutes = s.feedsAreLoading(), s.feeds.router.Status()
	for _, svc := range s.follower.All() {
		one := svc.Status()
		if ignored := s.ignoredChecks(svc.Name); ignored != "" {
			one.Preserving = strings.TrimPrefix(one.Preserving+"; "+ignored, "; ")
		}
		out.Services = append(out.Services, one)
	}
	for _, t := range s.targets {
		out.Targets = append(out.Targets, t.reports.status())
	}
	return out
}

// ignoredChecks says that balancers send requests also to servers of a service that fail their checks, and why; empty if none does.
func (s *Syncer) ignoredChecks(service string) string {
	var reasons []string
	for _, t := range s.targets {
		if reason := t.reports.ignoredChecks()[service]; reason != "" && !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	}
	return strings.Join(reasons, "; ")
}
