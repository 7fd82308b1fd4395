package routing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/roster"
	"rollcall/internal/fleet/route"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/reports"
	"rollcall/registry/client"
)

const (
	// rereadPeriod is how often a wait reads the registry without an event. It bounds the delay if a watch misses a change.
	rereadPeriod = time.Second
	// replicationLag is how long a failure must last to end a wait early. A node may have the question before it has the change.
	replicationLag = 2 * time.Second
	// firstCheckWait is how long a command without a wait gives the first check of a new host.
	firstCheckWait = 5 * time.Second
)

// A WaitError says why a change that the registry has taken was not confirmed.
type WaitError struct {
	// Unknown is true if all load balancers may have it, but some do not report.
	Unknown bool
	message string
}

func (e *WaitError) Error() string { return e.message }

// A waiter follows the load balancers before and after one change, within one time limit.
type waiter struct {
	Operator
	wanted   route.Route // without a target for a removal
	deadline time.Time
	changed  chan struct{} // one slot
	close    func()

	seen     census
	vanished []result
	printed  map[string]bool
}

func (o Operator) newWaiter(ctx context.Context, name route.Name, target route.Target) *waiter {
	w := &waiter{
		Operator: o, wanted: route.Route{Name: name, Target: target}, deadline: time.Now().Add(cmp.Or(o.Wait, firstCheckWait)),
		changed: make(chan struct{}, 1), close: func() {}, printed: map[string]bool{},
	}
	if o.Wait == 0 {
		return w
	}
	var after uint64 // If it stays zero, the first read fails in the same way.
	resp, err := o.Client.Get(ctx, name.Key(), client.GetOptions{})
	if refusal, ok := errors.AsType[*client.Error](err); ok {
		after = refusal.Index
	} else if err == nil {
		after = resp.Index
	}
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	for _, key := range []string{route.ReportDir(o.Reports), reports.MemberDir(o.Reports), name.Key()} {
		group.Go(func() { roster.Watch(ctx, o.Client, key, after, w.changed) })
	}
	w.close = func() { cancel(); group.Wait() }
	return w
}

// read returns a view with the one route.
func (w *waiter) read(ctx context.Context) (View, error) {
	v, err := w.readNames(ctx, w.wanted.Name)
	if err == nil {
		w.vanished = w.seen.update(v)
	}
	return v, err
}

// repeat calls a step after each change until it is done or the time is up, and continues while no node answers. If the time is up, the
// error is that of the last step.
func (w *waiter) repeat(ctx context.Context, step func(context.Context) (done bool, err error)) error {
	waiting, cancel := context.WithDeadline(ctx, w.deadline)
	defer cancel()
	var last error
	for waiting.Err() == nil {
		done, err := step(waiting)
		switch {
		case done:
			return nil
		case waiting.Err() != nil:
		case err != nil && !client.IsUnavailable(err) && !client.IsOutcomeUnknown(err):
			return err
		default:
			last = err
		}
		select {
		case <-waiting.Done():
		case <-w.changed:
		case <-time.After(rereadPeriod):
		}
	}
	return cmp.Or(ctx.Err(), last)
}

// awaitReady returns a view in which the route passes all checks.
func (w *waiter) awaitReady(ctx context.Context, force bool) (v View, err error) {
	var o objection
	check := func(ctx context.Context) (bool, error) {
		next, err := w.read(ctx)
		if err != nil {
			return false, err
		}
		var found objection
		if e, _ := next.Entries.Find(w.wanted.Name); !force && e.Route != w.wanted {
			if found, err = w.object(ctx, next, w.wanted, w.Wait > 0); err != nil {
				return false, err
			}
		}
		v, o = next, found
		return o.text == "" || o.lasts || w.Wait == 0 && !o.passes, nil
	}
	done, err := check(ctx)
	if err == nil && !done {
		w.printf("Waiting to set the route: %s", o.text)
		err = w.repeat(ctx, check)
	}
	if err == nil && o.text != "" {
		err = refuse("route %s not set: %s. Use --force to set it anyway", w.wanted.Name, o.text)
	}
	return v, err
}

// awaitApplied returns when all load balancers have confirmed a change.
func (w *waiter) awaitApplied(ctx context.Context, change Change) error {
	if w.Wait == 0 {
		return nil
	}
	id := drain.NewID()
	q := question{client: w.Client, id: id, key: change.Name.QuestionKey(id)}
	defer q.withdraw(ctx)
	s, hopeAt := standing{reasons: "no load balancer has answered yet"}, time.Now()
	err := w.repeat(ctx, func(ctx context.Context) (bool, error) {
		if err := q.ask(ctx); err != nil {
			return false, fmt.Errorf("failed to query the load balancers: %w", err)
		}
		v, err := w.read(ctx)
		if err != nil {
			return false, err
		}
		if s = w.assess(v, q.id, change); !s.hopeless {
			hopeAt = time.Now()
		}
		return s.reasons == "" || time.Since(hopeAt) >= replicationLag, nil
	})
	if err == nil && s.reasons != "" {
		err = s.failure(change, w.Wait)
	}
	if err != nil && change.Undo != "" {
		return fmt.Errorf("%w\nTo undo: %s", err, change.Undo)
	}
	return err
}

// A standing is how far all load balancers have a change.
type standing struct {
	reasons           string // why the wait cannot end; empty if it can
	unknown, hopeless bool
}

func (s standing) failure(c Change, limit time.Duration) error {
	goal := "served everywhere"
	if c.Target == (route.Target{}) {
		goal = "removed everywhere"
	}
	message := fmt.Sprintf("route %s is not %s within %v: %s", c.Name, goal, limit, s.reasons)
	switch {
	case s.hopeless:
		message = fmt.Sprintf("route %s is not %s: %s", c.Name, goal, s.reasons)
	case s.unknown:
		message = fmt.Sprintf("cannot confirm that route %s is %s after %v: %s", c.Name, goal, limit, s.reasons)
	}
	return &WaitError{s.unknown, text.Printable(message)}
}

// assess judges a view, and prints what is new.
func (w *waiter) assess(v View, question string, change Change) standing {
	if reason := overwritten(v, change); reason != "" {
		return standing{reasons: reason, hopeless: true}
	}
	results := slices.Clone(w.vanished)
	for _, b := range v.Reports {
		results = append(results, judge(b, question, w.wanted))
		if fault := b.FaultOf(change.Name); fault.Reason.IsWarning() {
			w.printOnce(fmt.Sprintf("Warning:  %s: %s", b.Balancer(), fault))
		}
	}
	for _, m := range v.Silent {
		results = append(results, result{balancerOf(m), unknown, silence(m)})
	}
	var reasons []string
	count := map[progress]int{}
	for _, r := range results {
		if count[r.progress]++; r.progress != confirmed && r.progress != unrelated {
			reasons = append(reasons, r.String())
		}
		if r.progress != pending && r.progress != rejected {
			w.printOnce(r.String())
		}
	}
	switch {
	case len(results) == 0:
		return standing{reasons: "no load balancer takes routes; see " + docTurnOn}
	case count[unrelated] == len(results):
		return standing{reasons: "no load balancer lists the domain and service below routes in its lbsync.yaml; see " + docLimits, hopeless: true}
	}
	return standing{strings.Join(reasons, "; "), count[unknown] > 0 && count[unknown] == len(reasons), count[rejected] > 0}
}

// overwritten says what the registry has in place of a change; empty if it has the change.
func overwritten(v View, c Change) string {
	switch e, found := v.Entries.Find(c.Name); {
	case e.Target == c.Target && !e.FromHost && e.Fault == route.Fault{}:
		return ""
	case e.FromHost && c.Target == route.Target{}:
		return fmt.Sprintf("a host of %s has created it again; remove the route from that host's settings first", e.Target)
	case e.Target == c.Previous && e.Fault == route.Fault{}:
		return "the registry has the previous state again: somebody else has undone the change, or a node failed before replicating it"
	case !found:
		return "somebody else has removed it"
	default:
		return "somebody else has changed it to " + cmp.Or(e.Target.String(), "an invalid target")
	}
}

func (w *waiter) printOnce(line string) {
	if !w.printed[line] {
		w.printed[line] = true
		w.printf("%s", line)
	}
}
