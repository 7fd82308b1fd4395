package haproxy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/lbsync/haproxy/launch"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/pool"
)

const (
	// oldTimeout limits the time for all old workers in one round. They answer within a millisecond or not at all.
	oldTimeout = 200 * time.Millisecond
	// oldPause is how long an old worker that did not answer is not asked again.
	oldPause = 5 * time.Second
)

// An oldWorker finishes connections with an earlier configuration.
type oldWorker struct {
	// servers are those that may get requests from it or have open ones, by its latest answer.
	servers []*runningServer
	// answered is true if it answered the latest question.
	answered bool
	// retryAt is when to ask it again after it did not answer.
	retryAt time.Time
	// onlyTunnels is true once all its clients have tunnels, such as WebSockets. Then it never sends another request.
	onlyTunnels bool
	// sealed is true if that was known before servers were read: a tunnel to any of them may have begun in between.
	sealed bool
	// tunnelsAt is when to ask it for that again.
	tunnelsAt time.Time
}

// oldWorkers returns all workers except the one with the given process id, and says why they may be incomplete. It asks
// the master for them. If the master or an old worker does not answer, the earlier answers are used: this is normal
// during a reload. Without the master's socket it only counts the old workers.
func (d *Driver) oldWorkers(ctx context.Context, pid int) (old []oldWorker, incomplete string) {
	if d.master == nil {
		n, visible := siblings(procs.Named(func(name string) bool { return launch.IsHAProxy(procs.Process{Name: name}) }), pid)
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
	now, err := readProcesses(brief, d.master)
	all := slices.Concat(now.workers, now.old)
	others := slices.DeleteFunc(slices.Clone(all), func(p process) bool { return p.pid == pid })
	switch {
	case err != nil:
		incomplete = "cannot inspect old HAProxy workers: the master is not responding on master_socket"
	case len(others) == len(all):
		incomplete = "the HAProxy at runtime_socket is not a worker of the master at master_socket"
	}
	if err == nil {
		d.readOldWorkers(brief, others)
		d.findTunnels(ctx)
	}
	for _, w := range d.oldByPID {
		old = append(old, w)
		if !w.answered {
			incomplete = "an old HAProxy worker does not report its requests"
		}
	}
	return old, incomplete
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

// readOldWorkers asks the old workers for their servers, and forgets those that have ended.
func (d *Driver) readOldWorkers(ctx context.Context, old []process) {
	before := d.oldByPID
	d.oldByPID = make(map[int]oldWorker, len(old))
	for _, p := range old {
		w := before[p.pid]
		w.sealed = w.onlyTunnels
		if now := time.Now(); now.After(w.retryAt) && ctx.Err() == nil {
			servers, err := serversOf(ctx, workerSender{d.master, p.pid})
			if w.answered = err == nil; w.answered {
				w.servers = servers
			} else {
				w.retryAt = now.Add(oldPause)
			}
		} else {
			w.answered = false
		}
		d.oldByPID[p.pid] = w
	}
}

// serversOf returns a worker's servers that may get requests or have open ones.
func serversOf(ctx context.Context, a commandSender) ([]*runningServer, error) {
	var worker runningWorker
	if err := worker.readServers(ctx, a); err != nil {
		return nil, fmt.Errorf("old worker: %w", err)
	}
	var busy []*runningServer
	for _, servers := range worker.backends {
		for _, s := range servers {
			if s.sessions > 0 || s.state != pool.Down {
				busy = append(busy, s)
			}
		}
	}
	return busy, nil
}
