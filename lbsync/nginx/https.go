package nginx

import (
	"context"
	"slices"
	"strconv"

	"rollcall/lbsync/internal/nginxcerts"
	"rollcall/lbsync/internal/procs"
)

// newOutlet gives the outlet only what never changes in the driver, because another goroutine uses it.
func (d *Driver) newOutlet() *nginxcerts.Outlet {
	nginx := nginxcerts.Nginx{Main: d.main, Process: d.processFinder()}
	if d.conf.Template == "" {
		nginx.Upstreams = d.conf.Config
	}
	if d.conf.Check.Program("nginx") >= 0 {
		nginx.Test = d.checkWrapped
	}
	return nginxcerts.New(nginx)
}

// processFinder returns a function that identifies the newest worker, or else the generation of an nginx whose processes are hidden.
func (d *Driver) processFinder() func(context.Context) string {
	wasVisible := false
	return func(ctx context.Context) string {
		workers := findProcesses(d.main).serving()
		switch {
		case len(workers) > 0:
			wasVisible = true
			return strconv.Itoa(slices.Max(workers))
		case d.conf.Verify != "":
			generation, _ := d.marker.ask(ctx) // It is empty if nginx does not answer.
			return generation
		case procs.AllVisible(wasVisible):
			return ""
		}
		return "hidden"
	}
}
