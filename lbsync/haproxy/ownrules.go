package haproxy

import (
	"slices"
	"strconv"

	"rollcall/internal/model/reports"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/ownrules"
)

// ownRules implements [lbsync.Target].OwnRules. It reads the files once for each worker.
func (d *Driver) ownRules() *reports.Rules {
	process := ""
	switch {
	case d.runtime == nil:
		process = d.visibleProcesses()
	case d.servingPID != 0:
		process = strconv.Itoa(d.servingPID)
	}
	return d.rules.Of(process, func() *reports.Rules {
		files := haproxyconf.ReadFiles(d.loading().others())
		files = slices.DeleteFunc(files, func(f *haproxyconf.File) bool { return ownFile.MatchString(f.Text) })
		if len(files) == 0 { // lbsync's file is the whole configuration, or the others are not known.
			return nil
		}
		return ownrules.OfHAProxy(haproxyconf.Parse(files...))
	})
}
