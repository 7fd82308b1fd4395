package haproxy

import (
	"context"
	"errors"
	"net/netip"

	"rollcall/lbsync/internal/haproxyapi"
)

// Cut ends the sessions at an address in the backends that the latest Sync has read: in the worker that serves and, with the master's
// socket, in old ones. It leaves a server alone that is up in the worker that serves.
func (d *Driver) Cut(ctx context.Context, addr netip.AddrPort) (n int, err error) {
	ctx, cancel := context.WithTimeout(ctx, haproxyapi.CommandTimeout)
	defer cancel()
	n, err = d.cutServing(ctx, addr)
	old, oldErr := d.old.cut(ctx, addr)
	return n + old, errors.Join(err, oldErr)
}

// busyServers are the servers of one worker that are out of service and have sessions.
type busyServers struct {
	pid     int
	servers []*runningServer
}

func (d *Driver) cutServing(ctx context.Context, addr netip.AddrPort) (int, error) {
	var commands []string
	sessions := 0
	for _, s := range d.busy.servers {
		if s.addr == addr {
			commands = append(commands, "shutdown sessions server "+s.String())
			sessions += s.sessions
		}
	}
	if len(commands) == 0 {
		return 0, nil
	}
	err := d.runtime.Run(ctx, func(r *haproxyapi.Round) error {
		if r.PID != d.busy.pid { // The servers may be up in this worker. The next Sync finds the sessions in the old one.
			sessions = 0
			return nil
		}
		return sendSilent(ctx, r, commands...)
	})
	if err != nil {
		return 0, err
	}
	return sessions, nil
}
