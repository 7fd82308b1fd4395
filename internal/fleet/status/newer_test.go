package status

import (
	"strings"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/reports"
)

func TestNewerChangesNameTheirCommands(t *testing.T) {
	t.Parallel()
	now := time.Now()
	timed := drain.Mark{Reason: "new disk", Down: true, CutAfter: 30, Until: now.Add(90 * time.Second)}
	departure := drain.Mark{Deadline: now}
	withOrder := drain.Mark{Deadline: now, Order: drain.Mark{}.Value()}
	for c, want := range map[reports.Change]string{
		{Key: "/_routes/a.test:api", Value: "blue=90 green=10"}: `"registry route set a.test/api blue=90 green=10"`,
		{Key: "/_routes/a.test", Deleted: true}:                 `"registry route rm a.test"`,
		{Key: "/_routes/from_hosts/a.test", Value: "web"}:       `"registry set /_routes/from_hosts/a.test web", or end it with`,
		{Key: "/_drain/web/a", Value: timed.Value()}:            `"registry drain /web/a --reason 'new disk' --down --cut-after 30s --for 2m0s"`,
		{Key: "/_drain/vm4", Deleted: true}:                     `"registry undrain vm4 --all"`,
		{Key: "/_drain/vm4", Value: departure.Value()}:          "",
		{Key: "/_drain/vm4", Value: withOrder.Value()}:          `"registry drain vm4"`,
		{Key: "/_https/certs/a.test", Value: "sha256:00"}:       `"registry https renew a.test"`,
		{Key: "/_https/uploaded/a.test", Value: "removed"}:      `"registry https rm a.test"`,
		{Key: "/_https/modes/a.test", Value: "off"}:             `"registry set /_https/modes/a.test off"`,
		{Key: "/_access/tokens/x", Value: "x"}:                  "",
	} {
		keeps := []reports.Change{c}
		balancers := []snapshot.Balancer{{Name: "lb1", Newer: keeps}, {Name: "lb2", Newer: keeps}, {Name: "lb3", Newer: keeps, Silent: true}}
		s := &Status{snap: &snapshot.Snapshot{At: now, Balancers: balancers}, listed: map[string]int{}}
		s.addNewer()
		var lines []string
		for _, p := range s.Problems {
			lines = append(lines, p.Text+" -> "+p.Action)
		}
		got := strings.Join(lines, "\n")
		if !strings.Contains(got, want) || strings.Count(got, "holds on lb1, lb2:") != min(len(want), 1) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
