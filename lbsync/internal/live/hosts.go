package live

import (
	"context"
	"slices"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/serving"
)

// hosts are those that a load balancer serves, or would serve again after a reload.
type hosts struct {
	serving.View
	replacedAt time.Time // when the file was replaced; zero: the previous one is forgotten
}

// rearrange changes the services. Nothing counts as confirmed until the next observation.
func (h *hosts) rearrange(from, to []*follow.Service) {
	refs := make(map[string]follow.Refs, len(from))
	for i, s := range from {
		refs[s.Name] = h.Refs[i]
	}
	h.Refs, h.Confirmed = make([]follow.Refs, len(to)), nil
	for i, s := range to {
		h.Refs[i] = refs[s.Name]
		delete(refs, s.Name)
	}
	for _, removed := range refs { // A report without that service would release its hosts, which the load balancer still has.
		if len(removed) > 0 {
			h.Stale = true
			h.IncompleteReason = "" // An incomplete view is reported even if it is stale.
		}
	}
}

// update takes an observation that began after the disk was read. If it shows no hosts, the earlier ones stay and are marked as stale, so that
// they are not reported.
func (h *hosts) update(seen Observation, goal, applied Goal, disk Disk) {
	runsGoal := applied.is(goal.Text)
	h.IncompleteReason, h.Stale = seen.IncompleteReason, false
	switch {
	case seen.State == Stopped:
		h.stop(goal, disk)
	case seen.LacksFile:
		h.Stale = true
	case seen.Servers != nil:
		h.Look(seen.Servers, goal.Pools)
		h.addFile(&disk.Installed, goal)
		h.addFile(disk.Next, goal)
		h.Confirm(goal.Snapshots)
	case !seen.RunsFile && seen.IncompleteReason != "":
		h.Stale = true
	case runsGoal && seen.State == NeedsReload:
		h.IncompleteReason, h.Stale = "the load balancer "+seen.Reason, true
	case runsGoal && seen.OldTraffic != nil:
		h.AssumeWith(goal.Pools, *seen.OldTraffic)
		h.Confirm(goal.Snapshots)
	case runsGoal:
		h.Assume(goal.Pools, seen.OldWorkers)
		h.Confirm(goal.Snapshots)
	case applied.is(disk.Installed.Text): // A pending change must not hold up the waits for earlier ones, or for other services.
		if seen.OldTraffic != nil && applied.Pools != nil { // After a change of the services they are unknown, and the hosts stay.
			h.AssumeWith(applied.Pools, *seen.OldTraffic)
		}
		h.ConfirmUnchanged(goal.Snapshots, goal.Pools, applied.Pools)
	}
}

// addFile adds the removed hosts that a file still has.
func (h *hosts) addFile(f *File, goal Goal) {
	if f != nil && !goal.is(f.Text) {
		h.AddFile(f.Pools, f.Known, goal.Pools)
	}
}

// stop takes the hosts of the installed file, which the load balancer would serve after a start.
func (h *hosts) stop(goal Goal, disk Disk) {
	switch isGoal := goal.is(disk.Installed.Text); {
	case disk.Next != nil || !isGoal && !disk.Installed.Known:
		h.IncompleteReason, h.Stale = serving.ReasonOldFile, true
	case isGoal:
		h.Stop(goal.Pools)
		h.UpdateRefs(goal.Snapshots)
		h.Confirm(goal.Snapshots)
	default:
		h.Stop(disk.Installed.Pools)
	}
}

// forgetPreviousFile drops what only an earlier file says of the hosts, once a process that has read it would have loaded it. A Sync is due if
// there may be such a process, or if one of these hosts had requests.
func (h *hosts) forgetPreviousFile(ctx context.Context, o Options, goal Goal, loadTime time.Duration) (syncIsDue, changed bool) {
	if h.replacedAt.IsZero() || time.Since(h.replacedAt) < loadTime {
		return false, false
	}
	if disk := o.Disk(); disk.Next != nil || !goal.is(disk.Installed.Text) {
		return false, false
	}
	h.replacedAt = time.Time{}
	switch {
	case !h.HasFormerFile():
		return false, false
	case !o.Driver.Alone(ctx):
		return true, false
	}
	return h.ForgetFormerFile(), true
}

// isAsked reports whether a service has a drain mark or a question that is not confirmed yet: somebody waits for the load balancer.
func (h *hosts) isAsked(service int, now follow.Snapshot) bool {
	return service >= len(h.Confirmed) || slices.ContainsFunc(now.Confirms, func(id string) bool { return !slices.Contains(h.Confirmed[service], id) })
}

// fileIsAwaited reports whether a service with a drain mark or a question has a host that only a file can bring requests.
func (h *hosts) fileIsAwaited(goal Goal) bool {
	for _, snap := range goal.Snapshots {
		isInFile := func(s serving.Host) bool { return s.UnwantedTraffic == reports.FromFile && s.Service == snap.Pool.Name }
		if len(snap.Confirms) > 0 && slices.ContainsFunc(h.Hosts, isInFile) {
			return true
		}
	}
	return false
}

// unsettled returns the services with a host that changes by itself: it finishes its requests, or its next check decides on it.
func (h *hosts) unsettled() (services []string) {
	for i := range h.Hosts {
		if s := &h.Hosts[i]; s.IsFinishing() || s.AwaitsCheck() {
			services = append(services, s.Service)
		}
	}
	return services
}

// marks returns a function that returns the mark that drains a host; the zero value for none.
func (h *hosts) marks(services []*follow.Service) func(serving.Host) drain.Mark {
	return func(host serving.Host) (m drain.Mark) {
		if i := slices.IndexFunc(services, func(s *follow.Service) bool { return s.Name == host.Service }); i >= 0 {
			if at, known := h.Refs[i].Search(host.Addr); known {
				m, _ = services[i].MarkOf(h.Refs[i][at])
			}
		}
		return m
	}
}
