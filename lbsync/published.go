package lbsync

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/live"
	"rollcall/lbsync/internal/reach"
	"rollcall/lbsync/internal/rejection"
	"rollcall/lbsync/refused"
	"rollcall/lbsync/serving"
)

// published is what others may ask of a target at any time.
type published struct {
	changed chan<- struct{} // one slot: what is reported of some target has changed
	probes  *reach.Checker  // add to the view what a balancer without checks does not know

	mu     sync.Mutex // guards what follows
	stats  TargetStats
	status TargetStatus
	view   serving.View
	// services are those of status.Services and of the view, in their order.
	services []*follow.Service
	delays   Histogram
	// stalled is set while a disk does not respond. Then the target is not in sync, whatever its latest round says.
	stalled      error
	stalledSince time.Time
	// What the balancer has rejected in the latest round, and when the operator's files were last checked.
	rejectedInRound, rejectedOnDisk rejection.Place
	// publicError is status.Error without the balancer's own words.
	publicError string
}

func newPublished(conf Target, services []*follow.Service, changed chan<- struct{}) *published {
	kind := conf.Driver.Kind()
	return &published{
		changed: changed, probes: reach.New(), services: services, stats: newTargetStats(conf.Config, kind), delays: newHistogram(changeBuckets),
		status: TargetStatus{Config: conf.Config, Kind: kind, Services: conf.Services, Since: time.Now()},
	}
}

func (p *published) setStalled(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if (err == nil) != (p.stalled == nil) {
		p.stalledSince = time.Now()
		notify.Wake(p.changed)
	}
	p.stalled = err
}

func (p *published) latestServices() []*follow.Service {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.services
}

// statusLocked returns the status with a stalled disk in it.
func (p *published) statusLocked() TargetStatus {
	out := p.status
	out.Rejection = p.rejectionLocked()
	if p.stalled != nil {
		if out.InSync {
			out.Since = p.stalledSince
		}
		out.InSync, out.Step, out.Error = false, StepWrite, p.stalled.Error()
	}
	return out
}

func (p *published) rejectionLocked() string {
	return cmp.Or(p.rejectedInRound, p.rejectedOnDisk).Describe(p.status.Kind)
}

// setRejectedOnDisk publishes a check of the operator's files, and reports whether its result is another one than before.
func (p *published) setRejectedOnDisk(at rejection.Place) bool {
	defer notify.Wake(p.changed)
	p.mu.Lock()
	defer p.mu.Unlock()
	isNew := at != p.rejectedOnDisk
	p.rejectedOnDisk = at
	return isNew
}

// failure returns why the latest round has failed, in words that every host may read; empty if it has not.
func (p *published) failure() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.publicError
}

// setBalancer publishes what a Sync has done and seen. Delays are the times that its changes took.
func (p *published) setBalancer(b *live.Balancer, o live.Outcome, delays []time.Duration) {
	seen, view := b.Latest(), b.View()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stats.Commands += uint64(seen.Commands)
	if o.Drift {
		p.stats.Drift++
	}
	if o.New {
		p.stats.Applied++
		p.status.Applied = b.Generation()
	}
	for _, d := range delays {
		p.delays.add(d)
	}
	p.stats.OldWorkers, p.stats.Leaving = seen.OldWorkers, view.Leaving()
	p.status.Stopped, p.view = seen.State == live.Stopped, view
}

// setView publishes a view that has changed between two rounds.
func (p *published) setView(view serving.View) {
	defer notify.Wake(p.changed)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.view = view
}

// setServices publishes other services, with a view that is arranged for them.
func (p *published) setServices(services []*follow.Service, view serving.View) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.services, p.status.Services, p.view = services, namesOf(services), view
}

func (p *published) setRefused(entries []refused.Entry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Refused = entries
}

// setReload publishes the end of a reload.
func (p *published) setReload(r live.Reload) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Reload = ReloadStatus{At: r.At, Took: r.Took, Reason: r.Reason}
	result := "success"
	if r.Err != nil {
		result, p.status.Reload.Error = "failure", r.Err.Error()
	}
	p.stats.Reloads[result]++
}

// setRound publishes the end of a round, with the step that has failed.
func (p *published) setRound(step Step, err error, rejected rejection.Place, desired, written, applied string) {
	defer notify.Wake(p.changed)
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	good := err == nil
	if p.status.InSync != good {
		p.status.InSync, p.status.Since = good, now
	}
	p.status.Step, p.status.Error = step, ""
	p.rejectedInRound = rejected
	p.publicError = ""
	if good {
		p.stats.LastSuccess = now
	} else {
		p.publicError = cmp.Or(rejected.Describe(p.status.Kind), rejection.Redact(err))
		p.status.Error = err.Error()
		p.stats.Failures[step]++
	}
	p.status.Desired, p.status.Written, p.status.Applied = desired, written, applied
	p.stats.Generation = applied
}

// succeed takes over what a previous target has published.
func (p *published) succeed(previous *published, view serving.View, services []string) {
	stats, delays := previous.snapshotStats()
	status := previous.latestStatus()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.probes = previous.probes
	p.rejectedInRound = previous.rejectedInRound
	p.rejectedOnDisk = previous.rejectedOnDisk
	p.publicError = previous.publicError
	p.stats, p.delays, p.status, p.view = stats, delays, status, view
	p.stalled, p.stalledSince = previous.stalled, previous.stalledSince // Nobody changes them any more.
	p.status.Services, p.status.Refused = services, nil                 // They are found again if they are still refused.
}

func (p *published) snapshotStatus() TargetStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := p.statusLocked()
	out.IncompleteReason = p.view.IncompleteReason
	out.Servers = make([]ServedStatus, 0, len(p.view.Hosts)) // [] in JSON, not null
	if out.ServersUnknown = p.view.Hosts == nil || p.view.Stale || out.Stopped; !out.ServersUnknown {
		for _, s := range p.probes.Mark(p.view).Hosts {
			out.Servers = append(out.Servers, ServedStatus{
				Service: s.Service, Addr: s.Addr, State: s.State, Leaving: s.Leaving, Sessions: s.Sessions,
				Health: s.Health, HealthReason: s.HealthReason, UnwantedTraffic: s.UnwantedTraffic,
			})
		}
	}
	return out
}

func (p *published) snapshotStats() (TargetStats, Histogram) {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := p.stats
	out.Failures, out.Reloads = maps.Clone(out.Failures), maps.Clone(out.Reloads)
	out.Working, out.InSync = p.workingLocked(), p.statusLocked().InSync
	return out, p.delays.clone()
}

// seen returns the latest view, and whether the balancer is stopped.
func (p *published) seen() (view serving.View, stopped bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.view, p.status.Stopped
}

// workingLocked returns how many hosts of each service work; nil if that is not known.
func (p *published) workingLocked() map[string]int {
	if p.view.Hosts == nil || p.view.Stale || p.status.Stopped {
		return nil
	}
	view := p.probes.Mark(p.view)
	return view.Working(p.status.Services)
}

// wasInSync reports whether any round has succeeded.
func (p *published) wasInSync() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.stats.LastSuccess.IsZero()
}

// latestStatus returns that of the latest round, without the servers.
func (p *published) latestStatus() TargetStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status
}

func (p *published) snapshotServices() (serving.View, TargetStatus, []*follow.Service) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.probes.Mark(p.view), p.statusLocked(), p.services
}

// hostsToProbe returns those that a balancer without checks has in service, or is about to get. So a new host has its result by the end of
// the reload.
func hostsToProbe(conf *Target, view serving.View, goal live.Goal) (all []reach.Subject) {
	if conf.Probed == nil {
		return nil
	}
	failsOpen := map[reach.Place]bool{} // of each host
	for _, h := range view.Hosts {
		if h.State == pool.Up && !h.Leaving {
			failsOpen[reach.Place{Service: h.Service, Addr: h.Addr}] = false
		}
	}
	for i, p := range goal.Pools {
		refs := follow.RefReader{Refs: goal.Snapshots[i].Refs}
		for _, server := range p.Servers {
			if ref, _ := refs.Find(server.Addr); server.State == pool.Up {
				failsOpen[reach.Place{Service: p.Name, Addr: server.Addr}] = ref.Open
			}
		}
	}
	var users []uint32
	if conf.Users != nil {
		users = conf.Users()
	}
	for at, isOpen := range failsOpen {
		if isProbed, mayDiffer := conf.Probed(at.Service); isProbed {
			all = append(all, reach.Subject{Place: at, MayDiffer: mayDiffer, MayBeBusy: isOpen, Users: users})
		}
	}
	return all
}
