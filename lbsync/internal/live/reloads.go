package live

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"rollcall/lbsync/internal/bindable"
	"rollcall/lbsync/timing"
)

// A Reload is one attempt to load a file.
type Reload struct {
	At     time.Time
	Took   time.Duration
	Reason string
	// Err says why it has failed. Accepted is true if the command itself has worked.
	Err      error
	Accepted bool
}

// reloads are those of one load balancer.
type reloads struct {
	pace      timing.Pace
	at        time.Time     // when the pending one may begin; zero: none is pending
	addresses bindable.Wait // of the pending one
	probedAt  time.Time     // when hosts were last found to work while one was batched
	ends      []time.Time   // of the latest
	failed    int           // in a row
}

// maxReloads is how many reloads are remembered, more than any pace needs.
const maxReloads = 1024

// cancel forgets the pending reload.
func (r *reloads) cancel() { r.at, r.addresses = time.Time{}, bindable.Wait{} }

// ended records the end of a reload.
func (r *reloads) ended(one Reload) {
	r.ends = append(r.ends, one.At.Add(one.Took))
	if over := len(r.ends) - maxReloads; over > 0 {
		r.ends = slices.Delete(r.ends, 0, over)
	}
	r.at = time.Time{}
	if r.failed++; one.Err == nil {
		r.failed = 0
	}
}

type logKey struct{}

// Log returns the target's log for the context of a driver's Reload. For any other context it discards.
func Log(ctx context.Context) *slog.Logger {
	if log, ok := ctx.Value(logKey{}).(*slog.Logger); ok {
		return log
	}
	return slog.New(slog.DiscardHandler)
}
