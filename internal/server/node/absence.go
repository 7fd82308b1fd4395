package node

import (
	"context"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/registry"
)

// absenceInterval is how often a node looks for reports that have ended.
const absenceInterval = 2 * time.Second

// A reporter is a load balancer as one or all of its reports show it.
type reporter struct {
	reports.Absence
	key      registry.Key // of its absence
	member   string       // its id
	prefixes []string
	ended    bool
	stopped  bool
}

// noteAbsences writes into the registry which load balancers that are no members stop to report, until ctx ends, so that waits and the page
// do not overlook them.
func (n *Node) noteAbsences(ctx context.Context) {
	var before map[registry.Key]reporter
	var decoded map[string]*reporter
	for sleep.For(ctx, absenceInterval) {
		decoded = n.decodeReports(decoded)
		n.decoded.Store(new(decoded))
		now := reportersOf(decoded, before)
		for key, r := range before {
			if _, there := now[key]; !there && n.isMissed(r) {
				r.Prefixes = strings.Join(r.prefixes, "\n")
				n.noteAbsence(key, r.Absence)
			}
		}
		for _, file := range n.list(registry.Key(reports.AbsenceDir(dirs.Reports))) {
			if _, isBack := now[file.Key]; isBack {
				_, _ = n.store.Delete(file.Key, registry.DeleteOptions{}) // Another node may have been faster.
			}
		}
		before = now
		if n.synced() == nil {
			n.noteShutdowns(decoded, time.Now())
		}
	}
}

// decodeReports returns who has written each report, by its text; nil for any other text. Few have changed since the previous call.
func (n *Node) decodeReports(previous map[string]*reporter) map[string]*reporter {
	all := make(map[string]*reporter, len(previous))
	for _, dir := range n.list(dirs.Reports) {
		for _, file := range dir.Entries {
			r, known := previous[file.Value]
			if !known {
				r = reporterOf(file.Value)
			}
			all[file.Value] = r
		}
	}
	return all
}

func reporterOf(text string) *reporter {
	report, err := reports.ParseAbout(text, "")
	if err != nil {
		return nil
	}
	a := reports.Absence{Name: report.Name, Config: report.Config}
	return &reporter{a, registry.Key(a.Key(dirs.Reports)), report.Member, []string{report.Prefix}, report.Ended, report.Stopped}
}

// isMissed reports whether nothing else would tell of a load balancer without reports. A member does, unless its enrolment was refused.
func (n *Node) isMissed(r reporter) bool {
	if r.ended || r.member == "" {
		return !r.ended
	}
	_, err := n.store.Get(registry.Key(reports.Member{Name: r.Name, ID: r.member}.Key(dirs.Reports)), registry.GetOptions{Uncounted: true})
	return err != nil
}

// reportersOf joins the reports of each load balancer. It keeps the prefixes that it had before: its reports do not all expire together.
func reportersOf(decoded map[string]*reporter, before map[registry.Key]reporter) map[registry.Key]reporter {
	all := map[registry.Key]reporter{}
	for _, one := range decoded {
		if one == nil {
			continue
		}
		r, there := all[one.key]
		if !there {
			r = *one
			r.prefixes = slices.Clone(before[one.key].prefixes)
		}
		r.ended, r.member, r.prefixes = r.ended || one.ended, max(r.member, one.member), append(r.prefixes, one.prefixes...)
		all[one.key] = r
	}
	for key, r := range all {
		slices.Sort(r.prefixes)
		r.prefixes = slices.Compact(r.prefixes)
		all[key] = r
	}
	return all
}

// currentReporters decodes only the reports that have changed since [Node.noteAbsences] read them.
func (n *Node) currentReporters() map[string]*reporter {
	if latest := n.decoded.Load(); latest != nil {
		return n.decodeReports(*latest)
	}
	return n.decodeReports(nil)
}

// silentBalancers counts the load balancers that waits need an answer from, and that do not report.
func (n *Node) silentBalancers() int {
	var roster hoststate.Roster
	for _, dir := range []string{reports.MemberDir(dirs.Reports), reports.AbsenceDir(dirs.Reports)} {
		for _, file := range n.list(registry.Key(dir)) {
			roster.Add(string(file.Key), file.Value)
		}
	}
	var reporting []hoststate.Balancer
	seen := map[[3]string]bool{}
	for _, r := range n.currentReporters() {
		if r != nil && !seen[[3]string{r.Name, r.Config, r.member}] {
			seen[[3]string{r.Name, r.Config, r.member}] = true
			reporting = append(reporting, hoststate.Balancer{Name: r.Name, Config: r.Config, Member: r.member})
		}
	}
	return len(roster.Silent(reporting))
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
		if known, err := reports.ParseAbsence(found.Value); err == nil && absence.Since.Sub(known.Since) < reports.TTL && known.Prefixes != "" {
			return
		}
	}
	if _, err := n.store.Put(key, registry.PutOptions{Value: absence.Text(), TTL: reports.AbsenceTTL}); err != nil {
		n.log.Warn("failed to record that a load balancer stopped reporting; waits will ignore it",
			"name", absence.Name, "config", absence.Config, "error", err)
	}
}
