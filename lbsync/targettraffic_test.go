package lbsync

import (
	"strconv"
	"testing"
	"time"

	"rollcall/internal/model/traffic"
)

// Counters of many servers are read less often, but always before the summary expires.
func TestTrafficPause(t *testing.T) {
	for n, want := range map[int]time.Duration{10: 2 * time.Second, 3000: 3 * time.Second, 20000: traffic.TTL / 3} {
		servers := map[string]traffic.Server{}
		for i := range n {
			servers[strconv.Itoa(i)] = traffic.Server{}
		}
		if got := trafficPause(traffic.Reading{Backends: map[string]traffic.Backend{"a": {Servers: servers}}}, time.Millisecond); got != want {
			t.Errorf("%d servers: got %s, want %s", n, got, want)
		}
	}
}
