package memo_test

import (
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/memo"
)

// However often callers ask, a computation gets a bounded share of the time, and nobody waits for a slow one.
func TestBounds(t *testing.T) {
	t.Parallel()
	for cost, want := range map[time.Duration]int{0: 60, 500 * time.Millisecond: 6, 10 * time.Second: 2} {
		synctest.Test(t, func(t *testing.T) {
			runs := 0
			v := memo.New(func() int {
				time.Sleep(cost)
				runs++
				return runs
			}, time.Second)
			got := 0
			for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
				began := time.Now()
				got = v.Get()
				if waited := time.Since(began); waited > time.Second {
					t.Errorf("a caller has waited %v", waited)
				}
			}
			if got != want {
				t.Errorf("with a cost of %v: %d results in a minute, want %d", cost, got, want)
			}
		})
	}
}
