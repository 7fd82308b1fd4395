package lbsync

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/traffic"
	"rollcall/lbsync/follow"
)

// A Step is a part of a round that can fail.
type Step string

// The steps, in their order.
const (
	StepRender  Step = "render"
	StepRuntime Step = "runtime"
	StepWrite   Step = "write"
	StepCheck   Step = "check"
	StepReload  Step = "reload"
	StepVerify  Step = "verify"
)

// Steps lists all steps, for metrics that show each of them from the start.
func Steps() []Step {
	return []Step{StepRender, StepRuntime, StepWrite, StepCheck, StepReload, StepVerify}
}

// Stats are counters and states of a Syncer at one moment.
type Stats struct {
	Registry follow.RegistryStats
	// ReportsFailing is true if the latest attempt to publish a report has failed.
	ReportsFailing bool
	// FeedsLoading is true if there is no target, and the feeds do not answer yet.
	FeedsLoading bool
	// Services are in the order of their names, without the retired ones.
	Services []follow.ServiceStats
	// Targets are in the order of the configuration.
	Targets []TargetStats
	// Changes are the delays from a change in the registry until a balancer was seen to serve it, by kind of balancer,
	// in seconds.
	Changes map[string]Histogram
}

// WithoutKeys returns stats that have no names of keys: services that have their names from the registry are added up under that of
// lbsync.yaml.
func (s Stats) WithoutKeys() Stats {
	services := s.Services
	s.Services = nil
	sums := map[string]int{} // the place of each pattern
	s.Targets = slices.Clone(s.Targets)
	for i, t := range s.Targets {
		s.Targets[i].Working, s.Targets[i].Traffic = map[string]int{}, map[string]traffic.Stats{}
		for _, svc := range services {
			if counted, there := t.Traffic[svc.Name]; there {
				name := cmp.Or(svc.Pattern, svc.Name)
				s.Targets[i].Traffic[name] = s.Targets[i].Traffic[name].Plus(counted)
			}
			if n, there := t.Working[svc.Name]; there {
				s.Targets[i].Working[cmp.Or(svc.Pattern, svc.Name)] += n
			}
		}
	}
	for _, svc := range services {
		at, added := sums[svc.Pattern]
		if svc.Pattern != "" && added {
			s.Services[at].Add(svc)
			continue
		}
		if svc.Pattern != "" {
			sums[svc.Pattern], svc.Name = len(s.Services), svc.Pattern
		}
		s.Services = append(s.Services, svc)
	}
	return s
}

// TargetStats describes one file.
type TargetStats struct {
	// Config is the path and Kind the balancer, "haproxy" or "nginx".
	Config, Kind string
	// InSync tells whether the last round ended with the balancer running what the pools ask for.
	InSync bool
	// LastSuccess is the end of the latest successful round; zero if there was none.
	LastSuccess time.Time
	// Applied counts changes that the balancer was seen to take.
	Applied uint64
	// Failures counts rounds that failed, by step; every step is there.
	Failures map[Step]uint64
	// Reloads counts the reloads by result, "success" or "failure"; both are there.
	Reloads map[string]uint64
	// Commands counts runtime commands that changed something. Drift counts the rounds in which they repaired a change
	// by somebody else.
	Commands, Drift uint64
	// OldWorkers counts processes that still finish connections with an earlier configuration. Leaving counts removed
	// servers that still have sessions.
	OldWorkers, Leaving int
	// Working counts, by service, the servers that get requests and are not known to fail the balancer's checks. It is nil while the balancer
	// cannot be seen.
	Working map[string]int
	// Traffic has what the balancer has counted, by service. It is nil for one that does not count, or cannot be seen.
	Traffic map[string]traffic.Stats
	// Generation names the applied file; empty while it is not known.
	Generation string
	// Routes is nil if the balancer takes none.
	Routes *RouteStats
}

// RouteStats counts the routes of one balancer.
type RouteStats struct {
	// Count is how many it has, and Problems how many it does not run as the registry has them.
	Count, Problems int
	// Applied is false while lbsync fails to read or apply routes.
	Applied bool
}

func newTargetStats(config, kind string) TargetStats {
	s := TargetStats{
		Config: config, Kind: kind,
		Failures: map[Step]uint64{}, Reloads: map[string]uint64{"success": 0, "failure": 0},
	}
	for _, step := range Steps() {
		s.Failures[step] = 0
	}
	return s
}

// Stats returns a snapshot. It may be called at any time, from any goroutine.
func (s *Syncer) Stats() Stats {
	stats := Stats{Registry: s.follower.RegistryStats(), ReportsFailing: s.reporting.failure() != ""}
	stats.FeedsLoading = s.feedsAreLoading()
	retired := map[string]bool{}
	for _, svc := range s.follower.All() {
		if retired[svc.Name] = svc.IsRetired(); !retired[svc.Name] {
			stats.Services = append(stats.Services, svc.Stats())
		}
	}
	stats.Changes = map[string]Histogram{}
	for _, t := range s.targets {
		target, delays := t.published.snapshotStats()
		maps.DeleteFunc(target.Working, func(service string, _ int) bool { return retired[service] })
		target.Traffic = t.traffic.stats()
		maps.DeleteFunc(target.Traffic, func(service string, _ traffic.Stats) bool { return retired[service] })
		if routes := t.router.Status(); routes != nil {
			target.Routes = &RouteStats{routes.Count, len(routes.Problems) + routes.MoreProblems, routes.Error == ""}
		}
		stats.Targets = append(stats.Targets, target)
		stats.Changes[target.Kind] = stats.Changes[target.Kind].plus(delays)
	}
	for i, svc := range stats.Services {
		svc.Rejected[pool.ReasonRefused] = s.countRefused(svc.Name)
		stats.Services[i].Preserving = svc.Preserving || s.ignoredChecks(svc.Name) != ""
	}
	return stats
}

// countRefused returns how many entries of a service some balancer refuses.
func (s *Syncer) countRefused(service string) int {
	refused := map[netip.AddrPort]bool{}
	for _, t := range s.targets {
		for _, r := range t.published.latestStatus().Refused {
			if r.Service == service {
				refused[r.Addr] = true
			}
		}
	}
	return len(refused)
}

// A Histogram counts durations, in seconds.
type Histogram struct {
	Count uint64
	// Sum is the sum of all, in seconds.
	Sum float64
	// Buckets count those up to each bound, the smaller ones included.
	Buckets map[float64]uint64
}

// changeBuckets are the bounds for changes, in seconds. The lowest suit runtime commands, the highest delayed reloads.
var changeBuckets = []float64{.005, .01, .025, .05, .1, .2, .3, .5, 1, 1.5, 2.5, 5, 10, 30}

func newHistogram(bounds []float64) Histogram {
	h := Histogram{Buckets: make(map[float64]uint64, len(bounds))}
	for _, b := range bounds {
		h.Buckets[b] = 0
	}
	return h
}

// add counts a duration. A negative one, caused by different clocks, counts as 0.
func (h *Histogram) add(d time.Duration) {
	v := max(d, 0).Seconds()
	h.Count++
	h.Sum += v
	for b := range h.Buckets {
		if v <= b {
			h.Buckets[b]++
		}
	}
}

func (h Histogram) clone() Histogram {
	h.Buckets = maps.Clone(h.Buckets)
	return h
}

// plus returns the sum of two histograms with the same bounds. The first may be empty.
func (h Histogram) plus(o Histogram) Histogram {
	sum := o.clone()
	sum.Count += h.Count
	sum.Sum += h.Sum
	for b, n := range h.Buckets {
		sum.Buckets[b] += n
	}
	return sum
}
