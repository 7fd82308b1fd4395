package guard

import (
	"net/netip"
	"testing"
	"time"

	"rollcall/internal/fleet/traffic"
)

func TestOutliersProbation(t *testing.T) {
	t.Parallel()
	type each = traffic.Outcomes // in a second
	for name, tt := range map[string]struct {
		old, added each
		seconds    int
	}{
		"a busy site":       {each{Answered: 50}, each{Answered: 50}, 1},
		"a quiet site":      {each{Answered: 1}, each{Answered: 1}, 6},
		"no traffic":        {each{}, each{}, 0},
		"none for the host": {each{Answered: 50}, each{}, 6},
		"ordinary errors":   {each{Answered: 49, Failed: 1}, each{Answered: 48, Failed: 2}, 1},
		"a broken version":  {each{Answered: 5}, each{Failed: 5}, 46},
		"half of its pages": {each{Answered: 50}, each{Answered: 25, Failed: 25}, 46},
		"both fail alike":   {each{Answered: 1, Failed: 9}, each{Answered: 1, Failed: 9}, 6},
		"a total outage":    {each{Failed: 5}, each{Failed: 5}, 0},
	} {
		old := Counted{Addr: netip.MustParseAddrPort("10.0.0.1:80"), Weight: 100, Outcomes: tt.old}
		added := Counted{Addr: netip.MustParseAddrPort("10.0.0.2:80"), Weight: 100, Outcomes: tt.added}
		old.Balanced = old.Answered + old.Failed
		added.Balanced = added.Answered + added.Failed
		var o Outliers
		start := time.Now()
		o.Decide(start, []Counted{old}, 0)
		if o.OnProbation(old.Addr) {
			t.Errorf("%s: a start of lbsync begins a probation", name)
		}
		seconds := 0
		for o.OnProbation(added.Addr) && seconds < 100 {
			seconds++
			o.Decide(start.Add(time.Duration(seconds)*time.Second), []Counted{old, added}, 0)
		}
		if seconds != tt.seconds {
			t.Errorf("%s: the probation lasts %d s, want %d", name, seconds, tt.seconds)
		}
	}
}
