package haproxy

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"sync/atomic"

	"rollcall/lbsync/haproxy/launch"
	"rollcall/lbsync/internal/procs"
)

// HAProxy binds with SO_REUSEPORT. So a second one that somebody starts with the same files gets a share of the visitors, but no commands.

// A strayWatch knows whether such a HAProxy runs.
type strayWatch struct{ reason atomic.Pointer[string] }

// get implements [lbsync.Target].Stray.
func (w *strayWatch) get() string {
	if reason := w.reason.Load(); reason != nil {
		return *reason
	}
	return ""
}

// update looks for one beside the worker that has answered.
func (w *strayWatch) update(worker sighting, config string) {
	reason := ""
	if pid := findStray(worker, config); pid != 0 {
		reason = fmt.Sprintf("HAProxy runs twice with the same files, and the one with process %d gets visitors, but no changes: "+
			"stop the one that was started by hand, and then restart the service", pid)
	}
	w.reason.Store(&reason)
}

// findStray returns the first process of such a HAProxy, or 0. One that only finishes its requests has closed its listeners.
func findStray(worker sighting, config string) int {
	if !worker.found {
		return 0
	}
	all := procs.Named(func(name string) bool { return launch.IsHAProxy(procs.Process{Name: name}) })
	own, isVisible := procs.Find(worker.pid)
	for _, p := range all {
		isWorker := slices.ContainsFunc(all, func(master procs.Process) bool { return master.PID == p.Parent })
		if !isVisible || isWorker || p.PID == own.PID || p.PID == own.Parent || launch.OnlyChecks(p) || isReplacedBy(p, own) {
			continue
		}
		if p.IsTrusted() && loadsFile(p, config) && !procs.HasOtherNetwork(p.PID) && hasSharedListener() {
			return p.PID
		}
	}
	return 0
}

// isReplacedBy reports whether a process is a predecessor of a worker without a master, which has told it to stop.
func isReplacedBy(p, worker procs.Process) bool {
	args := worker.Arguments()
	return p.Parent == worker.Parent && (slices.Contains(args, "-sf") || slices.Contains(args, "-st"))
}

// loadsFile reports whether a HAProxy was provably started with a file.
func loadsFile(p procs.Process, config string) bool {
	own, err := filepath.Abs(config)
	if err != nil {
		return false
	}
	var named []string
	for _, path := range procs.FlagValues(p.Arguments(), "-f") {
		named = append(named, p.Abs(path))
	}
	return slices.Contains(launch.Expand(named, own), launch.RealPath(own)) && procs.SharesFiles(p.PID, []string{own})
}

// hasSharedListener reports whether several sockets listen at one address.
func hasSharedListener() bool {
	all := procs.Listeners()
	slices.SortFunc(all, netip.AddrPort.Compare)
	count := len(all)
	return len(slices.Compact(all)) < count
}
