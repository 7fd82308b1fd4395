package haproxy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/haproxyapi"
)

// A server gets no traffic before it has passed the backend's check. But HAProxy takes a new server for healthy, checks it only after an
// interval, and has no command for a check on demand. So lbsync first adds a temporary copy of the server with a tiny interval, reads its
// result and deletes it. The copy stays in maintenance, where HAProxy checks it but sends it nothing.

const (
	// copySuffix ends the name of such a copy.
	copySuffix = ".check"
	// copyTimes give a copy one check after downinter, with inter as its timeout. They are harmless if lbsync dies before the deletion.
	copyTimes = "downinter 3ms inter %dms fastinter 1h rise 1 fall 1000000"
	// copyTimeout is that inter.
	copyTimeout = 200 * time.Millisecond
	// copyOverdue is when the check must have begun. If it was due before "enable health", HAProxy has postponed it by inter.
	copyOverdue = 6 * time.Millisecond
	// firstCheckTimeout bounds the wait for the results. A server without one joins as down, and comes up with its own first check.
	firstCheckTimeout = 250 * time.Millisecond
	// firstCheckPoll is the shortest pause before a read of the results.
	firstCheckPoll = time.Millisecond
)

// A serverCopy is the copy of the server of a change. Its id is above those of all others.
type serverCopy struct {
	ref
	id    int
	of    *change
	times string
	// overdueAt is when to add it again if its check has not begun; zero after that.
	overdueAt time.Time
}

// add reports whether HAProxy has taken the copy.
func (c *serverCopy) add(ctx context.Context, a haproxyapi.Sender) (added bool, err error) {
	s := c.of.joins
	reply, err := a.Send(ctx, fmt.Sprintf("add server %s %s id %d %s weight 0 %s", c.ref, s.addr, c.id, s.options+s.implied, c.times),
		"enable health "+c.String(), setHealth(c.ref, "up"))
	return strings.HasPrefix(reply, string(replyRegistered)), err
}

// runFirstChecks has HAProxy check the servers that begin to take traffic, and sets the results of their changes. It returns the copies to
// delete.
func (p plan) runFirstChecks(ctx context.Context, r *haproxyapi.Round, cache *workerCache, extraTime time.Duration) ([]*serverCopy, error) {
	var copies []*serverCopy
	times := fmt.Sprintf(copyTimes, (copyTimeout + extraTime/2).Milliseconds())
	for i, c := range p.changes {
		if c.joins == nil || !cache.takesServers(c.backend) {
			continue
		}
		one := &serverCopy{ref: ref{c.backend, c.server + copySuffix}, id: maxID + 1 + i, of: &p.changes[i], times: times}
		added, err := one.add(ctx, r)
		if err != nil {
			return nil, err
		}
		if added {
			one.overdueAt, copies = time.Now().Add(copyOverdue), append(copies, one)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, slowPoll+extraTime)
	defer cancel()
	for began, pending := time.Now(), slices.Clone(copies); len(pending) > 0 && time.Since(began) < firstCheckTimeout+extraTime; {
		sleep.For(ctx, max(firstCheckPoll, time.Since(began)/8))
		pending = slices.DeleteFunc(pending, func(one *serverCopy) bool { return one.readResult(ctx, r) })
		if len(pending) > 0 && time.Since(began) > 2*copyOverdue {
			err := r.CheckServing(ctx)
			if errors.Is(err, haproxyapi.ErrReplaced) { // A replaced worker runs no checks.
				return nil, err
			}
		}
	}
	return copies, nil
}

// readResult reports whether the check is over.
func (c *serverCopy) readResult(ctx context.Context, a haproxyapi.Sender) (over bool) {
	// Of all proxies: by its name, HAProxy would find a frontend that is named as the backend.
	command, status := fmt.Sprintf("%s -1 4 %d", haproxyapi.CmdStat, c.id), ""
	reply, _ := a.Send(ctx, command) // Without a reply there is no result.
	_ = table{command, ',', []string{"pxname", "check_status"}}.read(reply, func(r *record) {
		if r.text("pxname") == c.backend {
			status = r.text("check_status")
		}
	})
	if status == "INI" && !c.overdueAt.IsZero() && time.Now().After(c.overdueAt) {
		c.overdueAt = time.Time{}
		_, _ = a.Send(ctx, deletion(c.ref).text) // The next read shows whether these have worked.
		_, _ = c.add(ctx, a)
	}
	switch strings.TrimPrefix(status, "* ") { // The star marks a check that runs.
	case "INI":
		return false
	case "L4OK", "L6OK", "L7OK":
		c.of.result = guard.ResultPassed
	case "", "L4TOUT", "L6TOUT", "L7TOUT": // The server's own check has more time.
	default:
		c.of.result = guard.ResultFailed
	}
	return true
}

// deleteCopies leaves to a later plan what it cannot delete.
func deleteCopies(ctx context.Context, a haproxyapi.Sender, copies []*serverCopy) {
	for _, one := range copies {
		if _, err := a.Send(ctx, deletion(one.ref).text); err != nil {
			return
		}
	}
}
