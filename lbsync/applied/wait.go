// Package applied waits until all balancers serve a host, or until none uses it any more.
//
// Each lbsync writes a report for each of its balancers into the registry: the hosts in its pools, their states and sessions. A
// [Waiter] reads these reports and the host's own entry, and follows both until they meet the condition. It needs an answer from every
// balancer that is a member, also from one that does not report.
package applied

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"path"
	"sync"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/fleet/roster"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/reports"
	"rollcall/registry/client"
)

// LingerTime is how long a removed host has to go on serving if no balancer reports that it has let go of it. Those that follow the registry
// have done so by then, and those that had no other host may have got one.
const LingerTime = 5 * time.Second

// rereadPeriod is how often a Waiter reads the registry without an event. It bounds the delay if a watch misses a change.
const rereadPeriod = 2 * time.Second

// Options say what to wait for.
type Options struct {
	// Key is that of the host's entry.
	Key string
	// Gone waits until no balancer sends requests to the host and its sessions have ended. Without it, all balancers must serve
	// the host with its current value.
	Gone bool
	// Healthy waits until the host also passes the balancers' checks. With OrReplica it may fail a check that only the primary of a database
	// passes.
	Healthy, OrReplica bool
	// ValueIsUnique says that the entry gets a value that it never had before, and is removed after that at the earliest. Then the wait
	// seldom has to write to the registry.
	ValueIsUnique bool
	// Min is how many balancers have to report at least.
	Min int
	// Reports is the directory of the reports, as in lbsync.yaml.
	Reports string
	// Progress gets a line for each balancer that meets the condition, and for each of which that is unknown.
	Progress io.Writer
}

// A TimeoutError says that the condition was not met in time, and why.
type TimeoutError struct {
	// Unknown is true if the condition may be met, but some balancers do not tell.
	Unknown bool
	message string
}

func (e *TimeoutError) Error() string { return e.message }

// A Waiter waits for one host. It remembers what balancers have reported, also from one wait to the next.
type Waiter struct {
	condition     condition
	registry      roster.Registry
	progress      io.Writer
	valueIsUnique bool

	// addrs are the addresses that the entry has had since the Waiter began. willStop is true once the host was drained while it ran.
	addrs    []netip.AddrPort
	willStop bool
	question question
	// By the ids of balancers: their latest results, and whether they have had the host.
	results map[string]result
	listed  map[string]bool
	// unfinished are those that had not met the condition when they were seen last.
	unfinished map[balancerID]bool
	// began is the time of the first check. away is true while the registry does not answer, and back is when it did again.
	began, back time.Time
	away        bool
	// reasons say why the condition was not met at the latest check; unknown is that of a TimeoutError.
	reasons string
	unknown bool
	// err is that of the latest check. It is nil if the registry answered.
	err error
}

func (o Options) goal() hoststate.Goal {
	switch {
	case o.Gone:
		return hoststate.Gone
	case o.Healthy && o.OrReplica:
		return hoststate.Ready
	case o.Healthy:
		return hoststate.Healthy
	}
	return hoststate.Applied
}

// New fails if the key is not in a directory: balancers follow directories.
func New(c *client.Client, o Options) (*Waiter, error) {
	w := &Waiter{
		condition: condition{key: path.Clean("/" + o.Key), goal: o.goal(), min: o.Min},
		registry:  roster.Registry{Client: c, Root: path.Clean("/" + o.Reports)}, progress: o.Progress, valueIsUnique: o.ValueIsUnique,
		results: map[string]result{}, listed: map[string]bool{}, unfinished: map[balancerID]bool{},
	}
	if len(w.condition.prefixes()) == 0 {
		return nil, fmt.Errorf("%s: not a key in a directory", o.Key)
	}
	return w, nil
}

// Wait returns nil when the condition is met, and a [*TimeoutError] if that takes longer than limit. It fails if the registry does
// not answer at the start. Later it goes on while the registry does not answer.
func (w *Waiter) Wait(ctx context.Context, limit time.Duration) error {
	var group sync.WaitGroup
	defer group.Wait()
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	w.question.id = "" // An answer from an earlier wait says nothing of now.
	index, met, err := w.check(waiting)
	if err != nil && waiting.Err() == nil {
		return err
	}
	changed := make(chan struct{}, 1)
	for _, key := range append(w.dirs(), w.condition.key, drain.Key(w.condition.key)) {
		group.Go(func() { roster.Watch(waiting, w.registry.Client, key, index, changed) })
	}
	for !met {
		select {
		case <-waiting.Done():
			return cmp.Or(ctx.Err(), w.err, w.timeout(limit))
		case <-changed:
		case <-time.After(rereadPeriod):
		}
		_, met, err = w.check(waiting)
		if err != nil && waiting.Err() == nil && !client.IsUnavailable(err) {
			return err
		}
	}
	return nil
}

// WaitOrLast is [Waiter.Wait] that does not wait for balancers that have no other host. They go on sending it requests until it ends.
func (w *Waiter) WaitOrLast(ctx context.Context, limit time.Duration) error {
	if w.condition.goal == hoststate.Gone {
		w.condition.goal = hoststate.GoneOrLast
		defer func() { w.condition.goal = hoststate.Gone }()
	}
	return w.Wait(ctx, limit)
}

// Balancers returns how many balancers follow a directory above the key, the silent ones too.
func (w *Waiter) Balancers(ctx context.Context) (int, error) {
	s, _, err := w.read(ctx)
	return len(s.balancers), err
}

func (w *Waiter) timeout(limit time.Duration) error {
	wanted := "healthy everywhere"
	switch goal := w.condition.goal; {
	case goal.IsDeparture():
		wanted = "gone everywhere"
	case goal == hoststate.Applied:
		wanted = "served everywhere"
	}
	if w.unknown {
		return &TimeoutError{true, fmt.Sprintf("cannot confirm that %s is %s after %v: %s", w.condition.key, wanted, limit, w.reasons)}
	}
	reasons := cmp.Or(w.reasons, "no response from the registry")
	return &TimeoutError{false, fmt.Sprintf("%s is not %s within %v: %s", w.condition.key, wanted, limit, reasons)}
}

// dirs returns the directories that may have reports about the host.
func (w *Waiter) dirs() []string {
	var out []string
	for _, prefix := range w.condition.prefixes() {
		out = append(out, reports.Dir(w.registry.Root, prefix))
	}
	return out
}

// check reads the registry and checks the condition once. It also returns an index from which watches can continue.
func (w *Waiter) check(ctx context.Context) (index uint64, met bool, err error) {
	s, index, err := w.read(ctx)
	if err == nil {
		s.question, err = w.ask(ctx, s)
	}
	if ctx.Err() == nil {
		w.err = err
	}
	if err != nil {
		return 0, false, err
	}
	results := w.judge(ctx, s)
	w.update(results)
	w.reasons, w.unknown = w.condition.reasons(s, results), w.condition.unknown(s, results)
	return index, w.condition.met(s, results), nil
}

// update prints the results that are met or unknown now and were not at the check before.
func (w *Waiter) update(results []result) {
	for _, r := range results {
		if r.quiet {
			continue
		}
		if before := w.results[r.id]; r.met && !before.met || r.unknown && !before.unknown {
			fmt.Fprintf(w.progress, "%s: %s\n", text.Printable(r.name), r.reason)
		}
		w.results[r.id] = r
	}
}
