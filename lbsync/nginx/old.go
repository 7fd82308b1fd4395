package nginx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/serving"
)

// nginx does not report what its old workers do. This file finds out from the file that each of them has loaded, and from its sockets.

const (
	reasonUnknownWorkers = "nginx workers that started before lbsync may still have requests: wait for them to exit"
	// maxFiles is how many files are remembered that nginx may have loaded.
	maxFiles = 8
)

// A workerTable follows nginx's workers from their start to their end.
type workerTable struct {
	main, config string // the paths of nginx's main file and of lbsync's
	variable     string // that of the marker, which only lbsync's file has
	byPID        map[int]*worker
	masters      masterTable
	// files are those that were in place since the latest verified reload. A new worker runs one of them if exact is true.
	files [][]byte
	exact bool
	// latest is the configuration of the newest worker; nil if none is visible.
	latest *loadedConfig
	// onLoad gets the files of new workers. It may be nil.
	onLoad func(*nginxconf.Config)
}

// load reads the configuration of new workers, which run one of these files of lbsync.
func (t *workerTable) load(files [][]byte, exact bool, found processes) *loadedConfig {
	own, _ := smallfile.ReadBalancer(t.config) // Without it, nothing is proved.
	all := readWithout(t.main)
	if t.onLoad != nil {
		t.onLoad(all)
	}
	t.latest = newLoadedConfig(files, exact, all)
	t.latest.users = procs.Users(found.serving())
	// An unrelated nginx in a container may have the same path, so one master in our own network decides.
	t.latest.hasOtherNetwork = !slices.ContainsFunc(found.masters(), func(pid int) bool { return !procs.HasOtherNetwork(pid) })
	t.latest.lacksOwn = bytes.Contains(own, []byte(t.variable)) && lacksText(all, t.variable, found.masters())
	if slices.ContainsFunc(found.masters(), func(pid int) bool { return !isConfigOf(pid, all) }) {
		t.latest.targets[route.AnyService] = true
	}
	return t.latest
}

// noteFile remembers the file that is in place now.
func (t *workerTable) noteFile() {
	file, err := smallfile.ReadBalancer(t.config)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.exact = false
	}
	if !slices.ContainsFunc(t.files, func(f []byte) bool { return bytes.Equal(f, file) }) {
		t.files = append(t.files, file)
	}
	if len(t.files) > maxFiles {
		t.files, t.exact = slices.Delete(t.files, 0, 1), false
	}
}

// update adds the new workers and forgets those that have ended.
func (t *workerTable) update(found processes) {
	t.noteFile()
	t.masters.update(found)
	before := t.byPID
	t.byPID = map[int]*worker{}
	config := sync.OnceValue(func() *loadedConfig { return t.load(t.files, t.exact, found) })
	earlier := sync.OnceValue(func() *loadedConfig { return t.load(t.files, false, found) })
	for _, pid := range slices.Concat(found.serving(), found.leaving) {
		isUnknown := before == nil && slices.Contains(found.leaving, pid)
		switch {
		case before[pid] != nil:
			t.byPID[pid] = before[pid]
		case t.masters.isOutdated(found.masterOf[pid]):
			t.byPID[pid] = &worker{config: earlier(), unknown: isUnknown}
		default:
			t.byPID[pid] = &worker{config: config(), unknown: isUnknown}
		}
	}
	if len(t.byPID) == 0 {
		t.latest = nil
	}
}

// reloaded records that the workers which have replaced the previous ones run this file.
func (t *workerTable) reloaded(file []byte, found processes) {
	config := t.load([][]byte{file}, true, found)
	for _, pid := range found.serving() {
		if t.byPID[pid] == nil && !t.masters.isOutdated(found.masterOf[pid]) {
			t.byPID[pid] = &worker{config: config}
		}
	}
	t.update(found)
	t.files, t.exact = [][]byte{file}, true
}

// stopped records that no nginx runs.
func (t *workerTable) stopped() {
	t.files, t.exact = nil, true
	t.update(processes{})
}

// traffic polls the old workers. incomplete says why they may use hosts that nobody can name.
func (t *workerTable) traffic(found processes, takesRequests func(*worker) bool) (old *serving.OldTraffic, incomplete string) {
	t.update(found)
	old = &serving.OldTraffic{Sessions: map[netip.AddrPort]int{}, Reach: map[netip.AddrPort]bool{}}
	sockets := map[int]map[procs.Inode]int{} // All are listed before the network is read, so that one that is missing there was closed.
	for _, pid := range found.leaving {
		if open, err := procs.Sockets(pid); err == nil {
			sockets[pid] = open
		}
	}
	network := sync.OnceValues(procs.ReadNetwork)
	for _, pid := range found.leaving {
		w := t.byPID[pid]
		if w.poll(sockets[pid], network); w.anywhere && w.unknown {
			incomplete = reasonUnknownWorkers
		}
		if w.addTo(old); takesRequests(w) {
			old.TakeRequests = append(old.TakeRequests, pid)
		}
	}
	slices.SortFunc(old.Unlisted, netip.AddrPort.Compare)
	old.Unlisted = slices.Compact(old.Unlisted)
	return old, incomplete
}

// A worker is one worker process. Once it is old, it accepts no connections, so that what it can reach only shrinks.
type worker struct {
	config  *loadedConfig
	unknown bool // whether it was old when lbsync started

	// The rest is for an old worker.
	oldSince time.Time               // the first poll
	reach    map[netip.AddrPort]bool // where it may still connect; nil before the first poll
	anywhere bool                    // whether it may connect to other addresses, too
	sealed   bool                    // whether none of its clients can begin another request
	// streaming is true if, at the latest poll, each client was getting a response from an upstream.
	streaming bool
	conns     map[procs.Inode]conn
}

// A conn is a connection of an old worker, from a client or to an upstream.
type conn struct {
	procs.Conn
	// answered is true once the response has begun. An old worker keeps no connection to an upstream for another request.
	answered bool
	// tunnel is true once data has also gone towards the upstream after that, as with a WebSocket.
	tunnel bool
}

// next returns what is known after another poll.
func (c conn) next(now procs.Conn, seenBefore bool) conn {
	asks, answers, answersLast := now.Received > c.Received, now.Sent > c.Sent, now.Sent > 0 && now.SinceSent <= now.SinceReceived
	if now.Outgoing {
		// If both times are the same, the data may be the end of an earlier response on a connection that was kept.
		asks, answers = answers, asks
		answersLast = now.Received > 0 && (now.SentSegments == 1 || now.SinceReceived < now.SinceSent)
	}
	if !now.Established { // The end of the stream counts as a byte.
		return conn{Conn: now, answered: c.answered, tunnel: c.tunnel}
	}
	return conn{Conn: now, answered: c.answered || answersLast || seenBefore && answers, tunnel: c.tunnel || c.answered && asks}
}

// poll takes the sockets of an old worker; nil if they cannot be seen.
func (w *worker) poll(sockets map[procs.Inode]int, readNetwork func() (procs.Network, error)) {
	isFirst := w.reach == nil
	w.streaming = false
	if isFirst {
		w.oldSince = time.Now()
		w.reach, w.anywhere = w.config.servers(), !w.config.exact
	}
	if sockets == nil {
		return
	}
	maps.DeleteFunc(w.conns, func(inode procs.Inode, _ conn) bool { _, open := sockets[inode]; return !open })
	if w.sealed && len(w.reach) == 0 && !w.anywhere {
		return // No connection is added, however long the others last.
	}
	network, err := readNetwork()
	if err != nil {
		return
	}
	// At the first poll, the worker may not have closed its idle connections yet. They look like answered ones.
	if complete := w.readConns(sockets, network); complete && (!isFirst || len(w.conns) == 0) {
		w.narrow()
	}
}

// readConns reports whether all sockets are accounted for. Those of another network namespace are not, nor clients by UDP or Unix sockets.
func (w *worker) readConns(sockets map[procs.Inode]int, network procs.Network) (complete bool) {
	if w.conns == nil {
		w.conns = map[procs.Inode]conn{}
	}
	complete = true
	for inode := range sockets {
		if now, isTCP := network.Conns[inode]; isTCP {
			before, seen := w.conns[inode]
			w.conns[inode] = before.next(now, seen)
		} else if !network.Clientless[inode] {
			complete = false
		}
	}
	return complete
}

// narrow takes out of reach what the connections rule out. That needs a connection to an upstream for each client: a client without one may
// be sending a request, or may send another.
func (w *worker) narrow() {
	var clients, upstreams tally
	waiting, all := map[netip.AddrPort]bool{}, map[netip.AddrPort]bool{}
	for _, c := range w.conns {
		if !c.Outgoing {
			clients.add(c)
			continue
		}
		upstreams.add(c)
		if all[c.Remote] = true; !c.answered {
			waiting[c.Remote] = true
		}
	}
	hasSettled := w.config.settleTime > 0 && time.Since(w.oldSince) >= w.config.settleTime
	if upstreams.answered > clients.answered && !hasSettled { // nginx has not passed some response on, and may still reject it.
		waiting = all
	}
	w.streaming = clients.answered == clients.all && clients.all <= upstreams.answered
	switch {
	case clients.all > upstreams.all, clients.all < upstreams.all && !hasSettled:
	case w.config.multiplexes && !hasSettled && (clients.tunnels < clients.all || upstreams.tunnels < upstreams.all):
	case len(waiting) > 0 && (w.config.redirects || w.anywhere):
		w.sealed = true
	default:
		retried := w.config.alternatives(waiting)
		maps.DeleteFunc(w.reach, func(addr netip.AddrPort, _ bool) bool { return !retried[addr] })
		w.anywhere, w.sealed = false, true
	}
}

// A tally counts connections.
type tally struct{ all, answered, tunnels int }

func (t *tally) add(c conn) {
	t.all++
	if c.answered {
		t.answered++
	}
	if c.tunnel {
		t.tunnels++
	}
}

func (w *worker) addTo(old *serving.OldTraffic) {
	maps.Copy(old.Reach, w.reach)
	old.Anywhere = old.Anywhere || w.anywhere
	if !w.config.exact {
		old.Unlisted = slices.AppendSeq(old.Unlisted, maps.Keys(w.reach))
	}
	for _, c := range w.conns {
		old.Sessions[c.Remote]++ // Those of clients, too: one may have been mistaken for that.
		if c.Outgoing && !w.config.exact && !w.config.foreign[c.Remote] {
			old.Unlisted = append(old.Unlisted, c.Remote)
		}
	}
}

// Cut ends the connections of old workers to an address, as of the latest Sync. Their other connections stay.
func (d *Driver) Cut(_ context.Context, addr netip.AddrPort) (n int, err error) {
	for pid, w := range d.workers.byPID {
		if w.reach == nil {
			continue // It is not old, so it has not loaded the host.
		}
		cut, workerErr := w.cut(pid, addr)
		n, err = n+cut, errors.Join(err, workerErr)
	}
	return n, err
}

func (w *worker) cut(pid int, addr netip.AddrPort) (n int, err error) {
	if w.config.foreign[addr] {
		return 0, errors.New("another nginx configuration file also uses the address")
	}
	sockets, err := procs.Sockets(pid)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil // It has ended.
	}
	if err != nil {
		return 0, fmt.Errorf("lbsync needs CAP_SYS_PTRACE, or nginx worker_shutdown_timeout: %w", err)
	}
	for inode, fd := range sockets {
		if c, known := w.conns[inode]; known && c.Remote == addr {
			if err := procs.Shutdown(pid, fd, inode); err != nil {
				return n, fmt.Errorf("lbsync needs CAP_SYS_PTRACE and Linux 5.6, or nginx worker_shutdown_timeout: %w", err)
			}
			n++
		}
	}
	return n, nil
}
