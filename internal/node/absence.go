package node

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"rollcall/lbsync/config"
	"rollcall/lbsync/reports"
	"rollcall/registry"
)

// absenceInterval is how often a node looks for reports that have ended.
const absenceInterval = 2 * time.Second

// A reporter is a load balancer as its reports show it.
type reporter struct {
	reports.Absence
	// isMissed is false for one that has ended, and for a member, which stays in the registry by itself.
	isMissed bool
}

// noteAbsences writes into the registry which load balancers of older lbsyncs stop to report, until ctx ends, so that waits and the page
// do not overlook them.
func (n *Node) noteAbsences(ctx context.Context) {
	tick := time.NewTicker(absenceInterval)
	defer tick.Stop()
	var before map[registry.Key]reporter
	for {
		select {
		case <-tick.C:
			now := n.reporters(before)
			for key, r := range before {
				if _, there := now[key]; !there && r.isMissed {
					n.noteAbsence(key, r.Absence)
				}
			}
			for _, file := range n.list(registry.Key(reports.AbsenceDir(config.DefaultReport))) {
				if _, isBack := now[file.Key]; isBack {
					_, _ = n.store.Delete(file.Key, registry.DeleteOptions{}) // Another node may have been faster.
				}
			}
			before = now
		case <-ctx.Done():
			return
		}
	}
}

// reporters returns the load balancers that report, by the keys of their absences. They keep the prefixes that they had before: the
// reports of one do not all expire together.
func (n *Node) reporters(before map[registry.Key]reporter) map[registry.Key]reporter {
	all, prefixes := map[registry.Key]reporter{}, map[registry.Key]map[string]bool{}
	for _, dir := range n.list(config.DefaultReport) {
		if strings.Contains(string(dir.Key), "/:") {
			continue
		}
		for _, file := range dir.Entries {
			report, err := reports.ParseAbout(file.Value, "")
			if err != nil {
				continue
			}
			r := reporter{reports.Absence{Name: report.Name, Config: report.Config}, !report.Ended && report.Member == ""}
			key := registry.Key(r.Key(config.DefaultReport))
			if prefixes[key] == nil {
				prefixes[key] = map[string]bool{}
			}
			if known, there := all[key]; there {
				r.isMissed = r.isMissed && known.isMissed
			}
			all[key], prefixes[key][report.Prefix] = r, true
		}
	}
	for key, r := range all {
		for _, prefix := range before[key].Prefixes {
			prefixes[key][prefix] = true
		}
		r.Prefixes = slices.Sorted(maps.Keys(prefixes[key]))
		all[key] = r
	}
	return all
}

// list returns what is below a directory at all levels; nothing if it does not exist.
func (n *Node) list(dir registry.Key) []registry.Listing {
	found, _ := n.store.Get(dir, registry.GetOptions{Recursive: true, Uncounted: true})
	return found.Entries
}

// noteAbsence writes down who has stopped to report. All nodes see that, and mostly one of them writes.
func (n *Node) noteAbsence(key registry.Key, absence reports.Absence) {
	absence.Since = time.Now().Add(-reports.TTL).UTC().Truncate(time.Second)
	if found, err := n.store.Get(key, registry.GetOptions{Uncounted: true}); err == nil {
		if known, err := reports.ParseAbsence(found.Value); err == nil && absence.Since.Sub(known.Since) < reports.TTL && known.Prefixes != nil {
			return
		}
	}
	if _, err := n.store.Put(key, registry.PutOptions{Value: absence.Text(), TTL: reports.AbsenceTTL}); err != nil {
		n.log.Warn("a load balancer has stopped to report, and waits will overlook it", "name", absence.Name, "config", absence.Config, "error", err)
	}
}
