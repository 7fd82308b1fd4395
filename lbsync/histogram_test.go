package lbsync

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/traffic"
	"rollcall/lbsync/follow"
)

func TestHistogram(t *testing.T) {
	h := newHistogram([]float64{1, 2})
	for _, d := range []time.Duration{-time.Second, time.Second, 1500 * time.Millisecond, time.Minute} {
		h.add(d)
	}
	sum := Histogram{}.plus(h).plus(h)
	if sum.Count != 8 || sum.Sum != 125 || sum.Buckets[1] != 4 || sum.Buckets[2] != 6 || h.Count != 4 {
		t.Errorf("got %+v of %+v", sum, h)
	}
}

// No figure has the name of a service that is a key of the registry.
func TestStatsWithoutKeys(t *testing.T) {
	s := Stats{
		Services: []follow.ServiceStats{{Name: "secret", Pattern: "all"}},
		Targets:  []TargetStats{{Working: map[string]int{"secret": 2}, Traffic: map[string]traffic.Stats{"secret": {Waiting: 7, Outage: true}}}},
	}
	if got := fmt.Sprint(s.WithoutKeys()); strings.Contains(got, "secret") || !strings.Contains(got, "map[all:2] map[all:{{0 0} 7 true 0}]") {
		t.Error(got)
	}
}
