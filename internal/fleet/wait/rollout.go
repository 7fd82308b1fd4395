package wait

import (
	"context"
	"fmt"
	"io"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
)

const (
	// changePeriod is how often the wait for a change reads the registry without an event. It bounds the delay if a watch misses one.
	changePeriod = time.Second
	// replicationLag is how long a failure must last to end a wait early. A node may have the question before it has the change.
	replicationLag = 2 * time.Second
	// firstReadTimeout is how long the first assessment may take even if the deadline is nearer. Without one, nothing is known.
	firstReadTimeout = 5 * time.Second
	// withdrawTimeout limits the time to delete a question.
	withdrawTimeout = time.Second
)

// A Rollout follows the load balancers during one change of a route, of settings or of certificates.
type Rollout struct {
	*Watcher
	Deadline time.Time

	source   snapshot.Source
	census   Census
	progress io.Writer
	printed  map[string]bool
}

// NewRollout watches some keys until it is closed. The time limit begins now.
func NewRollout(ctx context.Context, src snapshot.Source, limit time.Duration, progress io.Writer, keys ...string) *Rollout {
	var after uint64
	if len(keys) > 0 {
		after, _ = src.Index(ctx, keys[0]) // The first read fails in the same way.
	}
	return &Rollout{
		Watcher: Watch(ctx, src.Client, changePeriod, after, keys...), Deadline: time.Now().Add(limit),
		source: src, census: Census{}, progress: progress, printed: map[string]bool{},
	}
}

// An Assessment reads the registry, and judges the reports.
type Assessment func(context.Context) (Standing, error)

// Await returns the latest standing when it is met, when it has stayed hopeless, or at the deadline.
func (r *Rollout) Await(ctx context.Context, assess Assessment) (Standing, error) {
	s := Standing{Reasons: "the registry has not returned the load balancers' reports"}
	hopeAt := time.Now()
	check := func(ctx context.Context) (bool, error) {
		next, err := assess(ctx)
		if err != nil {
			return false, err
		}
		s = next
		if !s.IsHopeless {
			hopeAt = time.Now()
		}
		return s.Reasons == "" || time.Since(hopeAt) >= replicationLag, nil
	}
	first, cancel := context.WithTimeout(ctx, max(time.Until(r.Deadline), firstReadTimeout))
	defer cancel()
	select {
	case <-r.changed: // The first assessment covers it.
	default:
	}
	isOver, err := check(first)
	isRefused := err != nil && first.Err() == nil && !IsTransient(err)
	if isOver || isRefused {
		return s, err
	}
	if err != nil {
		r.Wake()
	}
	_, err = r.Until(ctx, r.Deadline, check)
	return s, err
}

// AwaitAnswers is [Rollout.Await] while the registry has the key of a question.
func (r *Rollout) AwaitAnswers(ctx context.Context, question string, assess Assessment) (Standing, error) {
	questions := Questions{Client: r.source.Client}
	defer questions.Withdraw(ctx, withdrawTimeout)
	return r.Await(ctx, func(ctx context.Context) (Standing, error) {
		if err := questions.Ask(ctx, question); err != nil {
			return Standing{}, fmt.Errorf("failed to query the load balancers: %w", err)
		}
		return assess(ctx)
	})
}

// PrintOnce prints a line of progress, unless it has done so before.
func (r *Rollout) PrintOnce(line string) {
	if !r.printed[line] {
		r.printed[line] = true
		fmt.Fprintln(r.progress, text.Printable(line))
	}
}

// A Standing is how far all load balancers have a change.
type Standing struct {
	// Reasons say why the wait cannot end; empty if it can. Details are lines below them.
	Reasons string
	Details []string
	// IsUnknown is true if only silent load balancers are missing, and IsHopeless if waiting does not help.
	IsUnknown, IsHopeless bool
}

// Err returns the [Error] for a subject that has not reached a goal, such as "served everywhere"; nil if it has.
func (s Standing) Err(subject, goal string, limit time.Duration) (err error) {
	switch {
	case s.Reasons == "":
		return nil
	case s.IsHopeless && s.IsUnknown:
		err = Errorf(true, "cannot confirm that %s is %s: %s", subject, goal, s.Reasons)
	case s.IsHopeless:
		err = Errorf(false, "%s is not %s: %s", subject, goal, s.Reasons)
	default:
		err = Timeout(s.IsUnknown, subject, goal, limit, s.Reasons)
	}
	for _, line := range s.Details {
		err = fmt.Errorf("%w\n  %s", err, text.Printable(line))
	}
	return err
}
