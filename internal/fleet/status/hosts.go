package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/healthcheck"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/traffic"
)

// followTime is how long after a change load balancers may differ: one is always the first.
const followTime = 2 * time.Second

// IsFollowed reports whether all load balancers do with a host what the registry asks, or have not had the time yet.
func IsFollowed(s *snapshot.Service, h *hoststate.Summary, now time.Time) bool {
	wanted := 0
	if h.State == hoststate.WordUp {
		wanted = s.Count(func(b *hoststate.Balancer) bool { return b.Runs() && !b.Excludes(h.Name) })
	}
	return s.Serving(h.Name) == wanted || now.Sub(h.Since) < followTime
}

// outlierFault is the same for all outliers, so that they are one problem.
const outlierFault = "in service with a lowered weight"

// unservedFault begins the fault of a host that works, and that the load balancers lack.
const unservedFault = "no load balancer reports that it sends requests there: "

// Fault says what is wrong with a host. It is empty for one that works, or is out of service on purpose.
func Fault(s *snapshot.Service, h *hoststate.Summary, now time.Time) string {
	switch {
	case h.IsDrained:
	case h.IsSilent:
		return "no heartbeat"
	case h.State == hoststate.WordRejected:
		return "entry rejected: " + h.Note
	case h.Fails:
		return "the load balancer's health check fails"
	case h.State == hoststate.WordDown:
		return "down according to its own health check"
	case h.State == hoststate.WordHeld && now.Sub(h.Since) >= followTime:
		return h.Note
	case h.State != hoststate.WordUp:
	case h.IsOutlier:
		return outlierFault
	case h.Note != "":
		return h.Note
	case s.Serving(h.Name) == 0 && !IsFollowed(s, h, now):
		running := slices.IndexFunc(s.Balancers, func(b hoststate.Balancer) bool { return b.Runs() })
		return unservedFault + whyDiffers(&s.Balancers[running])
	case failsRequests(s, h):
		return traffic.HostFault
	}
	return ""
}

// failsRequests reports whether a load balancer that serves a host has found it failing, while none says that of the whole service.
func failsRequests(s *snapshot.Service, h *hoststate.Summary) bool {
	found := func(b *hoststate.Balancer) bool {
		return b.IsCounted() && b.Traffic.Hosts[b.AddressOf(h)].Failing && b.Has(h.Name)
	}
	return s.Count(found) > 0 && s.CountVerdicts(traffic.Failing, traffic.Hanging) == 0
}

// hostProblems names the hosts that do not work, those with the same fault together. In a service that nothing leads to, only an entry that
// cannot be used is one, or a host that gets requests all the same and fails them.
func (j serviceJudge) hostProblems(isUnused bool) (all []Problem) {
	var faulty groups[string, *hoststate.Summary]
	isShort := j.isShort()
	for i := range j.Hosts {
		h := &j.Hosts[i]
		if h.IsBusy { // That is a problem of the service.
			continue
		}
		isOver := h.State == hoststate.WordMissing && (!isShort || j.Missing[h.Name].IsReplaced)
		fault := Fault(j.Service, h, j.now)
		if fault != "" && !isOver && (!isUnused || h.State == hoststate.WordRejected || fault == traffic.HostFault || h.IsOutlier) {
			faulty.add(fault, h)
		}
	}
	for fault, hosts := range faulty.all {
		if fault == outlierFault {
			all = append(all, j.ofOutliers(hosts))
			continue
		}
		p := j.ofHosts(hosts, j.hostAction(hosts[0], fault))
		switch p.Text += ": " + fault; {
		case hosts[0].IsSilent:
			latest := slices.MaxFunc(hosts, func(a, b *hoststate.Summary) int { return a.Since.Compare(b.Since) })
			p.Text, p.Kind = p.Text+" since "+text.Clock(latest.Since, j.now), j.kindOfLoss(hosts)
			p.origins = append(p.origins, origin{absentMachine, machinesOf(hosts)})
		case strings.HasPrefix(fault, unservedFault):
			p = p.dueTo(j.balancerOrigins()...)
		case hosts[0].Check != "" && !slices.ContainsFunc(hosts, func(h *hoststate.Summary) bool { return h.Check != hosts[0].Check }):
			p.Text += " (" + hosts[0].Check + ")"
		}
		all = append(all, p)
	}
	return all
}

// machinesOf returns the names of the machines on which some hosts run.
func machinesOf(hosts []*hoststate.Summary) string {
	names := make([]string, len(hosts))
	for i, h := range hosts {
		names[i], _, _ = strings.Cut(h.Name, hoststate.ContainerSeparator)
	}
	return strings.Join(slices.Compact(names), " ")
}

// ofOutliers returns the problem of the hosts with a lowered weight.
func (j serviceJudge) ofOutliers(hosts []*hoststate.Summary) Problem {
	names := make([]string, len(hosts))
	for i, h := range hosts {
		names[i] = h.Name
	}
	action := j.hostAction(hosts[0], traffic.HostFault)
	if hoststate.IsOnlyLate(j.Balancers, names[0]) {
		action = "Compare a page from " + hosts[0].Addr + " with one from a quicker host, whose answers may be empty or wrong."
	}
	p := j.ofHosts(hosts, action+" The weight returns by itself once the host answers like the others.")
	p.Text += ": " + hoststate.DescribeOutliers(j.Balancers, names...)
	return p
}

// overload says that hosts keep their requests although they are too busy for their checks.
func (j serviceJudge) overload() []Problem {
	busy := slices.DeleteFunc(slices.Clone(j.Hosts), func(h hoststate.Summary) bool { return !h.IsBusy })
	if len(busy) == 0 {
		return nil
	}
	what := fmt.Sprintf("%s is overloaded: the health check fails on %d of %s (%s), but requests continue",
		j.Label(), len(busy), text.Count(len(j.Entries), "host"), busy[0].Check)
	action := "Add hosts or workers, or find what slows the application down, such as its database."
	if strings.HasPrefix(busy[0].Check, healthcheck.TooManyRequests) {
		action = "Add hosts, or exempt the check's path from the application's rate limit."
	}
	return []Problem{ofService(j.Service, Degraded, what, action).at(origin{lostHosts, j.Prefix}, origin{servingHosts, j.Prefix})}
}

// isShort reports whether the missing hosts that nothing has replaced have cost the service its redundancy, or half of its hosts.
func (j serviceJudge) isShort() bool {
	lost := 0
	for name, last := range j.Missing {
		if h := j.Host(name); !last.IsReplaced && h != nil && h.IsSilent {
			lost++
		}
	}
	return lost > 0 && j.Redundancy(j.now) <= lost
}

// minMassLoss is the fewest hosts whose loss is worth waking somebody while visitors are still served.
const minMassLoss = 3

// kindOfLoss says whether some hosts without heartbeats were most of their service. Load balancers must confirm that: a node that is cut
// off also misses the heartbeats of hosts that work.
func (j serviceJudge) kindOfLoss(silent []*hoststate.Summary) Kind {
	lost := 0
	for _, h := range silent {
		if h.State == hoststate.WordMissing || h.Fails {
			lost++
		}
	}
	isServed := j.Count((*hoststate.Balancer).Runs) > 0 || j.status.isHeldElsewhere(j.Service)
	if lost >= minMassLoss && isServed && lost > j.Redundancy(j.now) {
		return OfLostHosts
	}
	return OfMissingHost
}

// ofHosts returns a problem whose text names some hosts.
func (j serviceJudge) ofHosts(hosts []*hoststate.Summary, action string) Problem {
	names := make([]string, len(hosts))
	for i, h := range hosts {
		names[i] = j.HostLabel(h.Name)
	}
	p := Problem{Severity: Degraded, Service: j.Prefix, Text: Some(names), Action: action, Kind: OfHost, Subject: j.Key(hosts[0].Name)}
	if slices.ContainsFunc(hosts, func(h *hoststate.Summary) bool { return j.Serving(h.Name) > 0 }) {
		return p.at(origin{lostHosts, j.Prefix}, origin{servingHosts, j.Prefix})
	}
	return p.at(origin{lostHosts, j.Prefix})
}

func (j serviceJudge) hostAction(h *hoststate.Summary, fault string) string {
	name := text.ShellWord(j.HostLabel(h.Name))
	switch {
	case h.IsSilent:
		const action = `Check the host with "registry why %[1]s", or add another. If it is retired, run "registry drain %[1]s --for 24h".`
		return fmt.Sprintf(action, name)
	case h.Rejection == pool.ReasonLoopback:
		return "Do that, or join its machine as a load balancer too. See docs/hosts.md#one-machine-with-all-roles."
	case h.State == hoststate.WordRejected:
		return fmt.Sprintf(`Correct the registration, or run "registry rm %s".`, text.ShellWord(j.Key(h.Name))) // It takes only keys.
	case h.IsHung:
		return fmt.Sprintf("Restart the application on %s, or find what it waits for, such as a lock or its database.", h.Addr)
	case h.Fails, h.State == hoststate.WordDown, fault == traffic.HostFault:
		return fmt.Sprintf(`Check the application on %s, or run "registry drain %s".`, h.Addr, name)
	}
	return fmt.Sprintf(`Run "registry why %s", and "registry lbsync explain %[1]s" on the load balancer.`, name)
}

// Differences says which load balancers do not do what the registry asks, and why, if others do.
func Differences(s *snapshot.Service, now time.Time) []Problem {
	return new(routeList).differences(s, now)
}

// differences is [Differences] with the knowledge of which load balancers are starting. Those may lack hosts.
func (l *routeList) differences(s *snapshot.Service, now time.Time) (all []Problem) {
	var disputed []*hoststate.Summary
	running := s.Count((*hoststate.Balancer).Runs)
	for i := range s.Hosts {
		if n := s.Serving(s.Hosts[i].Name); n != 0 && n != running && !IsFollowed(s, &s.Hosts[i], now) {
			disputed = append(disputed, &s.Hosts[i])
		}
	}
	for b := range s.Reporting {
		r := l.reportOf(b)
		isStarting := r != nil && r.Starting
		for _, verb := range []struct {
			words    string
			isWanted bool
		}{{" does not serve ", true}, {" still serves ", false}} {
			hosts := slices.DeleteFunc(slices.Clone(disputed), func(h *hoststate.Summary) bool {
				isOutOfReach := verb.isWanted && b.Excludes(h.Name)
				return b.Stopped || isOutOfReach || (h.State == hoststate.WordUp) != verb.isWanted || b.Has(h.Name) == verb.isWanted
			})
			isExcused := isStarting && verb.isWanted
			if len(hosts) > 0 && !isExcused {
				j := serviceJudge{Service: s}
				p := j.ofHosts(hosts, j.hostAction(hosts[0], Fault(s, hosts[0], now)))
				p.Text = b.Balancer() + verb.words + p.Text + ": " + whyDiffers(b)
				all = append(all, p.dueTo(origin{faultyBalancer, b.Balancer()}))
			}
		}
	}
	return all
}

// whyDiffers says why a load balancer does not do what the registry asks.
func whyDiffers(b *hoststate.Balancer) string {
	switch {
	case b.IncompleteReason != "":
		return b.IncompleteReason
	case !b.InSync && b.Rejection != "":
		return b.Rejection
	case !b.InSync:
		return `it is not running its latest configuration; run "registry lbsync status" there for details`
	}
	return `run "registry lbsync explain" there for details`
}
