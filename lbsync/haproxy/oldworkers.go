package haproxy

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/fleet/route"
	"rollcall/lbsync/haproxy/launch"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/pool"
)

const (
	// oldTimeout is how long a round waits for the master, and for the first answers of old workers.
	oldTimeout = 200 * time.Millisecond
	// cutBatch is how many streams one line of commands ends.
	cutBatch = 50
)

// An oldWorker finishes connections with an earlier configuration.
type oldWorker struct {
	to commandSender
	// servers are those that may get requests from it or have open ones, by its latest answer.
	servers []*runningServer
	// cookies has the backends that keep clients at servers that drain.
	cookies map[string]bool
	// answered is true if it uses no other servers than these.
	answered bool
	// stopping is true if it accepted no more clients when servers were read.
	stopping bool
	// sealed is true if all its clients had tunnels then, such as WebSockets. It never sends another request.
	sealed bool
}

// oldWorkers are those of one HAProxy, as the driver has seen them last.
type oldWorkers struct {
	master commandSender // nil if not configured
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
	now, err := readProcesses(brief, o.master)
	all := slices.Concat(now.workers, now.old)
	others := slices.DeleteFunc(slices.Clone(all), func(p process) bool { return p.pid == pid })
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

// reread returns the worker as it is now.
func (w oldWorker) reread(ctx context.Context) (oldWorker, error) {
	info, err := w.to.send(ctx, cmdInfo)
	if err != nil {
		return w, err
	}
	clients, stopping := parseLastClients(info)
	if w.sealed && stopping && clients == w.sessions() { // No tunnel has ended.
		return w, nil
	}
	w.stopping = w.stopping || stopping
	if w.servers, err = serversOf(ctx, w.to); err != nil {
		return w, err
	}
	if !w.sealed && stopping && hasOnlyTunnels(ctx, w.to, w.sessions()) {
		w.sealed = true
		w.servers, err = serversOf(ctx, w.to) // A tunnel may have begun in between.
	}
	if w.sealed {
		w.servers = slices.DeleteFunc(w.servers, func(s *runningServer) bool { return s.sessions == 0 })
	} else if w.cookies == nil && slices.ContainsFunc(w.servers, (*runningServer).drains) {
		w.cookies = map[string]bool{}
		err = readCookies(ctx, w.to, cmdBackends, w.cookies)
	}
	return w, err
}

// serversOf returns a worker's servers that may get requests or have open ones.
func serversOf(ctx context.Context, a commandSender) ([]*runningServer, error) {
	var worker runningWorker
	if err := worker.readServers(ctx, a); err != nil {
		return nil, fmt.Errorf("old worker: %w", err)
	}
	return worker.where(func(s *runningServer) bool { return s.sessions > 0 || s.state != pool.Down }), nil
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

// canServe reports whether the worker has a server for each side with a share.
func (w oldWorker) canServe(t route.Target) bool {
	for side := range t.Sides {
		if side.Share > 0 && !slices.ContainsFunc(w.servers, func(s *runningServer) bool { return s.backend == side.Service && s.state == pool.Up }) {
			return false
		}
	}
	return true
}

// cmdStreams describes each stream in about 1.5 KB.
const cmdStreams = "show sess all"

func (w oldWorker) sessions() (n int) {
	for _, s := range w.servers {
		n += s.sessions
	}
	return n
}

var connectionCount = regexp.MustCompile(`(?m)^CurrConns: (\d+)$`)

// parseLastClients returns the number of clients in a reply to cmdInfo, if the worker accepts no more.
func parseLastClients(info string) (clients int, stopping bool) {
	count := connectionCount.FindStringSubmatch(info)
	if count == nil || !strings.Contains(info, infoStopping) {
		return 0, false
	}
	clients, err := strconv.Atoi(count[1])
	return clients, err == nil
}

// hasOnlyTunnels reports whether a worker accepts no connections, and each of its clients has a tunnel to a server.
func hasOnlyTunnels(ctx context.Context, worker commandSender, sessions int) bool {
	clients, streams, isKnown := lastClients(ctx, worker, sessions)
	return isKnown && countTunnels(streams) >= clients
}

// lastClients returns the number of a worker's clients and its reply to cmdStreams, if it accepts no connections and has no more clients
// than sessions at its servers. Clients are counted first: their number only falls.
func lastClients(ctx context.Context, worker commandSender, sessions int) (clients int, streams string, isKnown bool) {
	info, err := worker.send(ctx, cmdInfo)
	clients, stopping := parseLastClients(info)
	if err != nil || !stopping || clients > sessions {
		return 0, "", false
	}
	streams, err = worker.send(ctx, cmdStreams)
	return clients, streams, err == nil
}

var (
	streamClient = regexp.MustCompile(`\bco0=\S+ ctrl=\S+ xprt=\S+ mux=(\w+) `)
	// streamServer is scb from HAProxy 2.6 on, and si[1] before.
	streamServer = regexp.MustCompile(`\n +(?:scb=\S+ flags=\S+ (?:ioto=\S+ )?state=EST |si\[1\]=\S+ \(state=EST )`)
	tcpFrontend  = regexp.MustCompile(`\n +frontend=\S+ \(id=[1-9]\d* mode=tcp\)`)
	tcpBackend   = regexp.MustCompile(`\n +backend=\S+ \(id=[1-9]\d* mode=tcp\)`)
)

// countTunnels counts the streams that have a client connection to themselves and stay at their server until it ends: upgraded HTTP/1
// connections, and established ones in mode tcp. After any other response, and at any time with HTTP/2, the client may send a new request.
func countTunnels(reply string) (n int) {
	for stream := range strings.SplitSeq(reply, "\n0x") {
		client := streamClient.FindStringSubmatch(stream)
		switch {
		case client == nil:
		case client[1] == "H1" && strings.Contains(stream, " req.st=MSG_TUNNEL rsp.st=MSG_TUNNEL "):
			n++
		case client[1] == "PASS" && streamServer.MatchString(stream) && tcpFrontend.MatchString(stream) && tcpBackend.MatchString(stream):
			n++
		}
	}
	return n
}
