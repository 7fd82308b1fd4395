package node

import (
	"testing"
	"time"

	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/registry"
)

func reportersWith(all ...reports.Report) map[string]*reporter {
	decoded := map[string]*reporter{}
	for _, r := range all {
		r.Version = 1
		decoded[r.Text()] = reporterOf(r.Text())
	}
	return decoded
}

// The record of a shutdown outlasts the reports. It ends soon after a scale-in, and stays for as long as an outage.
func TestShutdownRecords(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		reporting map[string]*reporter
		after     time.Duration
		isKept    bool
	}{
		"it is back":               {reportersWith(reports.Report{Name: "a", Prefix: "/web"}), 0, false},
		"just after a scale-in":    {reportersWith(reports.Report{Name: "b", Prefix: "/web"}), time.Minute, true},
		"long after a scale-in":    {reportersWith(reports.Report{Name: "b", Prefix: "/web"}), 2 * time.Hour, false},
		"its service has no other": {reportersWith(reports.Report{Name: "b", Prefix: "/api"}), 2 * time.Hour, true},
		"it was the last":          {nil, 7 * 24 * time.Hour, true},
	} {
		n := &Node{store: registry.New(registry.Options{})}
		n.noteShutdowns(reportersWith(reports.Report{Name: "a", Prefix: "/web", Ended: true, Stopped: true}), time.Now())
		n.noteShutdowns(tt.reporting, time.Now().Add(tt.after))
		if _, isKept := n.shutdownOf("a"); isKept != tt.isKept {
			t.Errorf("%s: kept is %v", name, isKept)
		}
	}
}

func TestShutdownOfAPod(t *testing.T) {
	t.Parallel()
	for prefixOfOther, want := range map[string]bool{"/web": false, "/api": true} {
		n := &Node{store: registry.New(registry.Options{})}
		_, err := n.store.Put(registry.Key(hoststate.TransitionKey("/_lbsync", "a")), registry.PutOptions{Value: "a"})
		if err != nil {
			t.Fatal(err)
		}
		last := reports.Report{Name: "a", Prefix: "/web", Ended: true, Stopped: true}
		n.noteShutdowns(reportersWith(last, reports.Report{Name: "b", Prefix: prefixOfOther}), time.Now())
		if _, isKept := n.shutdownOf("a"); isKept != want {
			t.Errorf("beside one that follows %s, kept is %v", prefixOfOther, isKept)
		}
	}
}
