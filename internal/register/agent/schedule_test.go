package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/sleep"
)

// A period is a time, in seconds from the start, in which checks take some seconds and end with an error or nil.
type period struct {
	from, to, takes float64
	err             error
}

// probeWith returns a probe that passes immediately, except in some periods from now on.
func probeWith(periods []period) probe {
	began := time.Now()
	return func(ctx context.Context) error {
		for _, p := range periods {
			if at := time.Since(began).Seconds(); p.from <= at && at < p.to {
				sleep.For(ctx, time.Duration(p.takes*float64(time.Second)))
				return errors.Join(p.err, ctx.Err())
			}
		}
		return nil
	}
}

// playChecks checks a service for almost a minute. It returns when its state has changed, and the number of checks.
func playChecks(ctx context.Context, c Check, periods []period) (changes string, checks int64) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute-time.Millisecond)
	defer cancel()
	began := time.Now()
	played := probeWith(periods)
	var count atomic.Int64
	try := func(ctx context.Context) error {
		if ctx.Err() == nil {
			count.Add(1)
		}
		return played(ctx)
	}
	s := Service{Check: c, host: &Host{Log: slog.New(slog.DiscardHandler), Faults: &faults.Set{}}}
	s.repeat(ctx, try, status{}, newQuestions(freshPasses), func(next status) { changes += fmt.Sprint(next.state, " ", time.Since(began), ", ") })
	return strings.TrimSuffix(changes, ", "), count.Load()
}

func TestFastCheck(t *testing.T) {
	t.Parallel()
	bad := errors.New("bad")
	breaks, hangs := period{10, 20, 0, bad}, period{10, 22, 99, nil}
	for name, tt := range map[string]struct {
		edit    func(*Check)
		periods []period
		want    string
		checks  int64 // 0 is any number
	}{
		"well":                {want: "up 500ms", checks: 120},
		"breaks":              {periods: []period{breaks}, want: "up 500ms, down 10.1s, up 20.6s"},
		"hangs":               {periods: []period{hangs}, want: "up 500ms, down 12s, up 23s"},
		"pauses":              {periods: []period{{10, 12, 99, nil}, {12, 13, 0.5, nil}}, want: "up 500ms, down 12s, up 13.5s"},
		"breaks after a hang": {periods: []period{{10, 13, 99, nil}, {18, 60, 0, bad}}, want: "up 500ms, down 12s, up 15.5s, down 18.1s"},
		"hangs again":         {periods: []period{{10, 12, 99, nil}, {14, 16, 99, nil}}, want: "up 500ms, down 12s, up 13s"},
		"stalls, then hangs":  {periods: []period{{8, 10, 0.5, nil}, hangs}, want: "up 500ms, down 12s, up 23s"},
		"two failures":        {periods: []period{{10, 10.07, 0, bad}}, want: "up 500ms"},
		"one stuck request":   {periods: []period{{10, 10.1, 99, nil}}, want: "up 500ms"},
		"slow":                {periods: []period{{10, 60, 1.9, nil}}, want: "up 500ms", checks: 40},
		"slow, one timeout":   {periods: []period{{10, 13, 99, nil}, {0, 60, 1, nil}}, want: "up 4s"},
		"costly check":        {periods: []period{{0, 60, 0.1, nil}}, want: "up 1.2s", checks: 55},
		"flapping":            {periods: []period{{10, 11, 0, bad}, {13, 14, 0, bad}, {17, 22, 0, bad}}, want: "up 500ms, down 10.1s, up 11.6s, down 21.1s, up 25.1s"},
		"calm again":          {periods: []period{{10, 11, 0, bad}, {13, 14, 0, bad}, {20, 60, 0, bad}}, want: "up 500ms, down 10.1s, up 11.6s, down 20.2s"},
		"starts slowly":       {periods: []period{{0, 7, 0, bad}, breaks}, want: "up 8.5s, down 10.1s, up 20.6s"},
		"rate limit":          {periods: []period{{30, 60, 0, newRateLimitError("1")}}, want: "up 500ms", checks: 75},
		"429 of a standby":    {periods: []period{{10, 11, 0, rateLimitError{}}}, want: "up 500ms, down 10.1s, up 14.1s", checks: 47},
		"check cannot run":    {periods: []period{{10, 60, 0, syscall.EMFILE}}, want: "up 500ms", checks: 45},
		"off":                 {func(c *Check) { c.Fast = false }, []period{breaks}, "up 2s, down 14s, up 22s", 30},
		"off, hangs":          {func(c *Check) { c.Fast = false }, []period{hangs}, "up 2s, down 20s, up 24s", 0},
		"command":             {func(c *Check) { c.Target = "healthy" }, []period{breaks}, "up 2s, down 14s, up 22s", 30},
		"operator's fall":     {func(c *Check) { c.Fall = 4 }, []period{breaks}, "up 2s, down 16s, up 22s", 30},
		"operator's rise":     {func(c *Check) { c.Rise = 5 }, []period{breaks}, "up 8s, down 14s, up 28s", 30},
		"operator's interval": {func(c *Check) { c.Interval = time.Second }, []period{breaks}, "up 1s, down 12s, up 21s", 60},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := Defaults().Check
			if c.Target, c.Fast = "http://127.0.0.1/", true; tt.edit != nil {
				tt.edit(&c)
			}
			if got, checks := playChecks(t.Context(), c, tt.periods); got != tt.want || tt.checks != 0 && checks != tt.checks {
				t.Errorf("%s: %q with %d checks, want %q with %d", name, got, checks, tt.want, tt.checks)
			}
		})
	}
}
