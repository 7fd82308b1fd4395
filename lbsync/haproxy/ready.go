package haproxy

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/lbsync/guard"
	"rollcall/lbsync/timing"
)

// A server gets no traffic before it has passed the backend's check. But HAProxy takes a new server for healthy, checks it only after an
// interval, and has no command for a check on demand. So lbsync first adds a temporary copy of the server with a tiny interval, reads its
// result and deletes it. The copy stays in maintenance, where HAProxy checks it but sends it nothing.

const (
	// copySuffix ends the name of such a copy.
	copySuffix = ".check"
	// copyTimes give a copy one check after downinter, with inter as its timeout. They are harmless if lbsync dies before the deletion.
	copyTimes = "downinter 1ms inter 200ms fastinter 1h rise 1 fall 1000000"
	// firstCheckTimeout bounds the wait for the results. A server without one joins as down, and comes up with its own first check.
	firstCheckTimeout = 250 * time.Millisecond
	// firstCheckPoll is the shortest pause before a read of the results.
	firstCheckPoll = time.Millisecond
)

// A serverCopy is the copy of the server of a change. Its id is above those of all others.
type serverCopy struct {
	ref
	id int
	of *change
}

// runFirstChecks has HAProxy check the servers that begin to take traffic, and sets the results of their changes. It returns the copies to
// delete.
func (d *Driver) runFirstChecks(ctx context.Context, p plan) (copies []serverCopy, err error) {
	for i, c := range p.changes {
		if c.joins == nil || !d.cache.takesServers(c.backend) {
			continue
		}
		one := serverCopy{ref{c.backend, c.server + copySuffix}, maxID + 1 + i, &p.changes[i]}
		add := fmt.Sprintf("add server %s %s id %d %s weight 0 %s", one.ref, c.joins.addr, one.id, c.joins.options+c.joins.implied, copyTimes)
		reply, err := d.runtime.send(ctx, add, "enable health "+one.String(), setHealth(one.ref, "up"))
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(reply, textRegistered) {
			copies = append(copies, one)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, slowPoll)
	defer cancel()
	for began, pending := time.Now(), slices.Clone(copies); len(pending) > 0 && time.Since(began) < firstCheckTimeout; {
		timing.Sleep(ctx, max(firstCheckPoll, time.Since(began)/8))
		pending = slices.DeleteFunc(pending, func(one serverCopy) bool { return one.readResult(ctx, d.runtime) })
	}
	return copies, nil
}

// readResult reports whether the check is over.
func (c serverCopy) readResult(ctx context.Context, a commandSender) (over bool) {
	command, status := fmt.Sprintf("%s %s 4 %d", cmdStat, c.backend, c.id), ""
	reply, _ := a.send(ctx, command) // Without a reply there is no result.
	_ = table{command, ',', []string{"check_status"}}.read(reply, func(r *record) { status = strings.TrimPrefix(r.text("check_status"), "* ") })
	switch status {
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
func (d *Driver) deleteCopies(ctx context.Context, copies []serverCopy) {
	for _, one := range copies {
		if _, err := d.runtime.send(ctx, deletion(one.ref).text); err != nil {
			return
		}
	}
}

// forReload returns a file in which the servers are disabled that are down or new: after a reload HAProxy would take them for healthy. The
// next Sync enables them by their checks. New servers are left as they are if nothing else would take over the backend's traffic.
func (d *Driver) forReload(file []byte) []byte {
	if d.lastSeen.worker == nil {
		return file
	}
	rows := slices.Collect(bytes.Lines(file))
	for _, b := range d.parse(file).backends {
		running := d.lastSeen.worker.backends[b.name]
		canWait := b.continues(running) || len(running) > 0 && !running.anyTakesTraffic()
		for i, s := range d.cache.complete(b) {
			got := running[s.name]
			if s.check && s.takesTraffic() && (got == nil && canWait || got != nil && got.health == "down") {
				line, _, _ := bytes.Cut(rows[b.rows[i]], []byte("#"))
				rows[b.rows[i]] = fmt.Appendf(nil, "%s disabled\n", bytes.TrimRight(line, space))
			}
		}
	}
	return bytes.Join(rows, nil)
}
