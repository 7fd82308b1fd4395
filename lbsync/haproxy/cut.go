package haproxy

import (
	"context"
	"errors"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/pool"
)

// cutBatch is how many streams one line of commands ends.
const cutBatch = 50

// Cut ends the sessions at an address in the backends that the latest Sync has read: in the worker that serves and, with the master's
// socket, in old ones. It leaves a server alone that is up in the worker that serves.
func (d *Driver) Cut(ctx context.Context, addr netip.AddrPort) (n int, err error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	for _, s := range d.busy {
		if s.addr == addr {
			cutErr := sendSilent(ctx, d.runtime, "shutdown sessions server "+s.String())
			if err = errors.Join(err, cutErr); cutErr == nil {
				n += s.sessions
			}
		}
	}
	for _, w := range d.oldByPID {
		at := slices.DeleteFunc(slices.Clone(w.servers), func(s *runningServer) bool { return s.addr != addr || s.sessions == 0 })
		if w.answered && len(at) > 0 {
			cut, cutErr := cutStreams(ctx, w.to, at)
			n, err = n+cut, errors.Join(err, cutErr)
		}
	}
	return n, err
}

// finishing returns the servers that are out of service and have sessions.
func (worker *runningWorker) finishing() (found []*runningServer) {
	for _, servers := range worker.backends {
		for _, s := range servers {
			if s.sessions > 0 && s.state != pool.Up {
				found = append(found, s)
			}
		}
	}
	return found
}

var streamLine = regexp.MustCompile(`(?m)^(0x[0-9a-f]+): .* be=(\S+) srv=(\S+) `)

// cutStreams ends the streams of some servers one by one: an old worker refuses all commands for servers.
func cutStreams(ctx context.Context, worker commandSender, servers []*runningServer) (n int, err error) {
	list, err := worker.send(ctx, cmdSessions)
	if err != nil {
		return 0, err
	}
	var commands []string
	for _, stream := range streamLine.FindAllStringSubmatch(list, -1) {
		if slices.ContainsFunc(servers, func(s *runningServer) bool { return s.ref == ref{stream[2], stream[3]} }) {
			commands = append(commands, "shutdown session "+stream[1])
		}
	}
	for batch := range slices.Chunk(commands, cutBatch) {
		if err := sendSilent(ctx, worker, batch...); err != nil {
			return n, err
		}
		n += len(batch)
	}
	return n, nil
}

// sendSilent sends commands that have no reply if they work. A stream that has ended meanwhile is no error.
func sendSilent(ctx context.Context, to commandSender, commands ...string) error {
	reply, err := to.send(ctx, commands[0], commands[1:]...)
	for line := range strings.Lines(reply) {
		if strings.TrimSpace(line) != "" && !strings.HasPrefix(line, "No such session") {
			return &replyError{command: commands[0], reply: line}
		}
	}
	return err
}
