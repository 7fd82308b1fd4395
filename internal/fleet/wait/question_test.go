package wait_test

import (
	"context"
	"testing"
	"time"

	"rollcall/internal/fleet/wait"
	"rollcall/internal/server/node/nodetest"
	"rollcall/registry/client"
)

// A write that the deadline cuts off can arrive after the question was withdrawn.
func TestQuestionIsNotRenewedAtTheDeadline(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		left              time.Duration
		isRenewal, writes bool
	}{
		"a renewal in time":            {time.Second, true, true},
		"a renewal at the deadline":    {time.Millisecond, true, false},
		"the question of a short wait": {time.Millisecond, false, true},
	} {
		inSite(t, func(s *site) {
			questions := wait.Questions{Client: s.Client}
			ask := func(left time.Duration) {
				ctx, cancel := context.WithTimeout(s.t.Context(), left)
				defer cancel()
				if err := questions.Ask(ctx, "/question"); err != nil {
					s.t.Fatal(err)
				}
			}
			if tt.isRenewal {
				ask(time.Minute)
				nodetest.Remove(s.t, s.Client, "/question")
				time.Sleep(wait.RenewPeriod)
			}
			ask(tt.left)
			if _, err := s.Get(s.t.Context(), "/question", client.GetOptions{}); (err == nil) != tt.writes {
				s.t.Errorf("%s: want a write: %v, got %v", name, tt.writes, err)
			}
		})
	}
}
