package dashboards

import (
	"math"
	"strings"
	"testing"
)

// A range query keeps the last value of a process that has died, and Grafana's intervals grow with the time range.
func TestTilesShowThePresent(t *testing.T) {
	for _, d := range committed(t) {
		for _, p := range d.tiles() {
			for _, target := range p.Targets {
				if !target.Instant || target.Range || strings.Contains(target.Expr, "$__") {
					t.Errorf("%s: %q depends on the time range", d.Title, p.Title)
				}
			}
			if got := p.FieldConfig.Defaults.display(math.NaN()).String(); got != "No data (orange)" {
				t.Errorf("%s: without data, %q shows %s", d.Title, p.Title, got)
			}
		}
	}
}

func TestFleetIsOneScreen(t *testing.T) {
	const rows = 24
	for _, d := range committed(t) {
		for _, p := range d.Panels {
			if d.UID == "rollcall-fleet" && p.GridPos.Y+p.GridPos.H > rows {
				t.Errorf("%q ends below row %d", p.Title, rows)
			}
		}
	}
}
