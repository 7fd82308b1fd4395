package nginx

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"

	"rollcall/lbsync/internal/nginxhttps"
)

// newOutlet gives the outlet only what never changes in the driver, because another goroutine uses it.
func (d *Driver) newOutlet() *nginxhttps.Outlet {
	nginx := nginxhttps.Nginx{Main: d.main, Subdir: "nginx", Process: d.process}
	if d.main != defaultMain { // The machine may have another nginx.
		nginx.Subdir = fmt.Sprintf("nginx-%08x", crc32.ChecksumIEEE([]byte(d.main)))
	}
	if d.conf.Template == "" {
		nginx.Upstreams = d.conf.Config
	}
	if d.conf.Check.Program("nginx") >= 0 {
		nginx.Test = d.checkWrapped
	}
	return nginxhttps.New(nginx)
}

// process identifies the newest worker, or else the generation of an nginx whose processes are hidden.
func (d *Driver) process(ctx context.Context) string {
	if workers := findProcesses(d.main).serving(); len(workers) > 0 {
		return fmt.Sprint(slices.Max(workers))
	}
	if d.conf.Verify == "" {
		return ""
	}
	generation, _ := d.marker.ask(ctx) // It is empty if nginx does not answer.
	return generation
}
