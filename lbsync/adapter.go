package lbsync

import (
	"context"
	"errors"
	"net/netip"

	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/live"
)

// optional returns what implements an optional interface for a target: its driver, or else the driver that this one wraps.
func optional[T any](conf Target) (T, bool) {
	if d, can := conf.Driver.(T); can {
		return d, true
	}
	d, can := conf.Base.(T)
	return d, can
}

// An adapter makes a [live.Driver] of a target's driver, its optional interfaces and its hooks.
type adapter struct{ conf *Target }

func (a adapter) Sync(ctx context.Context, goal live.Goal, only []string) live.Observation {
	if a.conf.SetStandings != nil {
		standings := make(map[string]guard.Standing, len(goal.Snapshots))
		for _, snap := range goal.Snapshots {
			standings[snap.Pool.Name] = snap.Standing
		}
		a.conf.SetStandings(standings)
	}
	if a.conf.LimitSync != nil && only != nil {
		a.conf.LimitSync(only)
	}
	return observationOf(a.conf.Driver.Sync(ctx, goal.Text))
}

// observationOf returns the one state that a result stands for, and its evidence.
func observationOf(r SyncResult, err error) live.Observation {
	if err != nil {
		return live.Observation{State: live.Unreachable, Err: err, Busy: errors.Is(err, ErrBusy)}
	}
	seen := live.Observation{State: live.Current, Dynamic: r.Dynamic, Commands: r.Commands, Evidence: live.Evidence{
		Servers: r.Servers, Partial: r.Partial, RunsFile: r.RunsFile, OldWorkers: r.OldWorkers, OldTraffic: r.OldTraffic, IncompleteReason: r.IncompleteReason,
	}}
	switch {
	case r.Stopped:
		seen.State = live.Stopped
	case r.FileUnknown:
		seen.State = live.Unverified
	case !r.Running:
		seen.State = live.Unreachable
	case r.ReloadReason != "":
		seen.State, seen.Reason = live.NeedsReload, r.ReloadReason
	}
	return seen
}

func (a adapter) Reload(ctx context.Context) (func(context.Context) error, error) {
	return a.conf.Driver.Reload(ctx)
}

func (a adapter) MayServe(ctx context.Context, goal live.Goal) bool {
	plan, err := a.conf.Driver.Plan(ctx, goal.Text)
	return err != nil || plan.Running
}

func (a adapter) Restarted(ctx context.Context) bool {
	d, can := optional[RestartDetector](*a.conf)
	return can && d.Restarted(ctx)
}

func (a adapter) Alone(ctx context.Context) bool {
	d, can := optional[RestartDetector](*a.conf)
	return can && d.Alone(ctx)
}

func (a adapter) HealthChanged() bool {
	d, can := optional[HealthKeeper](*a.conf)
	return can && d.HealthChanged()
}

func (a adapter) Unbound() []netip.AddrPort {
	if d, can := optional[Binder](*a.conf); can {
		return d.Unbound()
	}
	return nil
}

func (a adapter) Cut(ctx context.Context, addr netip.AddrPort) (int, error) {
	if d, can := optional[Cutter](*a.conf); can {
		return d.Cut(ctx, addr)
	}
	return 0, nil
}

func (a adapter) HiddenMaster(ctx context.Context) (watched, runs bool) {
	if d, can := optional[HiddenWatcher](*a.conf); can {
		return d.HiddenMaster(ctx)
	}
	return false, false
}
