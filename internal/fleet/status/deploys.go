package status

import (
	"fmt"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
)

// stalledDeploys names the registered hosts that a deploy has drained, and has not put back in time.
func (j serviceJudge) stalledDeploys() (all []Problem) {
	var stalled groups[string, *hoststate.Summary] // by the drain's reason
	for i := range j.Hosts {
		h := &j.Hosts[i]
		if _, isRegistered := j.Entries[h.Name]; !isRegistered || !h.IsDrained {
			continue
		}
		if mark, _ := j.Marks.Of(j.Key(h.Name), h.Machine, j.now); isOverdue(mark, j.now) {
			stalled.add(mark.Reason, h)
		}
	}
	for reason, hosts := range stalled.all {
		p := j.ofHosts(hosts, j.deployAction(hosts[0], reason))
		p.Text += ": still drained by a deploy that has outlasted its --wait"
		all = append(all, p)
	}
	return all
}

// deployAction has the commands that end a deploy's drain, and that replace it with an operator's.
func (j serviceJudge) deployAction(h *hoststate.Summary, reason string) string {
	keep := j.drainTarget(h)
	end := keep + " --all"
	if reason != "" {
		keep += " --reason " + text.ShellWord(reason)
		end = keep
	}
	return fmt.Sprintf(`Finish the deploy, and run "registry undrain %s". To keep the host out, run "registry drain %s".`, end, keep)
}

// drainTarget returns the word that names a host's drain in a command: its key, or its machine if that is drained.
func (j serviceJudge) drainTarget(h *hoststate.Summary) string {
	if _, isOwn := j.Marks.Find(j.Key(h.Name), j.now); isOwn {
		return text.ShellWord(j.HostLabel(h.Name))
	}
	return text.ShellWord(h.Machine)
}

// isOverdue reports whether the time that a deploy has claimed with --min-healthy and --wait is over. A drain that ends by itself needs
// nobody.
func isOverdue(m drain.Mark, now time.Time) bool {
	return m.IsOrder() && m.Until.IsZero() && !m.Turn.IsZero() && now.After(m.Turn)
}
