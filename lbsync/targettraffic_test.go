package lbsync

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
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

// A slowCounter takes some times for its readings, and then ends the test.
type slowCounter struct {
	takes []time.Duration
	began []time.Time
	stop  context.CancelFunc
}

func (c *slowCounter) ReadTraffic(context.Context) (traffic.Reading, error) {
	c.began = append(c.began, time.Now())
	if len(c.began) > len(c.takes) {
		c.stop()
	} else {
		time.Sleep(c.takes[len(c.began)-1])
	}
	return traffic.Reading{}, nil
}

// Only a load balancer that stays slow is read less often.
func TestPauseAfterSlowReadings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow = 100 * time.Millisecond
		ctx, stop := context.WithCancel(t.Context())
		c := &slowCounter{takes: []time.Duration{0, slow, 0, slow, slow}, stop: stop}
		target := targetTraffic{trafficHistory: &trafficHistory{}, counter: c, published: &published{}}
		target.count(ctx, nil)
		for i, want := range []time.Duration{trafficInterval, trafficInterval, trafficInterval, trafficInterval, maxTrafficInterval} {
			if got := c.began[i+1].Sub(c.began[i]) - c.takes[i]; got != want {
				t.Errorf("the pause after reading %d is %v, want %v", i, got, want)
			}
		}
	})
}
