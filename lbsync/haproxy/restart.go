package haproxy

import (
	"context"
	"errors"
	"time"

	"rollcall/lbsync/internal/haproxyapi"
)

// restartTimeout limits [Driver.Restarted], which takes 0.1 ms. A HAProxy that hangs must not keep changes back.
const restartTimeout = 100 * time.Millisecond

// Restarted reports whether another worker answers at the runtime socket than at the last look, or none any more. The new one has
// loaded the file in place, which may be behind the commands that the previous one got.
func (d *Driver) Restarted(ctx context.Context) bool {
	if d.runtime == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, restartTimeout)
	defer cancel()
	pid, err := d.runtime.PollPID(ctx, d.servingPID)
	if err != nil && !errors.Is(err, haproxyapi.ErrNotRunning) {
		return false
	}
	before := d.servingPID
	d.servingPID = pid
	return pid != before
}

// Alone reports whether the worker at the runtime socket is the only one. While HAProxy reloads, its master does not answer at first, and
// has two workers then.
func (d *Driver) Alone(ctx context.Context) bool {
	others, incomplete := d.old.list(ctx, d.servingPID)
	return len(others) == 0 && incomplete == ""
}
