package agent

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/model/pool"
)

// lbsync tells a busy host from a broken one by the cause in its entry.
func TestCauseTellsBusyFromBroken(t *testing.T) {
	t.Parallel()
	failure := answerError("HTTP status 500")
	for name, tt := range map[string]struct {
		periods []period
		want    []string
	}{
		"it hangs":              {[]period{{10, 999, 999, nil}}, []string{"12s timed out after 2s", "1m17s no response for 1m0s"}},
		"its queue grows":       {[]period{{10, 11, 1, nil}, {11, 999, 3, nil}}, []string{"17.6s timed out after 2s, but answers later"}},
		"its queue is long":     {[]period{{10, 999, 40, nil}}, []string{"12s timed out after 2s", "57s timed out after 2s, but answers later"}},
		"it fails late":         {[]period{{10, 999, 5, failure}}, []string{"12s timed out after 2s", "22s HTTP status 500"}},
		"it stalls, then fails": {[]period{{10, 12, 3, nil}, {12, 999, 0, failure}}, []string{"12s timed out after 2s", "13.5s HTTP status 500"}},
		"an earlier stuck one":  {[]period{{10, 10.1, 999, nil}, {69, 70.5, 3, nil}}, []string{"1m11s timed out after 2s", "1m12s "}},
		"checks use up a quota": {[]period{{10, 200, 0, newRateLimitError("190")}}, nil},
		"it sheds load":         {[]period{{10, 999, 0, newRateLimitError("1")}}, []string{"1m10.1s HTTP status 429 Too Many Requests with Retry-After"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			s := Service{Settings: Defaults(), host: &Host{Log: slog.New(slog.DiscardHandler), Faults: &faults.Set{}}}
			s.Check.Target = "http://127.0.0.1/"
			s.Check.Fast = true
			began := time.Now()
			var got []string
			s.repeat(ctx, probeWith(tt.periods), status{state: pool.Up}, newQuestions(freshPasses), func(next status) {
				got = append(got, fmt.Sprint(time.Since(began), " ", next.cause))
			})
			if !slices.Equal(got, tt.want) {
				t.Errorf("%s: %q, want %q", name, got, tt.want)
			}
		})
	}
}
