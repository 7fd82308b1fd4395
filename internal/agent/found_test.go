package agent

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/registry/client"
)

const endedEntry = `{"addr":"10.0.1.1","port":8080,"weight":100,"state":"drain","instance_id":"m1","ended":true}`

func containerAt(addr string) []Settings {
	s := newSettings()
	s.Endpoints, s.Interface = []string{"http://127.0.0.1"}, "lo"
	s.Value, s.OutlivesAgent = `{"addr":"`+addr+`","instance_id":"m1"}`, true
	return []Settings{s}
}

// runFinder runs a host with an engine whose reports go on until the test ends. stop signals the agent.
func (f *fakeSite) runFinder(t *testing.T) (report func(Found), stop func()) {
	t.Helper()
	reports, done := make(chan Found), make(chan error)
	h := &Host{Load: func() ([]Settings, error) { return nil, nil }, Log: slog.New(slog.DiscardHandler), transport: f}
	h.Find = func(_ context.Context, found chan<- Found) {
		for r := range reports {
			found <- r
		}
	}
	ctx, stop := context.WithCancel(t.Context())
	go func() { done <- h.Run(ctx, context.WithoutCancel(ctx)) }()
	t.Cleanup(func() {
		close(reports)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return func(r Found) { synctest.Wait(); reports <- r; synctest.Wait() }, stop
}

func TestEndedContainer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, first, second := newFakeSite(t), containerAt("10.0.1.1:8080"), containerAt("10.0.1.2:8080")
		report, stop := f.runFinder(t)
		report(Found{Services: first})
		report(Found{Ended: first, Services: first})
		f.wantEntry(t, "restarted at the same address", first[0].Value)
		report(Found{})
		time.Sleep(time.Minute)
		f.wantEntry(t, "stopping", "")
		f.setAway(true)
		report(Found{Ended: first})
		report(Found{})
		time.Sleep(time.Minute)
		f.setAway(false)
		time.Sleep(3 * time.Second)
		f.wantEntry(t, "ended during an outage", endedEntry)
		report(Found{Services: second})
		f.wantEntry(t, "a successor", second[0].Value)
		report(Found{Ended: second, Services: first})
		stop()
		report(Found{Ended: first})
		f.wantEntry(t, "ended while the agent stops", endedEntry)
		time.Sleep(10 * time.Second)
		f.wantEntry(t, "later", "")
	})
}

func TestEntryOfAnotherRun(t *testing.T) {
	t.Parallel()
	present := containerAt("10.0.1.1:8080")[0].Value
	for name, c := range map[string]struct {
		found Found
		want  string
	}{
		"the same port":   {Found{Inherited: containerAt("10.0.1.1:8080")}, present},
		"another port":    {Found{Inherited: containerAt("10.0.1.1:8081")}, endedEntry},
		"another machine": {Found{Inherited: containerAt("10.0.1.2:8081")}, present},
		"a successor":     {Found{Ended: containerAt("10.0.1.1:8081")}, present},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeSite(t)
			if _, err := f.Set(t.Context(), "/frontends/fe1", present, client.SetOptions{TTL: time.Minute}); err != nil {
				t.Fatal(err)
			}
			report, _ := f.runFinder(t)
			report(c.found)
			f.wantEntry(t, name, c.want)
		})
	}
}
