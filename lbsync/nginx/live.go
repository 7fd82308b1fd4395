package nginx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"rollcall/internal/base/smallfile"
	"rollcall/lbsync"
	"rollcall/lbsync/internal/procs"
)

var errNoGeneration = errors.New("the file has no generation marker")

// Sync asks nginx, on new connections, for the generation that it serves. It changes nothing, because nginx needs a
// reload for every change. If Verify is not set, it only looks at the old workers.
func (d *Driver) Sync(ctx context.Context, file []byte) (lbsync.SyncResult, error) {
	d.restoreLocations()
	found := findProcesses(d.main)
	visible := len(found.workers) > 0
	if d.nearby = d.nearby || visible; !visible && len(found.leaving) == 0 && d.isStopped(ctx) {
		d.workers.stopped()
		return lbsync.SyncResult{Stopped: true}, nil
	}
	result := lbsync.SyncResult{OldWorkers: len(found.leaving), RunsFile: visible}
	result.OldTraffic, result.IncompleteReason = d.workers.traffic(found, d.takesRequests)
	if !visible {
		result.IncompleteReason = "no nginx process is visible, so old workers may still have requests"
	}
	if d.workers.masters.isRolledBack(found) {
		result.Running = true
		result.ReloadReason = reasonRolledBack
		result.LacksFile = true
		result.IncompleteReason = "nginx " + reasonRolledBack
		return result, nil
	}
	if stray := d.workers.masters.strayReason(); stray != "" {
		result.FileUnknown = true
		result.LacksFile = true
		result.IncompleteReason = stray
		return result, nil
	}
	if d.conf.Verify == "" {
		d.noteMissingInclude(&result, visible)
		result.FileUnknown = true
		return result, nil
	}
	wanted := d.marker.generationOf(file)
	if wanted == "" {
		return result, errNoGeneration
	}
	served, err := d.marker.servedGeneration(ctx, wanted)
	if errors.Is(err, syscall.ECONNREFUSED) {
		d.noteMissingInclude(&result, visible)
		if result.Running = len(found.workers) > 0; result.Running {
			result.ReloadReason = generationMismatch("", wanted)
		}
		return result, nil
	}
	if err != nil {
		return result, fmt.Errorf("query nginx for its generation: %w", err)
	}
	result.Running, result.RunsFile, result.ReloadReason = true, true, generationMismatch(served, wanted)
	return result, nil
}

// noteMissingInclude says in a result that the workers run without lbsync's file, if that is proved.
func (d *Driver) noteMissingInclude(result *lbsync.SyncResult, visible bool) {
	if loaded := d.workers.latest; visible && loaded != nil && loaded.lacksOwn {
		result.LacksFile = true
		result.IncompleteReason = "nginx does not include " + d.conf.Config + ": " + d.marker.includeHint() + ", and reload nginx"
	}
}

// Plan returns what Sync finds. If Verify is not set, it compares the files and looks for nginx in the process table.
func (d *Driver) Plan(ctx context.Context, file []byte) (lbsync.Plan, error) {
	result, err := d.Sync(ctx, file)
	if err != nil || !result.FileUnknown {
		return lbsync.Plan{Running: result.Running, ReloadReason: result.ReloadReason}, err
	}
	plan := lbsync.Plan{Running: len(findProcesses(d.main).workers) > 0}
	inPlace, err := smallfile.ReadBalancer(d.conf.Config)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return plan, fmt.Errorf("read installed file: %w", err)
	}
	if !bytes.Equal(inPlace, file) {
		plan.ReloadReason = "the installed file differs"
	}
	return plan, nil
}

// isStopped reports whether nginx provably does not run: it was visible while it ran, no process may be nginx's now, and nobody answers at
// Verify.
func (d *Driver) isStopped(ctx context.Context) bool {
	if !d.nearby || !procs.AllVisible(d.nearby) {
		return false
	}
	all, use := procs.List(), procs.Use{Flag: "-c", File: d.main}
	if slices.ContainsFunc(all, func(p procs.Process) bool { return isNginx(p) && !use.IsExcluded(p, all) }) {
		return false
	}
	if d.conf.Verify == "" {
		return true
	}
	_, err := d.marker.ask(ctx)
	return errors.Is(err, syscall.ECONNREFUSED)
}

// isNginx reports whether a process is one of an nginx that serves, not one that only checks a configuration.
func isNginx(p procs.Process) bool {
	return (p.Name == "nginx" || strings.HasPrefix(p.Title, "nginx:")) && !slices.Contains(strings.Fields(p.Title), "-t")
}
