package client

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestPassiveWatchFollowsTheRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, f := newFake(t, Options{Rounds: 1}, quiet, sets(5), sets(5))
		w := c.Watch("/k", WatchOptions{Passive: true})
		ended := make(chan error, 1)
		go func() {
			_, err := w.Next(t.Context())
			ended <- err
		}()
		time.Sleep(time.Minute)
		if probes := f.takeProbes(); probes > 0 || len(ended) > 0 {
			t.Fatalf("%d probes, %d errors", probes, len(ended))
		}
		f.setAll("a", hangs)
		if _, err := c.Set(t.Context(), "/k", "v", SetOptions{}); err != nil {
			t.Fatal(err)
		}
		moved := time.Now()
		if err := <-ended; !IsUnavailable(err) || time.Since(moved) > passiveInterval {
			t.Errorf("%v after %v", err, time.Since(moved))
		}
		f.set("b", refuses(http.StatusServiceUnavailable, codeNotReady))
		if _, err := w.Next(t.Context()); err == nil || c.nodes.first() != 1 {
			t.Errorf("after the refusal %v, requests go to node %d", err, c.nodes.first())
		}
	})
}
