// Package sleep waits for a duration, or until a context ends.
package sleep

import (
	"context"
	"math/rand/v2"
	"time"
)

// Backoff returns the pause after a number of failures in a row, at least 1. It doubles from first to limit. A random tenth keeps many
// processes from asking at the same moment.
func Backoff(failures int, first, limit time.Duration) time.Duration {
	pause := min(first<<min(failures-1, 16), limit)
	return pause - rand.N(pause/10+1)
}

// For waits for d. It reports false if ctx ends first.
func For(ctx context.Context, d time.Duration) bool {
	return Unless(ctx, nil, d)
}

// Unless waits for d. It reports false if ctx ends or stop is closed first.
func Unless(ctx context.Context, stop <-chan struct{}, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
	case <-stop:
	}
	return false
}
