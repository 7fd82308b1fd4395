package nginx

import (
	"rollcall/internal/model/reports"
	"rollcall/lbsync/internal/ownrules"
)

// ownRules implements [lbsync.Target].OwnRules. The files count as they were when the workers started, if these are visible.
func (d *Driver) ownRules() *reports.Rules {
	if loaded := d.workers.latest; loaded != nil {
		return loaded.rules
	}
	return d.rules.Of("", func() *reports.Rules { return ownrules.OfNginx(d.readServers()) })
}
