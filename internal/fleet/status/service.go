package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/traffic"
)

// A Service is the verdict on one.
type Service struct {
	Prefix string `json:"prefix"`
	// Names are those in lbsync.yaml.
	Names  []string `json:"names,omitempty"`
	Health Health   `json:"health"`
	// IsUnused is true if no load balancer has a route or a rule that leads to it. Then it needs no hosts.
	IsUnused bool `json:"unused,omitempty"`
	// Hosts counts them by their [hoststate.Summary.Word].
	Hosts map[string]int `json:"hosts"`
	// Balancers is how many load balancers follow the service, and Reporting how many of them have a usable report.
	Balancers int `json:"balancers"`
	Reporting int `json:"reporting"`
	// Requests and Errors are of the last minute, such as 12/s and 3%; empty for unknown.
	Requests string `json:"requests,omitempty"`
	Errors   string `json:"errors,omitempty"`

	// Worst is the severity of its own worst problem. Of is what was judged.
	Worst Health            `json:"-"`
	Of    *snapshot.Service `json:"-"`
	// HasRule is true if some load balancer sends it requests without a route. IsDefault is true if those are all that match no route.
	HasRule   bool `json:"-"`
	IsDefault bool `json:"-"`
}

// describe sets the fields that are no verdict.
func (v *Service) describe(one *snapshot.Service) {
	counted := one.Traffic()
	v.Of = one
	v.Names = one.Names()
	v.Balancers = len(one.Balancers)
	v.Reporting = one.Count((*hoststate.Balancer).Reports)
	v.Requests = counted.Rate()
	v.Errors = counted.ErrorShare()
	v.Hosts = map[string]int{}
	for i := range one.Hosts {
		v.Hosts[one.Hosts[i].Word()]++
	}
}

func (s *Status) addService(one *snapshot.Service) {
	v := &Service{Prefix: one.Prefix}
	v.describe(one)
	j := serviceJudge{Service: one, now: s.snap.At, status: s}
	v.IsUnused = j.isUnused()
	v.HasRule = !v.IsUnused && one.Count(j.hasRuleAt) > 0
	v.IsDefault = v.HasRule && j.isDefault()
	problems := slices.Concat(j.problems(), j.balancerProblems(), j.wrongPrefixes())
	v.Worst = worst(problems)
	switch v.Health = v.Worst; {
	case v.Balancers == 0 && v.Health == OK:
		v.Health = NoBalancer
	case v.Reporting < v.Balancers: // A silent load balancer is listed only once.
		v.Health = v.Health.orWorse(Unknown)
	}
	s.Services = append(s.Services, v)
	s.add(problems...)
}

// Problems returns those of a service's visitors and hosts, where nothing is known about routes.
func Problems(one *snapshot.Service, now time.Time) []Problem {
	return serviceJudge{Service: one, now: now, status: &Status{snap: &snapshot.Snapshot{}, routes: &routeList{}}}.problems()
}

type serviceJudge struct {
	*snapshot.Service
	now    time.Time
	status *Status
}

func ofService(one *snapshot.Service, severity Health, what, action string) Problem {
	return Problem{Severity: severity, Service: one.Prefix, Text: what, Action: action, Kind: OfService, Subject: one.Prefix}
}

func (j serviceJudge) isUnused() bool {
	return len(j.Balancers) > 0 && j.Count(func(b *hoststate.Balancer) bool { return j.useAt(b) == unused }) == len(j.Balancers)
}

const (
	noBalancerRuns = "no load balancer is running"
	actionStart    = "Start HAProxy or nginx on the load balancer, and check its log."
)

func (j serviceJudge) problems() (all []Problem) {
	for b := range j.Reporting {
		if b.Stopped {
			what := "Load balancer " + b.Balancer() + ": " + b.Program() + " is not running"
			all = append(all, j.ofStopped(Degraded, what, b).at(origin{faultyBalancer, b.Balancer()}))
		}
	}
	isUnused := j.isUnused()
	if isUnused {
		all = append(all, j.unmatched()...)
	} else {
		all = slices.Concat(all, j.outages(), j.outOfReach(), j.overload(), j.stalledDeploys())
	}
	return slices.Concat(all, j.hostProblems(isUnused), j.status.routes.differences(j.Service, j.now))
}

// ofStopped returns a problem that ends when some load balancers are started.
func (j serviceJudge) ofStopped(severity Health, what string, stopped ...*hoststate.Balancer) Problem {
	p := Problem{Severity: severity, Service: j.Prefix, Text: what, Action: actionStart, Kind: OfBalancer}
	var machines groups[string, string] // by their programs
	for _, b := range stopped {
		if b.Kind == "haproxy" || b.Kind == "nginx" {
			machines.add(b.Kind, b.Name)
		}
	}
	var steps []string
	for program, names := range machines.all {
		const step = `Run "systemctl start %[1]s" on %[2]s. "journalctl -u %[1]s" there says why it has stopped.`
		steps = append(steps, fmt.Sprintf(step, program, Some(names)))
	}
	p.advice = strings.Join(steps, " ")
	return p
}

// balancerOrigins returns the load balancers of the service as origins.
func (j serviceJudge) balancerOrigins() (all []origin) {
	for b := range j.Reporting {
		all = append(all, origin{faultyBalancer, b.Balancer()})
	}
	return all
}

// outages says at which load balancers the visitors get no answers, or some of them, and why.
func (j serviceJudge) outages() (all []Problem) {
	if j.IsStopped() && !j.status.isHeldElsewhere(j.Service) && !j.isMisnamed() {
		what := "Requests to " + j.Label() + " fail: " + noBalancerRuns
		return []Problem{j.ofStopped(Outage, what, slices.Collect(j.Reporting)...).dueTo(j.balancerOrigins()...)}
	}
	var failing groups[string, string] // the load balancers, by the reason
	var harmless string
	for b := range j.Reporting {
		reason := outageAt(b, len(j.Entries))
		if reason == "" {
			continue
		}
		switch j.useAt(b) {
		case needed:
			failing.add(reason, b.Balancer())
		case spare:
			harmless = "its routes use their other service"
		case idleDefault:
			harmless = "only requests that match no route would go there"
		case unused:
		}
	}
	for reason, names := range failing.all {
		at := ""
		if len(names) < j.Count((*hoststate.Balancer).Runs) {
			at = " on " + strings.Join(names, ", ")
		}
		all = append(all, j.ofFailure(Outage, "Requests to "+j.Label()+" fail"+at+": "+reason))
	}
	switch {
	case all != nil:
	case harmless != "":
		all = append(all, j.ofFailure(Degraded, j.Label()+" has no healthy host; "+harmless))
	case j.CountVerdicts(traffic.Degraded) > 0:
		all = append(all, j.ofFailure(Degraded, j.Label()+": "+j.Traffic().ErrorShare()+" of requests failed in the last minute"))
	}
	return all
}

// outageAt says why a load balancer that runs answers no visitor; empty if it answers, or if nobody knows. The state of the hosts comes first:
// it names the cause, and is known without requests.
func outageAt(b *hoststate.Balancer, registered int) string {
	serving, working := b.Serving()
	switch {
	case b.Stopped:
		return ""
	case working > 0 || serving == 0 && !b.Complete:
		return countedOutage(b)
	case serving > 0 && b.IsProbed():
		return "no host accepts connections from the load balancer"
	case serving == 1:
		return "the only host fails the load balancer's health check"
	case serving > 1:
		return fmt.Sprintf("all %d hosts fail the load balancer's health check", serving)
	case registered == 0:
		return "no host is registered"
	}
	return "no host is in service"
}

// countedOutage says why the counters of a load balancer show an outage now; empty if they do not.
func countedOutage(b *hoststate.Balancer) string {
	switch t := b.Traffic; {
	case !b.Runs():
	case t.Verdict == traffic.Unrouted:
		return "no frontend routes to its backend; add use_backend or default_backend to HAProxy's configuration"
	case t.FailsNow() && t.Verdict == traffic.Hanging:
		return "requests hang and no host responds"
	case t.FailsNow():
		return "most requests end in a 5xx, a timeout or a failed connection"
	}
	return ""
}

// ofFailure returns the problem that requests to the service fail, or would. While some hosts work, those without requests are no cause.
func (j serviceJudge) ofFailure(severity Health, what string) Problem {
	p := ofService(j.Service, severity, what, j.action()).withRollback(j.status.rollbackFrom(j.Names()))
	if j.Healthy(j.now) > 0 {
		return p.dueTo(origin{servingHosts, j.Prefix})
	}
	if j.Count(hasWorkingHost) == 0 { // Otherwise the fault may lie between the hosts and one load balancer.
		p.advice = j.repairAdvice()
	}
	return p.dueTo(origin{lostHosts, j.Prefix})
}

func hasWorkingHost(b *hoststate.Balancer) bool {
	_, working := b.Serving()
	return b.Runs() && working > 0
}

// repairAdvice names the hosts that would end an outage: those that fail their checks, or else a drained one. It is empty for none.
func (j serviceJudge) repairAdvice() string {
	var broken []string
	undrain := ""
	for i := range j.Hosts {
		h := &j.Hosts[i]
		switch {
		case h.IsSilent:
		case h.IsDrained && hoststate.WantsTraffic(j.Entries[h.Name].Value):
			undrain = cmp.Or(undrain, fmt.Sprintf(`If a drained host is ready, run "registry undrain %s --all".`, j.drainTarget(h)))
		case !h.IsDrained && (h.Fails || h.Check != ""):
			broken = append(broken, h.Addr)
		}
	}
	if broken == nil {
		return undrain
	}
	const repair = `Start or repair the application on %s, and watch it with "registry hosts %s". %s`
	return strings.TrimSpace(fmt.Sprintf(repair, Some(broken), text.ShellWord(j.Label()), undrain))
}

// action returns what to do when requests to the service fail.
func (j serviceJudge) action() string {
	action := `Run "registry hosts %s", then fix or undrain the hosts. See docs/troubleshooting.md.`
	hint := ""
	switch {
	case j.isVacantDefault() && len(j.status.routes.leads) == 0 && len(j.status.snap.Services) > 1:
		return actionRoute + " Or start hosts of " + j.Label() + ", which gets the requests without a route."
	case len(j.Entries) == 0:
		action = `Start the hosts, and read "journalctl -u rollcall-host" there. A revoked host must join again.`
		if j.isDefault() && len(j.Hosts) == 0 && len(j.status.routes.leads) > 0 {
			action += actionUnwanted
		}
		return action
	case j.Healthy(j.now) > 0 && j.CountVerdicts(traffic.Failing, traffic.Hanging, traffic.Degraded) > 0:
		action = `Check the application's log on the hosts in "registry hosts %s".`
		hint = j.protocolHint()
	}
	return fmt.Sprintf(action, text.ShellWord(j.Label())) + hint
}

// syncGrace is how long a load balancer may be out of sync before that is a problem, as it is while it starts.
const syncGrace = 3 * time.Second

// balancerProblems says why it is unknown what some load balancers do with the hosts, or that they have been out of sync for long. A silent
// one is a problem of the whole cluster.
func (j serviceJudge) balancerProblems() (all []Problem) {
	isUnknown := func(h hoststate.Summary) bool { return h.Traffic == hoststate.Unknown }
	for i := range j.Balancers {
		b := &j.Balancers[i]
		add := func(severity Health, what, action string) {
			p := Problem{Severity: severity, Service: j.Prefix, Text: "Load balancer " + b.Balancer() + what, Action: action, Kind: OfBalancer}
			all = append(all, p.at(origin{faultyBalancer, b.Balancer()}))
		}
		switch v := b.Of(hoststate.Host{}); {
		case v.Reason == hoststate.Silent:
		case v.Reason == hoststate.Unreadable:
			add(Unknown, ": "+v.String(), "Use the same Rollcall version here as on the load balancer.")
		case b.Rejection != "" && v.State() != hoststate.Unknown:
			add(Degraded, ": "+text.Printable(b.Rejection), actionLbsync)
		case v.State() == hoststate.Unknown && slices.ContainsFunc(j.Hosts, isUnknown):
			add(Unknown, ": "+v.String(), actionLbsync)
		case !b.InSync && !b.Stopped && !b.Report.At.IsZero() && j.now.Sub(b.Report.At) > syncGrace:
			add(Degraded, " does not run its latest configuration", actionLbsync)
		}
	}
	return all
}
