package lbsync

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/base/stall"
	"rollcall/lbsync/internal/routes"
)

// diskProbeGap is the time between two probes of the directories that lbsync writes to.
const diskProbeGap = 2 * time.Second

// flushTimeout is how long lbsync waits for overdue writes when it ends: first for those of the targets, then for the others.
const flushTimeout = 10 * time.Second

// flushDeadline returns until when to wait for them after the end of ctx. A successor must not wait, and repeats the writes.
func flushDeadline(ctx context.Context) time.Time {
	if errors.Is(context.Cause(ctx), ErrSucceeded) {
		return time.Time{}
	}
	return time.Now().Add(flushTimeout)
}

// disks are those that a target writes to.
type disks struct {
	file      *targetFile
	router    *routes.Router // nil without routes
	published *published
	log       *slog.Logger
}

// watch publishes until ctx ends whether a disk of the target is stalled. It does not depend on a round, which may have nothing
// to write, or hang in a read or in a command.
func (d *disks) watch(ctx context.Context, stateDir string) {
	dirs := slices.Compact(d.directories())
	if stateDir != "" {
		dirs = append(dirs, stateDir)
	}
	for wasStalled := false; ctx.Err() == nil; sleep.For(ctx, diskProbeGap) {
		var err error
		for i := 0; i < len(dirs) && err == nil; i++ {
			err = stall.Probe(dirs[i])
		}
		switch {
		case err != nil && !wasStalled:
			d.log.Error("disk stalled; changes that need a file are delayed", "error", err)
		case err == nil && wasStalled:
			d.log.Info("disk responds again")
		}
		wasStalled = err != nil
		d.published.setStalled(err)
	}
}

// directories returns those of a target's files.
func (d *disks) directories() []string {
	return append([]string{filepath.Dir(d.file.Path())}, d.router.Directories()...)
}
