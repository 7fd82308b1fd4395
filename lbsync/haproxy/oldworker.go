package haproxy

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/haproxyconf"
)

// Nobody can change the servers of an old worker, and each of its idle clients may send one more request to any of them. Those clients are
// gone after the keep-alive time. What remains are streams, which can last for hours and count only at their own servers.
//
// HAProxy tells HTTP/2 clients at the reload to send no more requests, and a WebSocket never does. But an HTTP/1 client may send a late
// request after its stream. If the host has stopped, the worker retries that at another one; if it knows no other, see oldroutes.go.

// streamAge is how long a response must outlast a reload to count as a stream.
const streamAge = time.Second

// An oldWorker finishes connections with an earlier configuration.
type oldWorker struct {
	to haproxyapi.Sender
	// servers are those that may get requests from it or have open ones, by its answer to the read that began at readAt.
	servers []*runningServer
	readAt  time.Time
	// activity differs between two reads if the sessions of the servers may differ.
	activity string
	// cookies has the backends that keep clients at servers that drain.
	cookies map[string]bool
	// answered is true if it uses no other servers than these. hangs is true if no newer answer can be expected.
	answered, hangs bool
	// stoppedAt is when it was first seen to accept no more clients, and keepAlive how long it keeps idle ones.
	stoppedAt time.Time
	keepAlive time.Duration
	// hasOnlyStreams is true if no idle client from before the reload is left.
	hasOnlyStreams bool
}

func (w oldWorker) isStopping() bool { return !w.stoppedAt.IsZero() }

// mayHaveSent reports whether a server that has left service at some time may get requests from the worker, or has some that are unknown.
func (w oldWorker) mayHaveSent(leftAt time.Time) bool {
	return !w.hasOnlyStreams || w.readAt.Before(leftAt) && !w.hangs
}

// reread returns the worker as it is now.
func (w oldWorker) reread(ctx context.Context, keepAlive func() time.Duration) (oldWorker, error) {
	w.readAt = time.Now()
	info, err := w.to.Send(ctx, haproxyapi.CmdInfo)
	if err != nil {
		return w, err
	}
	clients, isStopping := parseLastClients(info)
	if !w.isStopping() {
		w.activity = "" // Its servers can still be changed.
	}
	if isStopping && !w.isStopping() {
		w.stoppedAt = time.Now()
		w.keepAlive = keepAlive()
	}
	age := time.Since(w.stoppedAt) - streamAge
	w.hasOnlyStreams = isStopping && age >= 0 && (age >= w.keepAlive || w.areAllBusy(ctx, clients))
	return w.rereadServers(ctx)
}

// rereadServers skips the long list of servers if the backends have counted nothing new.
func (w oldWorker) rereadServers(ctx context.Context) (oldWorker, error) {
	activity, err := readActivity(ctx, w.to)
	if err != nil || activity == w.activity {
		return w, err
	}
	var worker runningWorker
	if err := worker.readServers(ctx, w.to); err != nil {
		return w, fmt.Errorf("old worker: %w", err)
	}
	w.activity = activity
	w.servers = worker.where(func(s *runningServer) bool { return s.sessions > 0 || s.state != pool.Down })
	if w.cookies == nil && slices.ContainsFunc(w.servers, (*runningServer).drains) {
		w.cookies = map[string]bool{}
		err = readCookies(ctx, w.to, cmdBackends, w.cookies)
	}
	return w, err
}

// activityColumns count the sessions of a backend that begin, end, leave the queue, or move to another server.
var activityColumns = []string{"stot", "scur", "qcur", "wredis"}

func readActivity(ctx context.Context, worker haproxyapi.Sender) (string, error) {
	reply, err := worker.Send(ctx, cmdBackends)
	if err != nil {
		return "", err
	}
	var counts []string
	err = table{cmdBackends, ',', activityColumns}.read(reply, func(r *record) {
		for _, column := range activityColumns {
			counts = append(counts, r.text(column))
		}
	})
	return strings.Join(counts, ","), err
}

var (
	connectionCount = regexp.MustCompile(`(?m)^CurrConns: (\d+)$`)
	// busyClient matches a stream that has a server. With HTTP/2, a client has many.
	busyClient = regexp.MustCompile(` src=(\S+) fe=\S+ be=\S+ srv=[^<]`)
)

// parseLastClients returns the number of clients in a reply to "show info", if the worker accepts no more.
func parseLastClients(info string) (clients int, stopping bool) {
	count := connectionCount.FindStringSubmatch(info)
	if count == nil || !strings.Contains(info, haproxyapi.InfoStopping) {
		return 0, false
	}
	clients, err := strconv.Atoi(count[1])
	return clients, err == nil
}

// areAllBusy reports whether each client has a stream at a server. Count the clients first: their number only falls.
func (w oldWorker) areAllBusy(ctx context.Context, clients int) bool {
	reply, err := w.to.Send(ctx, cmdSessions)
	busy := map[string]bool{}
	for i, stream := range busyClient.FindAllStringSubmatch(reply, -1) {
		client := stream[1]
		if strings.HasPrefix(client, "unix:") { // These all have the same name.
			client += "/" + strconv.Itoa(i)
		}
		busy[client] = true
	}
	return err == nil && len(busy) >= clients
}

// keepAliveTime returns how long some frontend keeps an idle client. It is unlimited if the files do not say. A TCP client has its server
// from the start.
func keepAliveTime(sections []*haproxyconf.Section) (longest time.Duration) {
	const unlimited = time.Duration(math.MaxInt64)
	for _, s := range sections {
		if !s.IsFrontend() {
			continue
		}
		timeouts := map[string]string{}
		mode := ""
		for _, l := range s.Effective() {
			switch l.Words[0] {
			case "timeout":
				timeouts[l.Argument()] = haproxyconf.After(l.Words, l.Argument())
			case "mode":
				mode = l.Argument()
			}
		}
		if mode == "tcp" {
			continue
		}
		timeout := parseTime(cmp.Or(timeouts["http-keep-alive"], timeouts["http-request"], timeouts["client"]))
		longest = max(longest, cmp.Or(timeout, unlimited))
	}
	return cmp.Or(longest, unlimited)
}
