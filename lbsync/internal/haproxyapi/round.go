package haproxyapi

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"rollcall/internal/base/sleep"
)

// MaxRounds is how often a round is tried while reloads replace its worker.
const MaxRounds = 5

// A Client opens rounds with the worker that serves. It is safe for concurrent use.
type Client struct {
	// Stats returns a new connection to the stats socket. Either it or Master may be nil.
	Stats    func() Connection
	Master   Sender
	handover atomic.Pointer[handover] // of lbsync's latest reload
	latest   atomic.Pointer[opening]  // at the stats socket
	// lastPID is a stopping worker that has kept answering alone, as with HAProxy's "grace"; 0 for none.
	lastPID atomic.Int64
}

// A Round is a sequence of commands that all reach one worker. One goroutine at a time uses it.
type Round struct {
	conn    Connection
	PID     int
	lastPID int // see [Client]
	// Started is the time at which the worker started, in HAProxy's notation. In a container, the PID is the same after a restart.
	Started string
	// Generation identifies the worker's file; empty for none. Only [Client.Run] reads it, which keeps polls cheap.
	Generation string

	// master is asked whether a stopping worker has a successor. It may be nil.
	master Sender

	isConnected bool // conn is known to lead to the worker
	isReplaced  bool
}

// Run calls do with a round, and again with a new one if the worker no longer serves afterwards. Only the results of the last call count,
// and only if Run returns nil.
func (c *Client) Run(ctx context.Context, do func(*Round) error) error {
	for range MaxRounds {
		r, reply, err := c.Open(ctx, CmdGeneration)
		if err != nil {
			return err
		}
		r.Generation, err = ParseGeneration(reply)
		if err == nil {
			err = do(r)
		}
		err = r.Finish(ctx, err)
		if !errors.Is(err, ErrReplaced) {
			return err
		}
	}
	return fmt.Errorf("%w %d times in a row", ErrReplaced, MaxRounds)
}

// Ask is a whole round of commands that change nothing. It returns who has replied.
func (c *Client) Ask(ctx context.Context, queries ...string) (pid int, replies string, err error) {
	r, replies, err := c.Open(ctx, queries...)
	if err != nil {
		return 0, "", err
	}
	r.Disconnect()
	return r.PID, replies, nil
}

// Open chooses the worker that serves, and returns ErrNotRunning if none does. The caller must disconnect or finish the round.
//
// It also returns the worker's replies to queries, see [Round.Query]. So a poll that finds nothing to do needs one round trip.
func (c *Client) Open(ctx context.Context, queries ...string) (*Round, string, error) {
	if c.Stats != nil {
		r, reply, err := c.openAtStats(ctx, queries)
		if !errors.Is(err, ErrNotRunning) || c.Master == nil {
			return r, reply, err
		}
	}
	// After some failed reloads, HAProxy 3.1 and later serve without the stats socket.
	return c.openAtMaster(ctx, queries)
}

// openAtStats connects again while a replaced worker answers.
func (c *Client) openAtStats(ctx context.Context, queries []string) (*Round, string, error) {
	deadline := time.Now().Add(2 * HandoverTimeout)
	for {
		r := &Round{conn: c.Stats(), master: c.Master, lastPID: int(c.lastPID.Load())}
		reply, err := r.Query(ctx, queries...)
		if err != nil && !errors.Is(err, ErrReplaced) {
			return nil, "", err
		}
		if err == nil && !c.isHandingOver(r.PID) {
			if r.PID != r.lastPID {
				c.lastPID.Store(0)
			}
			c.latest.Store(&opening{r.PID, time.Now()})
			return r, reply, nil
		}
		r.Disconnect()
		if time.Now().After(deadline) {
			if c.Master != nil || r.lastPID != 0 || r.PID == 0 {
				return nil, "", ErrNotRunning
			}
			c.lastPID.Store(int64(r.PID))
		}
		if !sleep.For(ctx, PollInterval) {
			return nil, "", ctx.Err()
		}
	}
}

// openAtMaster addresses the worker that was started last.
func (c *Client) openAtMaster(ctx context.Context, queries []string) (r *Round, reply string, err error) {
	tried := 0
	for range MaxRounds {
		pid, listErr := NewestWorker(ctx, c.Master)
		if listErr != nil {
			return nil, "", listErr
		}
		if pid == tried {
			break
		}
		tried = pid
		r = &Round{conn: masterConnection{Worker{c.Master, pid}}, master: c.Master}
		reply, err = r.Query(ctx, queries...)
		if err == nil || isTimeout(ctx, err) {
			break
		}
	}
	return r, reply, err
}

// Send sends commands to the round's worker, and never to another one.
func (r *Round) Send(ctx context.Context, command string, more ...string) (string, error) {
	if err := r.connect(ctx); err != nil {
		return "", err
	}
	reply, err := r.conn.Send(ctx, command, more...)
	if err != nil {
		r.Disconnect() // The rest of the reply may still arrive.
	}
	return reply, err
}

// connect makes sure that a new connection leads to the round's worker.
func (r *Round) connect(ctx context.Context) error {
	if r.isConnected {
		return nil
	}
	return r.CheckServing(ctx)
}

// Disconnect frees the connection, which counts against "stats maxconn" and keeps a replaced worker from exiting. The round may continue:
// its next command connects again.
func (r *Round) Disconnect() {
	r.conn.Close()
	r.isConnected = false
}

// Finish ends a round with its result. It returns ErrReplaced instead if the worker no longer serves, which may have caused any error.
func (r *Round) Finish(ctx context.Context, result error) error {
	defer r.Disconnect()
	if isTimeout(ctx, result) {
		return result
	}
	err := r.CheckServing(ctx)
	switch {
	case err == nil:
		return result
	case isTimeout(ctx, err):
		return err
	default: // If the worker has died or the socket is broken, the next round fails to open and says so.
		return ErrReplaced
	}
}

// isTimeout reports whether an error means that asking again would only take more time.
func isTimeout(ctx context.Context, err error) bool {
	return err != nil && (errors.Is(err, os.ErrDeadlineExceeded) || ctx.Err() != nil)
}
