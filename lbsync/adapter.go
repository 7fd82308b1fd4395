package lbsync

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync/atomic"

	"rollcall/internal/model/reports"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/live"
)

// An adapter is the [live.Driver] of a target. It has all optional interfaces, so that no caller asks which ones a driver implements.
type adapter struct {
	conf *Target
	RestartDetector
	Binder
	HealthKeeper
	Cutter
	HiddenWatcher
	routeRenderer
	counter TrafficCounter // nil if the balancer counts nothing
	// rules are the operator's, as of the latest Sync. Any goroutine may read them.
	rules *atomic.Pointer[reports.Rules]
}

// A routeRenderer is a [Driver] that renders routes into its file.
type routeRenderer interface {
	// ForRouteRules returns an earlier file with all that the operator's route rules need.
	ForRouteRules(file []byte) []byte
	// Avoid reports whether the next rendering avoids the reason for which the balancer has refused a file.
	Avoid(refusal error) bool
	// DirectServices returns those that the operator's own rules lead to, with [route.AnyService] if there may be others. It is nil
	// if nothing is known.
	DirectServices() map[string]bool
}

func newAdapter(conf *Target) adapter {
	return adapter{
		conf: conf, RestartDetector: optional[RestartDetector](conf, noop{}), Binder: optional[Binder](conf, noop{}),
		HealthKeeper: optional[HealthKeeper](conf, noop{}), Cutter: optional[Cutter](conf, noop{}), HiddenWatcher: optional[HiddenWatcher](conf, noop{}),
		routeRenderer: optional[routeRenderer](conf, noop{}), counter: optional[TrafficCounter](conf, nil),
		rules: new(atomic.Pointer[reports.Rules]),
	}
}

// optional returns what implements an optional interface for a target: its driver, else the driver that this one wraps, else the fallback.
func optional[T any](conf *Target, fallback T) T {
	for _, d := range []Driver{conf.Driver, conf.Base} {
		if found, can := d.(T); can {
			return found
		}
	}
	return fallback
}

// noop stands in for the optional interfaces that a driver lacks.
type noop struct{}

func (noop) Restarted(context.Context) bool                    { return false }
func (noop) Alone(context.Context) bool                        { return false }
func (noop) Unbound() []netip.AddrPort                         { return nil }
func (noop) KeepServing(context.Context, *slog.Logger)         {}
func (noop) IgnoredChecks() map[string]string                  { return nil }
func (noop) HealthChanged() bool                               { return false }
func (noop) Cut(context.Context, netip.AddrPort) (int, error)  { return 0, nil }
func (noop) HiddenMaster(context.Context) (watched, runs bool) { return false, false }
func (noop) ForRouteRules(file []byte) []byte                  { return file }
func (noop) DirectServices() map[string]bool                   { return nil }
func (noop) Avoid(error) bool                                  { return false }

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
	seen := observationOf(a.conf.Driver.Sync(ctx, goal.Text))
	if a.conf.OwnRules != nil {
		a.rules.Store(a.conf.OwnRules())
	}
	return seen
}

// observationOf returns the one state that a result stands for, and its evidence.
func observationOf(r SyncResult, err error) live.Observation {
	if err != nil {
		return live.Observation{State: live.Unreachable, Err: err, Busy: errors.Is(err, ErrBusy)}
	}
	seen := live.Observation{
		State: live.Current, Dynamic: r.Dynamic, Commands: r.Commands,
		Servers: r.Servers, Partial: r.Partial, RunsFile: r.RunsFile, OldWorkers: r.OldWorkers, OldTraffic: r.OldTraffic, IncompleteReason: r.IncompleteReason,
		LacksFile: r.LacksFile,
	}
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
