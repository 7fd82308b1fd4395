package haproxyapi

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A reload is noticed within a round by [Round.Query], and between rounds by [Client.PollPID].

const (
	// HandoverTimeout is how long rounds avoid the previous worker after a reload. In a container, a later one may have the same id.
	HandoverTimeout = time.Second
	// FreshOpening is a fifth of the interval at which the driver and the route map look for a reload.
	FreshOpening = 50 * time.Millisecond

	// infoStart begins the reply to CmdInfo.
	infoStart = "Name: HAProxy\n"
	// InfoStopping is in that reply if the worker only finishes its requests.
	InfoStopping = "\nStopping: 1\n"
)

// ErrReplaced means that the worker of a round no longer serves. It may still accept commands, such as add server and set map.
var ErrReplaced = errors.New("HAProxy was reloaded during Runtime API commands")

// CheckServing returns ErrReplaced if the round's worker no longer serves, or if another one answers.
func (r *Round) CheckServing(ctx context.Context) error {
	_, err := r.Query(ctx)
	return err
}

// Query sends commands that any worker may get. It returns their replies if they come from the round's worker, and that still serves
// afterwards. The first query of a round takes the worker that answers.
func (r *Round) Query(ctx context.Context, queries ...string) (string, error) {
	if r.isReplaced {
		return "", ErrReplaced
	}
	commands := slices.Concat(queries, []string{CmdInfo})
	replies, err := r.conn.Send(ctx, commands[0], commands[1:]...)
	infoAt := max(0, strings.LastIndex(replies, infoStart))
	if err == nil {
		err = r.checkIdentity(ctx, replies[infoAt:])
	}
	if err != nil {
		r.Disconnect()
		return "", err
	}
	r.isConnected = true
	return replies[:infoAt], nil
}

// checkIdentity takes the reply to CmdInfo.
func (r *Round) checkIdentity(ctx context.Context, info string) error {
	pid, err := parsePID(info)
	if err != nil {
		return err
	}
	if r.PID == 0 {
		r.PID = pid
		r.Started = Field(info, "Start_time_sec")
	}
	hasHandedOver := strings.Contains(info, InfoStopping) && !r.isLastWorker(ctx)
	if pid != r.PID || hasHandedOver {
		r.isReplaced = true
		return ErrReplaced
	}
	return nil
}

// isLastWorker reports whether the worker has no successor. During a soft stop, it serves until it exits.
func (r *Round) isLastWorker(ctx context.Context) bool {
	if r.master == nil {
		return r.PID == r.lastPID
	}
	pid, err := NewestWorker(ctx, r.master)
	return err == nil && pid == r.PID
}

// parsePID finds the line "Pid: 4711" of show info.
func parsePID(info string) (int, error) {
	for row := range strings.Lines(info) {
		if text, ok := strings.CutPrefix(row, "Pid: "); ok && strings.HasPrefix(info, infoStart) {
			return strconv.Atoi(strings.TrimSpace(text))
		}
	}
	return 0, &ReplyError{Command: CmdInfo, Reply: info}
}

// A handover is the moment after a reload in which the previous worker shares the stats socket, and does not know yet that it must stop.
type handover struct {
	previousPID int
	until       time.Time
}

// BeginHandover records that a reload has replaced a worker. It does nothing for the id 0.
func (c *Client) BeginHandover(previousPID int) {
	if previousPID != 0 {
		c.handover.Store(&handover{previousPID, time.Now().Add(HandoverTimeout)})
	}
}

func (c *Client) isHandingOver(pid int) bool {
	h := c.handover.Load()
	return h != nil && h.previousPID == pid && time.Now().Before(h.until)
}

// An opening says which worker a round has found, and when.
type opening struct {
	pid int
	at  time.Time
}

// PollPID returns the process id of the worker that serves. It saves the connection if another round has just found the known one:
// connections are most of what an idle lbsync costs.
func (c *Client) PollPID(ctx context.Context, known int) (int, error) {
	latest := c.latest.Load()
	if latest != nil && latest.pid == known && time.Since(latest.at) < FreshOpening {
		return known, nil
	}
	pid, _, err := c.Ask(ctx)
	return pid, err
}
