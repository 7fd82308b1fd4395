package haproxy

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"rollcall/lbsync/config"
	"rollcall/lbsync/haproxy/launch"
	"rollcall/lbsync/internal/haproxycerts"
)

// newOutlet returns the part that takes certificates for visitors. It uses only those settings of the driver that never change.
func (d *Driver) newOutlet() *haproxycerts.Outlet {
	program := config.Command{"haproxy"}
	if at := d.conf.Check.Program("haproxy"); at >= 0 {
		program = d.conf.Check[:at+1]
	}
	return haproxycerts.New(haproxycerts.HAProxy{
		Runtime:   d.runtime,
		Program:   program,
		Files:     func() []string { return d.loading().all() },
		Generated: launch.RealPath(d.conf.Config),
		CheckWith: d.checkWith,
		Process:   d.visibleProcesses,
		Reloads:   &d.reloads,
	})
}

// checkWith checks the installed configuration with a draft in the place of one of the operator's files.
func (d *Driver) checkWith(ctx context.Context, path, draft string) error {
	l := d.loading()
	at := slices.Index(l.files, path)
	if at < 0 {
		return fmt.Errorf("the check command does not name %s", path)
	}
	l.files[at] = draft
	l.asChecked = false
	variables, _ := l.variables(l.own) // HAProxy names a missing one that it needs.
	return l.command(l.own).Run(ctx, d.options.CheckTimeout+d.reloads.ExtraTime(), variables...)
}

// visibleProcesses returns the ids of the processes that serve the file, or "".
func (d *Driver) visibleProcesses() string {
	found := findProcesses(d.conf.Config)
	maps.DeleteFunc(found, func(_ int, hasBound bool) bool { return !hasBound })
	if len(found) == 0 {
		return ""
	}
	return fmt.Sprint(slices.Sorted(maps.Keys(found)))
}
