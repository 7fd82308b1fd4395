package haproxy

import (
	"context"
	"errors"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/lbsync/haproxy/launch"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/procs"
)

const (
	// oldTimeout is how long a round waits for the master, and for the first answers of old workers.
	oldTimeout = 200 * time.Millisecond
	// cutBatch is how many streams one line of commands ends.
	cutBatch = 50
)

// oldWorkers are those of one HAProxy, as the driver has seen them last.
type oldWorkers struct {
	master haproxyapi.Sender // nil if not configured
	watch  *oldWatch
	byPID  map[int]oldWorker
}

// list returns all workers except the one with the given process id, and says why they may be incomplete. It asks
// the master for them. If the master or an old worker does not answer, the earlier answers are used: this is normal
// during a reload. Without the master's socket it only counts the old workers.
func (o *oldWorkers) list(ctx context.Context, pid int) (old []oldWorker, incomplete string) {
	if o.master == nil {
		n, visible := visibleSiblings(pid)
		switch {
		case !visible:
			incomplete = "cannot inspect old HAProxy workers: set master_socket in lbsync.yaml"
		case n > 0:
			incomplete = "old HAProxy workers may still have requests: wait for them to exit, or set master_socket in lbsync.yaml"
		}
		return make([]oldWorker, n), incomplete
	}
	brief, cancel := context.WithTimeout(ctx, oldTimeout)
	defer cancel()
	now, err := haproxyapi.ReadProcesses(brief, o.master)
	all := slices.Concat(now.Workers, now.Old)
	others := slices.DeleteFunc(slices.Clone(all), func(p haproxyapi.Process) bool { return p.PID == pid })
	switch {
	case err != nil:
		incomplete = "cannot inspect old HAProxy workers: the master is not responding on master_socket"
	case len(others) == len(all):
		incomplete = "the HAProxy at runtime_socket is not a worker of the master at master_socket"
	}
	if err == nil {
		o.byPID = o.watch.poll(ctx, others)
	}
	for _, w := range o.byPID {
		old = append(old, w)
		if !w.answered {
			incomplete = "an old HAProxy worker does not report its requests"
		}
	}
	return old, incomplete
}

// areStopping reports whether none of them accepts clients.
func (o *oldWorkers) areStopping() bool {
	for _, w := range o.byPID {
		if !w.isStopping() {
			return false
		}
	}
	return true
}

// cut ends their sessions at an address, and returns how many these were.
func (o *oldWorkers) cut(ctx context.Context, addr netip.AddrPort) (n int, err error) {
	for _, w := range o.byPID {
		at := slices.DeleteFunc(slices.Clone(w.servers), func(s *runningServer) bool { return s.addr != addr || s.sessions == 0 })
		if w.answered && len(at) > 0 {
			cut, cutErr := cutStreams(ctx, w.to, at)
			n, err = n+cut, errors.Join(err, cutErr)
		}
	}
	return n, err
}

// visibleSiblings is [siblings] for the processes of this machine.
func visibleSiblings(pid int) (n int, visible bool) {
	if procs.IsNested(pid) {
		return 0, false
	}
	return siblings(procs.Named(func(name string) bool { return launch.IsHAProxy(procs.Process{Name: name}) }), pid)
}

// siblings counts the other HAProxy processes with the same parent as a worker. If the parent is not a HAProxy master,
// they must also have the same arguments. visible is false if the worker is not in the list, as when it is in another
// PID namespace.
func siblings(all []procs.Process, pid int) (n int, visible bool) {
	find := func(pid int) procs.Process {
		i := slices.IndexFunc(all, func(p procs.Process) bool { return p.PID == pid })
		if i < 0 {
			return procs.Process{}
		}
		return all[i]
	}
	arguments := func(p procs.Process) string {
		text, _, _ := strings.Cut(p.Title, " -sf ")
		return text
	}
	self := find(pid)
	hasMaster := find(self.Parent).Name == self.Name
	for _, p := range all {
		if p.PID != pid && p.Parent == self.Parent && p.Name == self.Name && (hasMaster || arguments(p) == arguments(self)) {
			n++
		}
	}
	return n, self.Name == "haproxy"
}

var streamLine = regexp.MustCompile(`(?m)^(0x[0-9a-f]+): .* be=(\S+) srv=(\S+) `)

// cutStreams ends the streams of some servers one by one: an old worker refuses all commands for servers.
func cutStreams(ctx context.Context, worker haproxyapi.Sender, servers []*runningServer) (n int, err error) {
	list, err := worker.Send(ctx, cmdSessions)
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
func sendSilent(ctx context.Context, to haproxyapi.Sender, commands ...string) error {
	reply, err := to.Send(ctx, commands[0], commands[1:]...)
	for line := range strings.Lines(reply) {
		if strings.TrimSpace(line) != "" && !strings.HasPrefix(line, "No such session") {
			return &haproxyapi.ReplyError{Command: commands[0], Reply: line}
		}
	}
	return err
}
