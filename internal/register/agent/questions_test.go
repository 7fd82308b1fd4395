package agent

import (
	"context"
	"errors"
	"log/slog"
	"regexp"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/pool"
)

// awaitCheck plays a wait of 20 seconds for an entry that stays up. It returns how long that took, or why it failed.
func awaitCheck(ctx context.Context, s *Service) (outcome string) {
	const limit = 20 * time.Second
	checks := wait.NewChecks(s.source(), limit)
	for began := time.Now(); time.Since(began) < limit; time.Sleep(300 * time.Millisecond) {
		lack, err := checks.Lacks(ctx, s.Key, snapshot.Registration{Exists: true, HasTTL: true, Value: s.Value})
		switch {
		case err != nil:
			return err.Error()
		case lack == "":
			return "passed after " + time.Since(began).String()
		}
		outcome = lack
	}
	return outcome
}

// Three waits begin together, 10.2 seconds after the agent.
func TestWaitsGetNewChecks(t *testing.T) {
	t.Parallel()
	bad := errors.New("bad")
	for name, tt := range map[string]struct {
		interval time.Duration
		periods  []period
		want     string
	}{
		"a good release":              {time.Hour, nil, "passed after (600ms|1.2s)"}, // The first check begins before the other two ask.
		"a broken release":            {time.Hour, []period{{10.1, 99, 0, bad}}, "fails.*invalid response"},
		"a release that hangs":        {defaultInterval, []period{{10.1, 99, 99, nil}}, "fails.*timed out after 2s"},
		"a release that starts late":  {time.Hour, []period{{10.1, 12, 0, bad}}, "passed after 2.7s"},
		"an old worker answers first": {defaultInterval, []period{{10.6, 99, 0, bad}}, "fails"},
		"a regular check follows":     {10300 * time.Millisecond, []period{{10.6, 99, 0, bad}}, "fails"},
		"a check is under way":        {defaultInterval, []period{{10, 10.1, 0.5, nil}, {10.9, 99, 0, bad}}, "fails"},
	} {
		synctest.Test(t, func(t *testing.T) {
			settings := newSettings()
			settings.Check.Interval = tt.interval
			s, err := newService(settings, &Host{Log: slog.New(slog.DiscardHandler), Faults: &faults.Set{}, Transport: newFakeSite(t)})
			if err != nil {
				t.Fatal(err)
			}
			q := newQuestions(freshPasses)
			go s.answerQuestions(t.Context(), q)
			go s.repeat(t.Context(), probeWith(tt.periods), status{state: pool.Up}, q, func(status) {})
			time.Sleep(10200 * time.Millisecond)
			var waits sync.WaitGroup
			for range 3 {
				waits.Go(func() {
					if got := awaitCheck(t.Context(), s); !regexp.MustCompile(tt.want).MatchString(got) {
						t.Errorf("%s: %q, want %q", name, got, tt.want)
					}
				})
				synctest.Wait()
			}
			waits.Wait()
		})
	}
}
