package haproxy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/lbsync"
	"rollcall/lbsync/haproxy/launch"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/procs"
)

var errStopping = errors.New("HAProxy is shutting down, and a reload would start it again")

// checkNotStopping returns errStopping during a soft stop, of which only the newest worker knows. One that does not answer may be exiting,
// and then the master follows. If the master stays, the worker hangs, and a reload is the cure.
func checkNotStopping(ctx context.Context, master haproxyapi.Sender) error {
	api := &haproxyapi.Client{Master: master}
	deadline := time.Now().Add(haproxyapi.CommandTimeout)
	for {
		if _, err := haproxyapi.AwaitMaster(ctx, master); err != nil {
			return fmt.Errorf("HAProxy master: %w", err)
		}
		_, info, _ := api.Ask(ctx, haproxyapi.CmdInfo) // An exiting worker's reply can be empty without an error.
		switch stopping := haproxyapi.Field(info, "Stopping"); {
		case stopping == "1":
			return errStopping
		case stopping == "0" || time.Now().After(deadline):
			return nil
		case !sleep.For(ctx, haproxyapi.PollInterval):
			return ctx.Err()
		}
	}
}

// HiddenMaster implements [lbsync.HiddenWatcher]. The master answers until its last worker has ended, and leaves its socket behind. A
// socket that is missing says nothing: somebody may have deleted it.
func (d *Driver) HiddenMaster(ctx context.Context) (watched, runs bool) {
	if d.master == nil {
		return false, false
	}
	_, err := d.master.Send(ctx, haproxyapi.CmdProcesses)
	_, missing := os.Stat(d.conf.MasterSocket)
	return d.sighting.isHidden() && missing == nil, !errors.Is(err, haproxyapi.ErrNotRunning)
}

// silent returns the state of a HAProxy that does not answer at the stats socket. One that was never seen may be started by the reload
// command, until that fails.
func (d *Driver) silent(ctx context.Context) lbsync.SyncResult {
	mayStart := d.master == nil && d.sighting.pid == 0 && !d.reloadFailed
	if !mayStart && d.isStopped(ctx) {
		return lbsync.SyncResult{Stopped: true}
	}
	return lbsync.SyncResult{IncompleteReason: reasonNoAnswer}
}

// A sighting says whether the worker that answered last was found among the processes. If not, nobody can tell when it has ended.
type sighting struct {
	pid   int // 0: none has answered
	found bool
}

func (s *sighting) update(pid int, config string) {
	if pid == s.pid {
		return
	}
	worker, visible := procs.Find(pid)
	parent, _ := procs.Find(worker.Parent)
	// The id of a worker in a container can be that of another process here, even of its master or of the command that started it.
	isWorker := visible && worker.Handled&pauseSignal != 0 && !procs.IsNested(pid)
	s.pid, s.found = pid, isWorker && mayServe(worker, []procs.Process{parent}, config)
}

func (s *sighting) isHidden() bool { return s.pid != 0 && !s.found }

// isStopped reports whether HAProxy provably does not run: its master does not answer either, all processes are visible, and none of them
// may be HAProxy's. For one in another container, the socket that its master has left behind is the proof.
func (d *Driver) isStopped(ctx context.Context) bool {
	if watched, runs := d.HiddenMaster(ctx); watched || runs {
		return !runs
	}
	if d.sighting.isHidden() || !procs.AllVisible(d.sighting.found) {
		return false
	}
	all := procs.List()
	return !slices.ContainsFunc(all, func(p procs.Process) bool { return mayServe(p, all, d.conf.Config) })
}

// mayServe reports whether a process may be a HAProxy that has loaded the file.
func mayServe(p procs.Process, all []procs.Process, config string) bool {
	return !launch.OnlyChecks(p) && (launch.IsHAProxy(p) || usesConfig(p.Title, config)) && !procs.Use{Flag: "-f", File: config, UsesCwd: true}.IsExcluded(p, all)
}
