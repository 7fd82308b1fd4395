package follow

import (
	"testing"
	"time"
)

// The times are minutes from now. Each change was seen five minutes ago.
func TestMomentWithoutLead(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ change, nextNode, want int }{
		"all clocks are right":            {-6, 0, -6},
		"the previous node has crashed":   {25, 0, -5},
		"its lead has passed":             {-1, 0, -1},
		"both nodes have crashed":         {25, 24, 25},
		"the next node's clock is behind": {-6, -60, -6},
		"the same after a crash":          {25, -60, -5},
		"this machine's clock is behind":  {54, 60, 54},
	} {
		now := time.Now()
		in := func(minutes int) time.Time { return now.Add(time.Duration(minutes) * time.Minute) }
		got := momentAt(in(tt.change)).withoutLead(in(-5), momentAt(in(tt.nextNode)).indexAt(indexesPerNode))
		if want := momentAt(in(tt.want)); got != want {
			t.Errorf("%s: %d, want %d", name, got, want)
		}
	}
}
