package agent

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/lbsync/lbtest"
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
	h := &Host{Load: func() ([]Settings, error) { return nil, nil }, Log: slog.New(slog.DiscardHandler), Transport: f}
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

// A container whose health is unknown keeps the entry that it had, and gets no other.
func TestResume(t *testing.T) {
	t.Parallel()
	own := containerAt("10.0.1.1:8080")[0].Value
	for name, c := range map[string]struct {
		present string
		runsFor time.Duration
		want    string
	}{
		"it was up":             {own, time.Hour, own},
		"its engine restarted":  {withField(own, "weight", "1"), time.Hour, own},
		"it was down":           {withField(own, "state", "down"), time.Hour, ""},
		"it had no entry":       {"", time.Hour, ""},
		"it had another port":   {containerAt("10.0.1.1:8081")[0].Value, time.Hour, ""},
		"a predecessor's entry": {own, 2 * time.Second, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, services := newFakeSite(t), containerAt("10.0.1.1:8080")
			if c.present != "" {
				if _, err := f.Set(t.Context(), "/frontends/fe1", c.present, client.SetOptions{TTL: services[0].TTL}); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(3 * time.Second)
			report, _ := f.runFinder(t)
			services[0].ResumesSince = time.Now().Add(-c.runsFor)
			report(Found{Services: services})
			time.Sleep(time.Minute)
			f.wantEntry(t, name, c.want)
			report(Found{Services: containerAt("10.0.1.1:8080")})
			f.wantEntry(t, name+", and is healthy now", own)
		})
	}
}

// A service in the machine's network is checked where load balancers connect.
func TestCheckAtEntry(t *testing.T) {
	t.Parallel()
	for listens, want := range map[string]bool{"127.0.0.2": true, "127.0.0.1": false} {
		port := lbtest.FreePort(t) // It is free at the other address too.
		lbtest.Serve(t, net.JoinHostPort(listens, port), func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasPrefix(r.Host, "127.0.0.1:") || r.URL.RequestURI() != "/up?all" {
				http.NotFound(w, r)
			}
		})
		for _, target := range []string{"tcp://127.0.0.1:" + port, "http://127.0.0.1:" + port + "/up?all"} {
			s := Service{Check: Check{Target: target, AtEntry: true}, entry: entry{value: "127.0.0.2:" + port}}
			try, err := s.probe()
			if err != nil {
				t.Fatal(err)
			}
			if err := try(t.Context()); (err == nil) != want {
				t.Errorf("%s, listening on %s: %v", target, listens, err)
			}
		}
	}
}
