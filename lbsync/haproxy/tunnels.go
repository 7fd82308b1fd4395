package haproxy

import (
	"context"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	// cmdStreams describes each stream in about 1.5 KB.
	cmdStreams = "show sess all"
	// streamsTimeout limits the time for that in one round, for all old workers.
	streamsTimeout = time.Second
	// streamsPause is how many times longer than such a question has taken the worker is not asked again.
	streamsPause = 20
)

// findTunnels marks the old workers that have nothing but tunnels left.
func (d *Driver) findTunnels(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, streamsTimeout)
	defer cancel()
	for pid, w := range d.oldByPID {
		if began := time.Now(); w.answered && !w.onlyTunnels && !began.Before(w.tunnelsAt) && ctx.Err() == nil {
			w.onlyTunnels = hasOnlyTunnels(ctx, workerSender{d.master, pid}, w.sessions())
			w.tunnelsAt = time.Now().Add(min(streamsPause*time.Since(began), oldPause))
			d.oldByPID[pid] = w
		}
	}
}

func (w oldWorker) sessions() (n int) {
	for _, s := range w.servers {
		n += s.sessions
	}
	return n
}

var connectionCount = regexp.MustCompile(`(?m)^CurrConns: (\d+)$`)

// hasOnlyTunnels reports whether a worker accepts no connections, and each of its clients has a tunnel to a server.
func hasOnlyTunnels(ctx context.Context, worker commandSender, sessions int) bool {
	clients, streams, isKnown := lastClients(ctx, worker, sessions)
	return isKnown && countTunnels(streams) >= clients
}

// lastClients returns the number of a worker's clients and its reply to cmdStreams, if it accepts no connections and has no more clients
// than sessions at its servers. Clients are counted first: their number only falls.
func lastClients(ctx context.Context, worker commandSender, sessions int) (clients int, streams string, isKnown bool) {
	info, err := worker.send(ctx, cmdInfo)
	count := connectionCount.FindStringSubmatch(info)
	if err != nil || count == nil || !strings.Contains(info, "\nStopping: 1\n") {
		return 0, "", false
	}
	if clients, err = strconv.Atoi(count[1]); err != nil || clients > sessions {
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
