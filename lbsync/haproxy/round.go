package haproxy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"rollcall/internal/base/sleep"
)

// maxRounds is how often a round is tried while reloads replace its worker. After that, lbsync applies a change by a reload of its own.
const maxRounds = 5

// A runtimeAPI opens rounds with the worker that serves. It is safe for concurrent use.
type runtimeAPI struct {
	// stats returns a new connection to the stats socket. Either it or master may be nil.
	stats    func() connection
	master   commandSender
	handover atomic.Pointer[handover] // of lbsync's latest reload
	latest   atomic.Pointer[opening]  // at the stats socket
	// lastPID is a stopping worker that has kept answering alone, as with HAProxy's "grace"; 0 for none.
	lastPID atomic.Int64
}

// A round is a sequence of commands that all reach one worker. One goroutine at a time uses it.
type round struct {
	conn    connection
	pid     int
	lastPID int // see [runtimeAPI]
	// generation identifies the worker's file; empty for none. Only [runtimeAPI.run] reads it, which keeps polls cheap.
	generation string

	// master is asked whether a stopping worker has a successor. It may be nil.
	master commandSender

	isConnected bool // conn is known to lead to the worker
	isReplaced  bool
}

// run calls do with a round, and again with a new one if the worker no longer serves afterwards. Only the results of the last call count,
// and only if run returns nil.
func (api *runtimeAPI) run(ctx context.Context, do func(*round) error) error {
	for range maxRounds {
		r, reply, err := api.open(ctx, cmdGeneration)
		if err != nil {
			return err
		}
		r.generation, err = parseGeneration(reply)
		if err == nil {
			err = do(r)
		}
		err = r.finish(ctx, err)
		if !errors.Is(err, errReplaced) {
			return err
		}
	}
	return fmt.Errorf("%w %d times in a row", errReplaced, maxRounds)
}

// ask is a whole round of commands that change nothing. It returns who has replied.
func (api *runtimeAPI) ask(ctx context.Context, queries ...string) (pid int, replies string, err error) {
	r, replies, err := api.open(ctx, queries...)
	if err != nil {
		return 0, "", err
	}
	r.disconnect()
	return r.pid, replies, nil
}

// open chooses the worker that serves, and returns errNotRunning if none does. The caller must disconnect or finish the round.
//
// It also returns the worker's replies to queries, see [round.query]. So a poll that finds nothing to do needs one round trip.
func (api *runtimeAPI) open(ctx context.Context, queries ...string) (*round, string, error) {
	if api.stats != nil {
		r, reply, err := api.openAtStats(ctx, queries)
		if !errors.Is(err, errNotRunning) || api.master == nil {
			return r, reply, err
		}
	}
	// After some failed reloads, HAProxy 3.1 and later serve without the stats socket.
	return api.openAtMaster(ctx, queries)
}

// openAtStats connects again while a replaced worker answers.
func (api *runtimeAPI) openAtStats(ctx context.Context, queries []string) (*round, string, error) {
	deadline := time.Now().Add(2 * handoverTimeout)
	for {
		r := &round{conn: api.stats(), master: api.master, lastPID: int(api.lastPID.Load())}
		reply, err := r.query(ctx, queries...)
		if err != nil && !errors.Is(err, errReplaced) {
			return nil, "", err
		}
		if err == nil && !api.isHandingOver(r.pid) {
			if r.pid != r.lastPID {
				api.lastPID.Store(0)
			}
			api.latest.Store(&opening{r.pid, time.Now()})
			return r, reply, nil
		}
		r.disconnect()
		if time.Now().After(deadline) {
			if api.master != nil || r.lastPID != 0 || r.pid == 0 {
				return nil, "", errNotRunning
			}
			api.lastPID.Store(int64(r.pid))
		}
		if !sleep.For(ctx, masterInterval) {
			return nil, "", ctx.Err()
		}
	}
}

// openAtMaster addresses the worker that was started last.
func (api *runtimeAPI) openAtMaster(ctx context.Context, queries []string) (r *round, reply string, err error) {
	tried := 0
	for range maxRounds {
		pid, listErr := newestWorker(ctx, api.master)
		if listErr != nil {
			return nil, "", listErr
		}
		if pid == tried {
			break
		}
		tried = pid
		r = &round{conn: masterConnection{workerSender{api.master, pid}}, master: api.master}
		reply, err = r.query(ctx, queries...)
		if err == nil || isTimeout(ctx, err) {
			break
		}
	}
	return r, reply, err
}

// send sends commands to the round's worker, and never to another one.
func (r *round) send(ctx context.Context, command string, more ...string) (string, error) {
	if !r.isConnected {
		if err := r.checkServing(ctx); err != nil {
			return "", err
		}
	}
	reply, err := r.conn.send(ctx, command, more...)
	if err != nil {
		r.disconnect() // The rest of the reply may still arrive.
	}
	return reply, err
}

// disconnect frees the connection, which counts against "stats maxconn" and keeps a replaced worker from exiting. The round may continue:
// its next command connects again.
func (r *round) disconnect() {
	r.conn.close()
	r.isConnected = false
}

// finish ends a round with its result. It returns errReplaced instead if the worker no longer serves, which may have caused any error.
func (r *round) finish(ctx context.Context, result error) error {
	defer r.disconnect()
	if isTimeout(ctx, result) {
		return result
	}
	err := r.checkServing(ctx)
	switch {
	case err == nil:
		return result
	case isTimeout(ctx, err):
		return err
	default: // If the worker has died or the socket is broken, the next round fails to open and says so.
		return errReplaced
	}
}

// isTimeout reports whether an error means that asking again would only take more time.
func isTimeout(ctx context.Context, err error) bool {
	return err != nil && (errors.Is(err, os.ErrDeadlineExceeded) || ctx.Err() != nil)
}
