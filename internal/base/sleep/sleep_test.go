package sleep_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/sleep"
)

func TestFirstEventEndsTheSleep(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		cancel, stop, sleep time.Duration
		want                bool
	}{
		{cancel: 2, stop: 3, sleep: 1, want: true},
		{cancel: 1, stop: 2, sleep: 3},
		{cancel: 2, stop: 1, sleep: 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.cancel)
			defer cancel()
			stop, start := make(chan struct{}), time.Now()
			defer time.AfterFunc(c.stop, func() { close(stop) }).Stop()
			if got := sleep.Unless(ctx, stop, c.sleep); got != c.want || time.Since(start) != 1 {
				t.Errorf("%+v: %v after %v", c, got, time.Since(start))
			}
		})
	}
}
