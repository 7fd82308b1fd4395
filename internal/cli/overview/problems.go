package overview

import (
	"fmt"
	"path"
	"slices"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/fleet/routehealth"
	"rollcall/internal/fleet/traffic"
	"rollcall/lbsync/fleet"
	"rollcall/lbsync/pool"
)

// Health is the verdict on a service or on the whole cluster, and the severity of a problem.
type Health string

// The verdicts.
const (
	OK Health = "ok"
	// NoBalancer is that of a service without problems that no load balancer follows.
	NoBalancer Health = "no_balancer"
	Degraded   Health = "degraded"
	// Unknown means that something could not be checked, so an outage is possible.
	Unknown Health = "unknown"
	// Outage means that clients of a service get no response.
	Outage Health = "outage"
)

func (h Health) rank() int {
	return slices.Index([]Health{OK, NoBalancer, Degraded, Unknown, Outage}, h)
}

// A Problem is something that needs an operator.
type Problem struct {
	Severity Health `json:"severity"`
	// Service is the prefix of the one that it is about, if any.
	Service string `json:"service,omitempty"`
	Text    string `json:"text"`
	// Action is what to do.
	Action string `json:"action"`
}

func worst(problems []Problem) Health {
	health := OK
	for _, p := range problems {
		if p.Severity.rank() > health.rank() {
			health = p.Severity
		}
	}
	return health
}

// problems returns those that the web page shows for the service, and what its reports leave open.
func (s *service) problems(routes routehealth.List, now time.Time) (all []Problem) {
	for _, found := range routes.Soften(s.prefix, s.Service, s.Problems(s.prefix, s.hosts, now)) {
		p := Problem{Degraded, s.prefix, found.Text, s.action(found, now)}
		if found.IsOutage {
			p.Severity = Outage
		}
		all = append(all, p)
	}
	for i := range s.balancers {
		if p, found := s.balancerProblem(&s.balancers[i], now); found {
			all = append(all, p)
		}
	}
	return all
}

const (
	actionLbsync = `Run "registry lbsync status" on the load balancer.`
	actionStart  = "Start HAProxy or nginx on the load balancer, and check its log."
)

// action returns what to do about a problem of the service.
func (s *service) action(p fleet.Problem, now time.Time) string {
	i := slices.IndexFunc(s.hosts, func(h fleet.Host) bool { return h.Key == p.Host })
	if i >= 0 {
		return hostAction(s.hosts[i], s.Fault(s.hosts[i], now), text.ShellWord(path.Join(s.prefix, p.Host)))
	}
	stopped := 0
	for _, r := range s.Reports {
		if r.Stopped {
			stopped++
		}
	}
	switch {
	case stopped == len(s.Reports), stopped > 0 && !p.IsOutage:
		return actionStart
	case len(s.Entries) == 0:
		return `Start the hosts, and check the log of their "registry register".`
	}
	return fmt.Sprintf(`Run "registry hosts %s", then fix or undrain the hosts. See docs/troubleshooting.md.`, text.ShellWord(s.prefix))
}

func hostAction(h fleet.Host, fault, key string) string {
	switch {
	case h.IsSilent:
		return fmt.Sprintf(`Check the host; run "registry why %s". If it is retired, dismiss it on the web page.`, key)
	case h.State == fleet.StateRejected:
		return fmt.Sprintf(`Correct the registration, or run "registry rm %s".`, key)
	case h.Fails, h.State == string(pool.Down), fault == traffic.HostFault:
		return fmt.Sprintf(`Check the application on %s, or run "registry drain %s".`, h.Addr, key)
	}
	return fmt.Sprintf(`Run "registry why %s", and "registry lbsync explain %[1]s" on the load balancer.`, key)
}

// syncGrace is how long a load balancer may be out of sync before that is a problem, as it is while it starts.
const syncGrace = 3 * time.Second

// balancerProblem returns why it is unknown what a load balancer does with the service's hosts, or that it has been out of sync for long.
// A silent one is a problem of the whole cluster.
func (s *service) balancerProblem(b *hoststate.Balancer, now time.Time) (p Problem, found bool) {
	about := "Load balancer " + b.Balancer()
	v := b.Of(hoststate.Host{})
	switch {
	case v.Reason == hoststate.Silent:
	case v.Reason == hoststate.Unreadable:
		return Problem{Unknown, s.prefix, about + ": " + v.String(), "Use the same Rollcall version here as on the load balancer."}, true
	case v.State() == hoststate.Unknown && slices.ContainsFunc(s.hosts, func(h fleet.Host) bool { return h.Traffic == string(hoststate.Unknown) }):
		return Problem{Unknown, s.prefix, about + ": " + v.String(), actionLbsync}, true
	case !b.InSync && !b.Stopped && !b.Report.At.IsZero() && now.Sub(b.Report.At) > syncGrace:
		return Problem{Degraded, s.prefix, about + " does not run its latest configuration", actionLbsync}, true
	}
	return p, false
}
