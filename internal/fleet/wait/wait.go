// Package wait waits until all load balancers have confirmed something. It follows the registry, asks the load balancers for new reports,
// and remembers those that vanish. [Host] waits for a host. A [Rollout] waits for a change of a topic, whose package supplies
// a [Tally] of answers.
//
// A wait ends on evidence from every load balancer, never on silence or elapsed time. Drains and agents' departures carry an id, which
// lbsync repeats in its report once it has applied them. The command that has made one waits for that id. Other waits for a host write
// a short-lived key with an id, /_drain/SERVICE/~ID.
//
// Limits:
//
//   - A caller that may not write that key, such as a host, relies on the latest report at its node, which a partition can make outdated.
//   - A silent load balancer counts only for the services that it had. One that has never reported to this side of a partition is missed.
//   - In a pod where lbsync cannot see the load balancer's processes, that load balancer is skipped while its lbsync restarts.
package wait

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/base/text"
	"rollcall/registry/client"
)

// An Error says why a wait has ended without its condition.
type Error struct {
	// Unknown is true if the condition may be met, but some load balancers do not tell.
	Unknown bool
	message string
}

func (e *Error) Error() string { return e.message }

// Errorf returns an error without control characters.
func Errorf(unknown bool, format string, args ...any) *Error {
	return &Error{unknown, text.Printable(fmt.Sprintf(format, args...))}
}

// Timeout returns the error for a subject that has not reached a goal, such as "served everywhere", within a limit.
func Timeout(unknown bool, subject, goal string, limit time.Duration, reasons string) *Error {
	limit = max(limit, 0).Round(time.Millisecond) // It may be the time until a deadline.
	if unknown {
		return Errorf(true, "cannot confirm that %s is %s after %v: %s", subject, goal, limit, reasons)
	}
	return Errorf(false, "%s is not %s within %v: %s", subject, goal, limit, reasons)
}

// A Watcher follows some keys, and all below them.
type Watcher struct {
	period  time.Duration
	changed chan struct{}    // one slot
	alarm   <-chan time.Time // see WakeAt
	cancel  func()
	group   sync.WaitGroup
}

// Watch begins after an index. A watch may miss a change, so the registry is also read after each period without one.
func Watch(ctx context.Context, c *client.Client, period time.Duration, after uint64, keys ...string) *Watcher {
	w := &Watcher{period: period, changed: make(chan struct{}, 1)}
	ctx, w.cancel = context.WithCancel(ctx)
	for _, key := range keys {
		w.group.Go(func() { w.watch(ctx, c, key, after) })
	}
	return w
}

func (w *Watcher) watch(ctx context.Context, c *client.Client, key string, after uint64) {
	watcher := c.Watch(key, client.WatchOptions{AfterIndex: after, Recursive: true})
	for ctx.Err() == nil {
		_, err := watcher.Next(ctx)
		switch {
		case client.IsLostPlace(err):
			watcher = c.Watch(key, client.WatchOptions{Recursive: true})
		case err != nil && !client.IsUnavailable(err):
			return
		}
		w.Wake()
	}
}

// Close ends the watches.
func (w *Watcher) Close() {
	w.cancel()
	w.group.Wait()
}

// A Condition reads the registry, and reports whether the wait is over.
type Condition func(context.Context) (isOver bool, err error)

// Until checks a condition after each change, until it is over. It continues while no node answers. When the time is up, it
// returns the error of the last complete check, which may be nil.
func (w *Watcher) Until(ctx context.Context, deadline time.Time, check Condition) (isOver bool, err error) {
	waiting, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	var last error
	for {
		select {
		case <-waiting.Done():
			return false, cmp.Or(ctx.Err(), last)
		case <-w.changed:
		case <-w.alarm:
		case <-time.After(w.period):
		}
		switch isOver, err := check(waiting); {
		case isOver:
			return true, nil
		case waiting.Err() != nil:
		case err != nil && !IsTransient(err):
			return false, err
		default:
			last = err
		}
	}
}

// Wake has the next check come immediately.
func (w *Watcher) Wake() { notify.Wake(w.changed) }

// WakeAt schedules a check, unless the time is zero. Only the goroutine that calls [Watcher.Until] may call it.
func (w *Watcher) WakeAt(t time.Time) {
	if !t.IsZero() {
		w.alarm = time.After(time.Until(t))
	}
}

// IsTransient reports whether a request has failed only because no node answered.
func IsTransient(err error) bool { return client.IsUnavailable(err) || client.IsOutcomeUnknown(err) }
