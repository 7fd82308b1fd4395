package haproxy

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"rollcall/lbsync/internal/procs"
)

const (
	// maxOldCommands is how many commands to old workers may be open. The master accepts ten connections, and keeps each until its worker
	// has replied, even if the client has left. Without a free one, lbsync cannot reload.
	maxOldCommands = 6
	// oldReplyTimeout is practically none, because giving up would not free the master's connection.
	oldReplyTimeout = 365 * 24 * time.Hour
	// oldHangTime is how long a command may be open before its worker counts as hung.
	oldHangTime = 500 * time.Millisecond
)

var errOldWorkerHangs = errors.New("an old HAProxy worker is not responding")

// An oldSender sends an old worker one command at a time, and fails immediately while the worker hangs. It is safe for concurrent use.
type oldSender struct {
	worker workerSender
	turn   chan struct{}             // one slot: a command is open
	slots  chan struct{}             // the same for all old workers
	since  atomic.Pointer[time.Time] // when the open command began; nil for none
}

// send returns when ctx ends, but its command stays open until the worker replies or exits.
func (s *oldSender) send(ctx context.Context, command string, more ...string) (string, error) {
	if err := s.acquire(ctx); err != nil {
		return "", err
	}
	var reply string
	done := make(chan error, 1)
	go func() {
		var err error
		reply, err = s.worker.send(context.WithoutCancel(ctx), command, more...)
		<-s.slots
		s.endTurn()
		done <- err
	}()
	select {
	case err := <-done:
		return reply, err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// acquire takes the turn and a slot.
func (s *oldSender) acquire(ctx context.Context) error {
	patience := oldHangTime
	if since := s.since.Load(); since != nil {
		patience -= time.Since(*since)
	}
	if ctx.Err() != nil || procs.IsSuspended(s.worker.pid, "haproxy") {
		return errOldWorkerHangs
	}
	select {
	case s.turn <- struct{}{}:
	case <-time.After(patience):
		return errOldWorkerHangs
	case <-ctx.Done():
		return ctx.Err()
	}
	s.since.Store(new(time.Now()))
	select {
	case s.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		s.endTurn()
		return ctx.Err()
	}
}

func (s *oldSender) endTurn() {
	s.since.Store(nil)
	<-s.turn
}
