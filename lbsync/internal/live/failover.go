package live

import (
	"slices"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/timing"
)

// HasRegisteredHost reports whether a host is up and registered. One that is only held may be gone.
func HasRegisteredHost(snap follow.Snapshot) bool {
	return slices.ContainsFunc(snap.Pool.Servers, func(s pool.Server) bool {
		return s.State == pool.Up && snap.Standing.Registrations[s.Addr] == 0
	})
}

// isFailover reports whether the goal has a host for a service that runs without one.
func isFailover(applied, goal Goal) bool {
	if len(applied.Pools) != len(goal.Pools) {
		return false
	}
	for i := range applied.Pools {
		if !HasRegisteredHost(applied.Snapshots[i]) && HasRegisteredHost(goal.Snapshots[i]) {
			return true
		}
	}
	return false
}

// failoverAt returns when the pending reload may begin if it is a failover. It can follow the last reload directly, but the two of them
// take their share of PerMinute. Failovers that used that up would stop all other changes for the rest of the minute.
func (r *reloads) failoverAt() time.Time {
	n := len(r.ends)
	switch {
	case !r.pace.Hurry || r.failed > 0:
		return r.at
	case n < 2:
		return time.Time{}
	}
	at := r.ends[n-2].Add(2 * time.Minute / time.Duration(r.pace.PerMinute))
	return timing.Earlier(r.at, at)
}
