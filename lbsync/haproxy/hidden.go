package haproxy

import (
	"context"
	"errors"
	"os"
)

// HiddenMaster implements [lbsync.HiddenWatcher]. The master answers until its last worker has ended, and leaves its socket behind. A
// socket that is missing says nothing: somebody may have deleted it.
func (d *Driver) HiddenMaster(ctx context.Context) (watched, runs bool) {
	if d.master == nil {
		return false, false
	}
	_, err := d.master.send(ctx, cmdProcesses)
	_, missing := os.Stat(d.conf.MasterSocket)
	return d.sighting.isHidden() && missing == nil, !errors.Is(err, errNotRunning)
}
