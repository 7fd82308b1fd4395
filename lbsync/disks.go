package lbsync

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/base/stall"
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

// flush lets a slow disk finish before the process exits.
func (s *Syncer) flush(ctx context.Context) {
	dirs := []string{s.stateDir}
	for _, t := range s.targets {
		dirs = append(dirs, t.directories()...)
	}
	stall.Await(flushDeadline(ctx), dirs...)
}

// watchDisks publishes until ctx ends whether a disk of the target is stalled. It does not depend on a round, which may have nothing
// to write, or hang in a read or in a command.
func (t *target) watchDisks(ctx context.Context, stateDir string) {
	dirs := slices.Compact(t.directories())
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
			t.log.Error("disk stalled; changes that need a file are delayed", "error", err)
		case err == nil && wasStalled:
			t.log.Info("disk responds again")
		}
		wasStalled = err != nil
		t.published.setStalled(err)
	}
}

// directories returns those of a target's files.
func (t *target) directories() []string {
	return append([]string{filepath.Dir(t.file.Path())}, t.router.Directories()...)
}
