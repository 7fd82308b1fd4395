package haproxy

import (
	"context"
	"regexp"
	"strconv"
	"strings"
)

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
	if count == nil || !strings.Contains(info, "\nStopping: 1\n") {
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
