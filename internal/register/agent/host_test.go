package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// A reload changes only what the settings change, and a service that gets another value is never without an entry.
func TestReload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		var settings []Settings
		var fault error
		use := func(entries ...string) {
			settings = nil
			for i := 0; i < len(entries); i += 2 {
				s := newSettings()
				s.Key, s.Value = entries[i], entries[i+1]
				settings = append(settings, s)
			}
		}
		log, logger := lbtest.NewLog(t)
		reload := make(chan os.Signal)
		h := &Host{
			Load: func() ([]Settings, error) { return settings, fault }, Reload: reload, Log: logger,
			Transport: f, departureID: "x",
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		use("/frontends/fe1", "10.0.1.1:8080", "/frontends/fe2", "10.0.1.2:8080", "/frontends/fe3", "10.0.1.3:8080")
		go func() { done <- h.Run(ctx, context.WithoutCancel(ctx)) }()
		time.Sleep(time.Second)
		start, err := f.Get(t.Context(), "/frontends", client.GetOptions{Sorted: true})
		if err != nil || len(start.Node.Nodes) != 3 {
			t.Fatalf("%+v, %v", start, err)
		}

		use("/frontends/fe1", "10.0.1.1:9090", "/frontends/fe2", "10.0.1.2:8080", "/frontends/fe4", "10.0.1.4:8080")
		reload <- os.Interrupt
		time.Sleep(time.Minute)
		now, err := f.Get(t.Context(), "/frontends", client.GetOptions{Sorted: true})
		if err != nil || len(now.Node.Nodes) != 3 || now.Node.Nodes[0].Value != "10.0.1.1:9090" || now.Node.Nodes[2].Key != "/frontends/fe4" {
			t.Fatalf("%s, %v", now.Raw, err)
		}
		w := f.Watch("/frontends", client.WatchOptions{AfterIndex: start.Index, Recursive: true})
		for range 3 {
			change, err := w.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if removed := change.Action != client.ActionSet; removed != (change.Node.Key == "/frontends/fe3") || change.Node.Key == "/frontends/fe2" {
				t.Errorf("%s", change.Raw)
			}
		}

		fault = errors.New("faulty")
		reload <- os.Interrupt
		time.Sleep(time.Minute)
		if got := f.value(t); got != "10.0.1.1:9090" || !log.Has("faulty") {
			t.Errorf("after a faulty reload: %q", got)
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if got, err := f.Get(t.Context(), "/frontends", client.GetOptions{}); err != nil || len(got.Node.Nodes) != 0 {
			t.Errorf("left over: %s, %v", got.Raw, err)
		}
	})
}

// A service that was removed and comes back while it drains is in service again at once.
func TestServiceReturnsWhileItDrains(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		f.report(t, "up 0", 0)
		_, logger := lbtest.NewLog(t)
		settings := make(chan []Settings, 1)
		settings <- []Settings{newSettings()}
		reload := make(chan os.Signal)
		h := &Host{Load: func() ([]Settings, error) { return <-settings, nil }, Reload: reload, Log: logger, Transport: f, departureID: "x"}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		patience, hurry := context.WithCancel(t.Context())
		go func() { done <- h.Run(ctx, patience) }()
		time.Sleep(time.Second)
		for _, step := range []struct {
			settings []Settings
			want     string
		}{{nil, drained}, {[]Settings{newSettings()}, "10.0.1.1:8080"}} {
			settings <- step.settings
			reload <- os.Interrupt
			time.Sleep(5 * time.Second)
			if got := f.value(t); got != step.want {
				t.Errorf("the entry is %q, want %q", got, step.want)
			}
		}
		cancel()
		time.Sleep(time.Second)
		hurry() // Nobody waits any more.
		began := time.Now()
		if err := <-done; err != nil || time.Since(began) > 2*time.Second || f.value(t) != "" {
			t.Errorf("%v after %v, the entry is %q", err, time.Since(began), f.value(t))
		}
	})
}

// A counter counts the requests that go through it, by method and path.
type counter struct {
	http.RoundTripper
	mu       sync.Mutex
	requests map[string]int // guarded by mu
}

func (c *counter) RoundTrip(r *http.Request) (*http.Response, error) {
	c.mu.Lock()
	c.requests[r.Method+" "+r.URL.Path]++
	c.mu.Unlock()
	return c.RoundTripper.RoundTrip(r)
}

// Services of one host are renewed together. One whose entry is lost is written again.
func TestServicesShareHeartbeats(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		var all []Settings
		for i := range 5 {
			s := newSettings()
			s.Key = fmt.Sprintf("/frontends/fe%d", i)
			all = append(all, s)
		}
		_, logger := lbtest.NewLog(t)
		sent := &counter{RoundTripper: f, requests: map[string]int{}}
		h := &Host{Load: func() ([]Settings, error) { return all, nil }, Log: logger, Transport: sent}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- h.Run(ctx, context.WithoutCancel(ctx)) }()
		time.Sleep(time.Minute)
		if _, err := f.Delete(t.Context(), "/frontends/fe1", client.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(6 * time.Second)
		for range 60 {
			if got, err := f.Get(t.Context(), "/frontends", client.GetOptions{}); err != nil || len(got.Node.Nodes) != 5 {
				t.Fatalf("%s, %v", got.Raw, err)
			}
			time.Sleep(9 * time.Second)
		}
		sent.mu.Lock()
		together, fe0, fe1 := sent.requests["PUT /v1/heartbeats"], sent.requests["PUT /v2/keys/frontends/fe0"], sent.requests["PUT /v2/keys/frontends/fe1"]
		sent.mu.Unlock()
		if together < 120 || together > 160 || fe0 > 2 || fe1 < 2 || fe1 > 3 {
			t.Errorf("in ten minutes %d heartbeats, %d writes of one entry and %d of the lost one", together, fe0, fe1)
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// What keeps a service out of the registry is a fault until it is over, or the service is removed.
func TestFaults(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSite(t)
		all := []Settings{newSettings(), newSettings(), newSettings()}
		all[1].Key, all[2].Key = "/frontends/fe2", "/frontends/fe3"
		_, logger := lbtest.NewLog(t)
		reload := make(chan os.Signal)
		h := &Host{Load: func() ([]Settings, error) { return all, nil }, Reload: reload, Log: logger, Faults: &faults.Set{}, Transport: f}
		want := func(when string, count int, part string) {
			t.Helper()
			time.Sleep(time.Minute)
			if got := h.Faults.Lines(faults.Kinds()...); len(got) != count || !strings.Contains(fmt.Sprint(got), part) {
				t.Errorf("%s: %q, want %d with %q", when, got, count, part)
			}
		}
		if _, err := f.Set(t.Context(), all[2].Key, "10.0.9.9:80", client.SetOptions{TTL: time.Hour}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- h.Run(ctx, context.WithoutCancel(ctx)) }()
		want("a key holds a setting", 1, "not a host entry")
		f.report(t, "", 0) // Now the directory is a service.
		all = slices.Clone(all)
		all[2].Key = "/frontends/fe4"
		if _, err := f.Set(t.Context(), all[2].Key, "10.0.9.9:80", client.SetOptions{TTL: time.Hour}); err != nil {
			t.Fatal(err)
		}
		reload <- os.Interrupt
		want("another machine has a key", 1, "10.0.9.9:80 has this key")
		all = all[:2]
		reload <- os.Interrupt
		want("that service is removed", 0, "")
		for range 20 { // With shared heartbeats, one service may recover through the other's request.
			f.setAway(true)
			want("the registry is away", 2, "no route")
			f.setAway(false)
			want("it is back", 0, "")
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
