package agent

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/registry/client"
)

// A service that has never worked leaves the operator's entry alone, also through an outage of the registry. It replaces the entry of the agent's
// previous run when that has expired.
func TestFailingServiceTakesNoEntryOver(t *testing.T) {
	for ttl, want := range map[time.Duration]pool.State{0: "", 15 * time.Second: pool.Down} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeSite(t)
			s, err := newService(newSettings(), &Host{Log: slog.New(slog.DiscardHandler), Transport: f})
			if err == nil {
				s.entry.value = s.Value
				_, err = f.Set(t.Context(), s.Key, s.Value, client.SetOptions{TTL: ttl})
			}
			if err != nil {
				t.Fatal(err)
			}
			states := make(chan status, 1)
			states <- status{state: pool.Down}
			defer time.AfterFunc(time.Minute, func() { f.setAway(true) }).Stop()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			if got := s.awaitState(ctx, states).state; got != want {
				t.Errorf("with the TTL %v, it registers as %q", ttl, got)
			}
		})
	}
}
