package haproxy

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A reload is noticed within a round by [round.query], and between rounds by [runtimeAPI.pollPID].

const (
	// restartTimeout limits [Driver.Restarted], which takes 0.1 ms. A HAProxy that hangs must not keep changes back.
	restartTimeout = 100 * time.Millisecond
	// handoverTimeout is how long rounds avoid the previous worker after a reload. In a container, a later one may have the same id.
	handoverTimeout = time.Second
	// freshOpening is a fifth of the interval at which the driver and the route map look for a reload.
	freshOpening = 50 * time.Millisecond

	// Lines of the reply to cmdInfo.
	infoStart    = "Name: HAProxy\n"
	infoStopping = "\nStopping: 1\n"
)

// errReplaced means that the worker of a round no longer serves. It may still accept commands, such as add server and set map.
var errReplaced = errors.New("HAProxy was reloaded during Runtime API commands")

// checkServing returns errReplaced if the round's worker no longer serves, or if another one answers.
func (r *round) checkServing(ctx context.Context) error {
	_, err := r.query(ctx)
	return err
}

// query sends commands that any worker may get. It returns their replies if they come from the round's worker, and that still serves
// afterwards. The first query of a round takes the worker that answers.
func (r *round) query(ctx context.Context, queries ...string) (string, error) {
	if r.isReplaced {
		return "", errReplaced
	}
	commands := slices.Concat(queries, []string{cmdInfo})
	replies, err := r.conn.send(ctx, commands[0], commands[1:]...)
	infoAt := max(0, strings.LastIndex(replies, infoStart))
	if err == nil {
		err = r.checkIdentity(ctx, replies[infoAt:])
	}
	if err != nil {
		r.disconnect()
		return "", err
	}
	r.isConnected = true
	return replies[:infoAt], nil
}

// checkIdentity takes the reply to cmdInfo.
func (r *round) checkIdentity(ctx context.Context, info string) error {
	pid, err := parsePID(info)
	if err != nil {
		return err
	}
	if r.pid == 0 {
		r.pid = pid
	}
	hasHandedOver := strings.Contains(info, infoStopping) && !r.isLastWorker(ctx)
	if pid != r.pid || hasHandedOver {
		r.isReplaced = true
		return errReplaced
	}
	return nil
}

// isLastWorker reports whether the worker has no successor. During a soft stop, it serves until it exits.
func (r *round) isLastWorker(ctx context.Context) bool {
	if r.master == nil {
		return r.pid == r.lastPID
	}
	pid, err := newestWorker(ctx, r.master)
	return err == nil && pid == r.pid
}

// parsePID finds the line "Pid: 4711" of show info.
func parsePID(info string) (int, error) {
	for row := range strings.Lines(info) {
		if text, ok := strings.CutPrefix(row, "Pid: "); ok && strings.HasPrefix(info, infoStart) {
			return strconv.Atoi(strings.TrimSpace(text))
		}
	}
	return 0, &replyError{command: cmdInfo, reply: info}
}

// A handover is the moment after a reload in which the previous worker shares the stats socket, and does not know yet that it must stop.
type handover struct {
	previousPID int
	until       time.Time
}

// beginHandover records that a reload has replaced a worker. It does nothing for the id 0.
func (d *Driver) beginHandover(previousPID int) {
	if d.runtime != nil && previousPID != 0 {
		d.runtime.handover.Store(&handover{previousPID, time.Now().Add(handoverTimeout)})
	}
}

func (api *runtimeAPI) isHandingOver(pid int) bool {
	h := api.handover.Load()
	return h != nil && h.previousPID == pid && time.Now().Before(h.until)
}

// An opening says which worker a round has found, and when.
type opening struct {
	pid int
	at  time.Time
}

// pollPID returns the process id of the worker that serves. It saves the connection if another round has just found the known one:
// connections are most of what an idle lbsync costs.
func (api *runtimeAPI) pollPID(ctx context.Context, known int) (int, error) {
	latest := api.latest.Load()
	if latest != nil && latest.pid == known && time.Since(latest.at) < freshOpening {
		return known, nil
	}
	pid, _, err := api.ask(ctx)
	return pid, err
}

// Restarted reports whether another worker answers at the runtime socket than at the last look, or none any more. The new one has
// loaded the file in place, which may be behind the commands that the previous one got.
func (d *Driver) Restarted(ctx context.Context) bool {
	if d.runtime == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, restartTimeout)
	defer cancel()
	pid, err := d.runtime.pollPID(ctx, d.servingPID)
	if err != nil && !errors.Is(err, errNotRunning) {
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
