package status

import (
	"path"
	"slices"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
)

const (
	actionRoute    = `Add a route with "registry route set NAME SERVICE".`
	actionUnwanted = " If requests without a route are unwanted, remove default_backend from frontend.cfg."
)

// isDefault reports whether a joined load balancer sends the service the requests that match no route.
func (j serviceJudge) isDefault() bool {
	name := j.status.joined.DefaultService
	return name != "" && j.Prefix == path.Join(dirs.Services, name)
}

// isVacantDefault reports whether it is the default service only by name: it has never had a host.
func (j serviceJudge) isVacantDefault() bool {
	if !j.isDefault() || len(j.Hosts) > 0 || j.status.joined.DefaultHadHosts {
		return false
	}
	return !slices.ContainsFunc(j.status.joined.Machines, func(m inventory.MachineState) bool {
		return m.Role == pki.Host && slices.Contains(m.Services, j.status.joined.DefaultService)
	})
}

// unmatched says that requests for other names than the routes' fail. That is no outage: every public address gets some from scanners.
func (j serviceJudge) unmatched() []Problem {
	if !j.isVacantDefault() || j.CountVerdicts(traffic.Failing) == 0 {
		return nil
	}
	what := "Requests that match no route fail: they go to " + j.Label() + ", which has never had a host"
	return []Problem{ofService(j.Service, Degraded, what, actionRoute+actionUnwanted)}
}

// addDeadEnd adds that hosts are ready, and no request can reach any, as after the last route was removed. What the readers of a feed do
// is not known.
func (s *Status) addDeadEnd() {
	hasFeed := slices.ContainsFunc(s.routes.reports, func(r route.Report) bool { return r.Kind == reports.KindFeed })
	isPartial := s.snap.Hidden != "" || s.snap.HasSecrets
	if !s.ServesNothing() || !s.hasHosts() || hasFeed || isPartial || worst(s.Problems) == Outage {
		return
	}
	switch {
	case !slices.ContainsFunc(s.routes.reports, func(r route.Report) bool { return !r.DeadEnd }):
		s.add(Problem{Severity: Outage, Kind: OfRoute, Text: "All requests fail: no route or rule leads to any service", Action: actionRoute})
	case s.snap.Routes.HasRemovals: // The operator's own backend may serve the visitors, or only an error page.
		what := "No request reaches a registered host, because the last route was removed"
		s.add(Problem{Severity: Degraded, Kind: OfRoute, Text: what, Action: actionRoute + " If the hosts are retired, stop them."})
	}
}
