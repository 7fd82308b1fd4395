package registry

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// While all hosts send heartbeats, the store wakes up about once in a TTL, and not once for each lease.
func TestRenewedLeasesDoNotWake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hosts, rounds, ttl = 100, 12, 15 * time.Second
		s := New(Options{})
		s.Synced()
		go s.Run(t.Context())
		wakes := map[time.Time]bool{}
		for i := range hosts * rounds {
			_, err := s.Put(Root.Child(strconv.Itoa(i%hosts)), PutOptions{Value: "v", TTL: ttl})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(ttl / 3 / hosts)
			synctest.Wait()
			s.update(func(time.Time) { wakes[s.nextWake] = true })
		}
		if len(wakes) > rounds {
			t.Errorf("%d wake-ups in %d rounds of heartbeats", len(wakes), rounds)
		}
	})
}
