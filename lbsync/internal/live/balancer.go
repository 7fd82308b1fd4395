package live

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/serving"
	"rollcall/lbsync/timing"
)

const (
	// gapPerServer is ten times what HAProxy takes to load a server.
	gapPerServer = 150 * time.Microsecond
	// maxBusy is how long a change waits for a busy load balancer before a reload brings it.
	maxBusy = 2 * time.Minute
)

var errNoAnswer = errors.New("the load balancer is not responding")

// Options are what a [Balancer] needs. All are required.
type Options struct {
	Driver Driver
	// Disk returns the files as they were read last.
	Disk   func() Disk
	Pace   timing.Pace
	Delays timing.Delays
	Log    *slog.Logger
}

// A Balancer is a running load balancer as far as it is known. One goroutine at a time uses it.
type Balancer struct {
	o        Options
	services []*follow.Service

	goal    Goal // of the latest Sync
	applied Goal // what it runs; without a text: unknown
	state   State
	cause   error // why it is unreachable, or needs a reload
	latest  Observation

	readAllAt  time.Time // when all its servers were last read
	isSuspect  bool      // whether something has happened since then that may concern any of them
	incomplete int       // observations in a row that did not show everything, as while somebody reloads it
	busySince  time.Time // zero: it has answered in time

	hosts     hosts
	reloads   reloads
	finishing finishing
}

// New returns a Balancer of which nothing is known yet.
func New(o Options, services []*follow.Service) *Balancer {
	b := &Balancer{o: o, reloads: reloads{pace: o.Pace.WithDefaults()}}
	b.SetServices(services)
	return b
}

// SetServices says which services the next goals have, in their order.
func (b *Balancer) SetServices(services []*follow.Service) {
	b.hosts.rearrange(b.services, services)
	b.services, b.goal, b.applied.Pools = services, Goal{}, nil
}

// Succeed takes over what another Balancer knows of the same load balancer.
func (b *Balancer) Succeed(previous *Balancer) {
	services := b.services
	b.services, b.applied, b.hosts = previous.services, previous.applied, hosts{View: previous.hosts.View}
	b.reloads.ends, b.reloads.failed = previous.reloads.ends, previous.reloads.failed
	b.SetServices(services)
}

// State returns the state after the latest Sync. Cause says why the load balancer is unreachable or needs a reload.
func (b *Balancer) State() (state State, cause error) { return b.state, b.cause }

// Latest returns the latest observation.
func (b *Balancer) Latest() Observation { return b.latest }

// View returns the hosts that it serves.
func (b *Balancer) View() serving.View { return b.hosts.View }

// Generation returns that of the file that it runs; empty for unknown.
func (b *Balancer) Generation() string { return b.applied.Generation }

// An Outcome is what a Sync has done.
type Outcome struct {
	// Applied is true if the load balancer runs the goal, and New if it did not before.
	Applied, New bool
	// Drift is true if commands have repaired a change by somebody else.
	Drift bool
}

// Sync brings the load balancer to a goal as far as that needs no reload, and finds its state. An unreachable or unverified one needs a reload
// if that may bring it the goal.
func (b *Balancer) Sync(ctx context.Context, goal Goal) Outcome {
	wasStopped := b.latest.State == Stopped
	b.observe(ctx, goal)
	b.state, b.cause = b.judge(wasStopped)
	return b.conclude(ctx)
}

// Confirm is Sync after a reload that has worked. The goal counts as applied, also if the error says that the servers still differ.
func (b *Balancer) Confirm(ctx context.Context) (Outcome, error) {
	b.observe(ctx, b.goal)
	b.state, b.cause = Unverified, nil
	err := b.latest.Err
	switch b.latest.State {
	case Current:
		b.state = Current
	case NeedsReload:
		err = errors.New("after the reload: " + b.latest.Reason)
	default:
	}
	return b.conclude(ctx), err
}

// observe has the driver change and read the servers.
func (b *Balancer) observe(ctx context.Context, goal Goal) {
	began := time.Now()
	seen := b.o.Driver.Sync(context.WithoutCancel(ctx), goal, b.scope(goal, began))
	now := time.Now()
	b.finishing.polled(now.Sub(began))
	if seen.Err != nil {
		seen.Evidence = Evidence{OldWorkers: b.latest.OldWorkers, IncompleteReason: "failed to query the load balancer: " + seen.Err.Error()}
	}
	b.goal, b.latest = goal, seen
	if !seen.Partial {
		b.readAllAt, b.isSuspect = now, false
	}
	if !seen.Busy {
		b.busySince = time.Time{}
	} else if b.busySince.IsZero() {
		b.busySince = now
	}
	if b.incomplete++; seen.IncompleteReason == "" {
		b.incomplete = 0
	}
	b.hosts.update(seen, goal, b.applied, b.o.Disk())
}

// scope returns the services that a Sync has to compare: those that change, and those with a host that is about to. It returns nil for all.
// A machine is stopped on the answer to a drain or a question, so these need all.
func (b *Balancer) scope(goal Goal, now time.Time) (names []string) {
	isSettled := b.state == Current && b.latest.Dynamic && b.incomplete == 0 && !b.isSuspect && len(b.goal.Pools) == len(goal.Pools)
	if !isSettled || now.Sub(b.readAllAt) >= b.driftInterval() {
		return nil
	}
	names = b.hosts.unsettled()
	for i, p := range goal.Pools {
		if b.hosts.isAsked(i, goal.Snapshots[i]) {
			return nil
		}
		if !p.Equal(b.goal.Pools[i]) {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// judge returns the state that follows from the latest observation and from what was applied before.
func (b *Balancer) judge(wasStopped bool) (State, error) {
	seen, same := b.latest, b.applied.is(b.goal.Text)
	isBusy := !b.busySince.IsZero() && time.Since(b.busySince) < maxBusy
	switch {
	case seen.State == NeedsReload:
		return NeedsReload, errors.New(seen.Reason)
	case seen.State == Unverified && b.applied.Text == nil && b.goal.is(b.o.Disk().Installed.Text):
		return NeedsReload, errors.New("lbsync cannot verify that the load balancer has loaded the file")
	case seen.State == Unverified && !same:
		return NeedsReload, errors.New("the file has changed")
	case seen.State != Unreachable:
		return seen.State, nil
	case seen.Err != nil && (same || isBusy):
		return Unreachable, seen.Err
	case seen.Err != nil:
		return NeedsReload, errors.New(seen.IncompleteReason)
	case same || wasStopped: // It may be starting or stopping; loading the same file again would not help.
		return Unreachable, errNoAnswer
	}
	return NeedsReload, errNoAnswer
}

// conclude records what follows from the state.
func (b *Balancer) conclude(ctx context.Context) (o Outcome) {
	same := b.applied.is(b.goal.Text)
	if o.Drift = same && b.latest.Commands > 0; o.Drift {
		b.o.Log.Warn("drift repaired", "commands", b.latest.Commands)
	}
	switch b.state {
	case Stopped:
		b.applied = Goal{}
	case Current, Unverified:
		b.applied, o.Applied, o.New = b.goal, true, !same
		b.reloads.cancel()
		b.hosts.UpdateRefs(b.goal.Snapshots)
		if b.latest.Servers == nil { // Otherwise the observation has shown them.
			b.hosts.update(b.latest, b.goal, b.applied, b.o.Disk())
		}
	default:
	}
	showsSessions := b.latest.Servers != nil || b.applied.is(b.goal.Text) || b.latest.OldTraffic != nil && b.applied.is(b.o.Disk().Installed.Text)
	if !b.hosts.Stale {
		b.finishing.update(time.Now(), b.hosts.Hosts, b.hosts.marks(b.services))
		if showsSessions {
			b.finishing.cut(ctx, b.o, b.hosts.Hosts)
		}
	}
	return o
}

// is reports whether there is a goal, and it has that text.
func (g Goal) is(text []byte) bool { return g.Text != nil && bytes.Equal(g.Text, text) }

// Pause returns the time until the next Sync if nothing changes.
func (b *Balancer) Pause(now time.Time) time.Duration {
	pause := b.o.Delays.Drift
	switch d := b.o.Delays; {
	case b.hosts.IsAwaited():
		pause = b.finishing.pause(now, d)
	case b.hosts.AwaitsCheck(): // Somebody may wait for the next one.
		pause = min(pause, 2*d.LeavingCheck)
	case b.incomplete > 0:
		pause = min(pause, d.Retry(b.incomplete))
	}
	pause = max(pause, b.PollGap())
	if b.latest.Partial {
		return min(pause, max(b.readAllAt.Add(b.driftInterval()).Sub(now), b.o.Delays.LiveGap))
	}
	return pause
}

// PollGap returns the shortest time between two polls: with thousands of servers, a poll keeps both sides busy.
func (b *Balancer) PollGap() time.Duration {
	return time.Duration(pool.CountServers(b.goal.Pools)) * gapPerServer
}

// driftInterval is the time after which all servers are read again.
func (b *Balancer) driftInterval() time.Duration { return max(b.o.Delays.Drift, b.PollGap()) }

// Watch finds out at little cost whether a Sync is due before the pause is over, and whether the view has changed by itself.
func (b *Balancer) Watch(ctx context.Context) (syncIsDue, viewChanged bool) {
	if b.o.Driver.Restarted(ctx) {
		if b.latest.answers() { // Otherwise it was not seen before.
			b.o.Log.Info("load balancer was reloaded or restarted externally")
		}
		b.isSuspect = true
		return true, false
	}
	syncIsDue, viewChanged = b.hosts.forgetPreviousFile(ctx, b.o, b.goal, b.PollGap())
	syncIsDue = syncIsDue || b.reloads.addresses.end() || time.Since(b.readAllAt) >= b.PollGap() && b.o.Driver.HealthChanged()
	b.isSuspect = b.isSuspect || syncIsDue
	return syncIsDue, viewChanged
}

func (o Observation) answers() bool {
	return o.State == Current || o.State == NeedsReload || o.Err != nil
}

// FileReplaced records that another file is installed.
func (b *Balancer) FileReplaced() { b.hosts.replacedAt = time.Now() }

// FileIsAwaited reports whether somebody may wait for a host that only the installed file still has.
func (b *Balancer) FileIsAwaited() bool { return b.hosts.fileIsAwaited(b.goal) }

// ReloadAt returns when the pace allows the reload that is needed. After a failed one that is later each time if the load balancer takes
// changes without a reload: HAProxy pauses its listeners during each attempt. The error says that it cannot bind an address now.
func (b *Balancer) ReloadAt(now time.Time) (time.Time, error) {
	r := &b.reloads
	if r.addresses.look(b.o.Driver.Unbound(), now); r.addresses.err != nil {
		return time.Time{}, r.addresses.err
	}
	if r.at.IsZero() {
		r.at = r.pace.Next(now, r.ends)
		if r.failed > 0 && b.latest.State != Unverified && b.latest.Servers != nil {
			r.at = timing.Later(r.at, now.Add(b.o.Delays.ReloadRetry(r.failed)))
		}
	}
	if isFailover(b.applied, b.goal) {
		return r.failoverAt(), nil
	}
	return r.at, nil
}

// NextReload returns when the pace allows a further reload.
func (b *Balancer) NextReload(now time.Time) time.Time {
	return b.reloads.pace.Next(now, b.reloads.ends)
}

// RequireReload makes the state [NeedsReload] until the next Sync, for a reason outside the file. It fails if the load balancer cannot bind
// an address now.
func (b *Balancer) RequireReload(reason string) error {
	var addresses addressWait
	addresses.look(b.o.Driver.Unbound(), time.Now())
	if addresses.err != nil {
		return addresses.err
	}
	b.state = NeedsReload
	b.cause = errors.New(reason)
	return nil
}

// CannotBind returns the error of the latest call of ReloadAt, while it holds.
func (b *Balancer) CannotBind() error { return b.reloads.addresses.err }

// BatchUntil returns when to decide again on a reload that waits for more changes, at the latest until some time. It returns zero if the
// reload does not wait.
func (b *Balancer) BatchUntil(ctx context.Context, now, until time.Time) time.Time {
	r := &b.reloads
	if b.applied.Text == nil || !r.pace.InChurn(now, r.ends) || len(b.applied.Pools) != len(b.goal.Pools) || !now.Before(until) {
		return time.Time{}
	}
	pending, canWait := backlogs(b.applied, b.goal, b.services, &b.hosts)
	if !canWait {
		return time.Time{}
	}
	if now.Sub(r.probedAt) >= probeInterval {
		if !allWork(ctx, pending) {
			return time.Time{}
		}
		r.probedAt = now
	}
	return timing.Earlier(until, r.probedAt.Add(probeInterval))
}

// Reload has the load balancer load the installed file, and waits until it runs it. The end of ctx does not interrupt that. Call Confirm or
// RollBack afterwards.
func (b *Balancer) Reload(ctx context.Context) Reload {
	ctx = b.reloadContext(ctx)
	r := Reload{At: time.Now(), Reason: b.cause.Error()}
	b.applied = Goal{}
	b.o.Log.Info("reload", "reason", r.Reason)
	verify, err := b.o.Driver.Reload(ctx)
	if r.Accepted = err == nil; r.Accepted {
		b.o.Log.Debug("reload accepted")
		err = verify(ctx)
	}
	r.Took, r.Err = time.Since(r.At), err
	b.reloads.ended(r)
	b.busySince = time.Time{}
	return r
}

// RollBack has the last good file restored after a failed reload, and loaded if the other one may run. The new file stays if nothing answers:
// it has passed its check, and the load balancer needs a file to start with.
func (b *Balancer) RollBack(ctx context.Context, failed Reload, restore func() error) (err error) {
	if b.latest.answers() || b.latest.State == Unverified {
		err = restore()
	}
	if failed.Accepted {
		_, again := b.o.Driver.Reload(b.reloadContext(ctx))
		err = errors.Join(err, again)
	}
	return err
}

// HasEnded reports whether the load balancer ends with lbsync, whose own end began at some time. With together, it is enough that it shows
// no sign of life. What it observes goes into the view, for the last reports.
func (b *Balancer) HasEnded(ctx context.Context, began time.Time, together bool) bool {
	if b.goal.Text == nil { // The driver has not observed it yet.
		_, masterRuns := hiddenMaster(ctx, b.o.Driver)
		return together && !masterRuns
	}
	return awaitEnd(ctx, b.o, func() (serves, stopped bool) {
		brief, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if b.o.Driver.MayServe(brief, b.goal) { // A Sync would change it, or may hang.
			return true, false
		}
		b.isSuspect = true
		b.observe(ctx, b.goal)
		return b.latest.answers(), b.latest.State == Stopped
	}, began, together)
}

// How long lbsync waits at its end for a balancer in another container, which may have got its stop signal at the same time.
const (
	// signalWait is for one that takes requests. It delays a restart of lbsync alone.
	signalWait = 3 * time.Second
	// finishWait is for one that only finishes its requests.
	finishWait = time.Minute
	// endPoll is the pause between two polls.
	endPoll = 100 * time.Millisecond
)

// awaitEnd is [Balancer.HasEnded] for a load balancer that can be polled.
func awaitEnd(ctx context.Context, o Options, poll func() (serves, stopped bool), began time.Time, together bool) bool {
	for ; ; time.Sleep(endPoll) {
		serves, stopped := poll()
		watched, masterRuns := hiddenMaster(ctx, o.Driver)
		wait := signalWait
		switch {
		case stopped:
			return true
		case !watched && !together:
			return false
		case !serves && !masterRuns:
			return true
		case !serves:
			wait = finishWait
		}
		if time.Since(began) >= wait {
			o.Log.Info("load balancer still running; drains keep waiting for it")
			return false
		}
	}
}

func hiddenMaster(ctx context.Context, d Driver) (watched, runs bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return d.HiddenMaster(ctx)
}

// reloadContext returns the context for a driver's Reload. It does not end.
func (b *Balancer) reloadContext(ctx context.Context) context.Context {
	return context.WithValue(context.WithoutCancel(ctx), logKey{}, b.o.Log)
}
