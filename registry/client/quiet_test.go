package client_test

import (
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// A quietSite has a node and a client with some registrations, whose regular heartbeats are far apart.
type quietSite struct {
	client *client.Client
	node   preferringNode

	mu        sync.Mutex
	asked     string          // the key that is not quiet
	isQuiet   map[string]bool // as the registrations were told
	requests  int
	afterNext func() // runs before the next response arrives
}

func (s *quietSite) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := s.node.RoundTrip(r)
	var after func()
	s.locked(func() {
		s.requests++
		after = s.afterNext
		s.afterNext = nil
	})
	if after != nil {
		after()
	}
	return resp, err
}

func (s *quietSite) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *quietSite) ask(key string) {
	s.locked(func() { s.asked = key })
	s.client.ConnectionClosed()
}

func startQuietSite(t *testing.T, keys ...string) *quietSite {
	t.Helper()
	s := &quietSite{isQuiet: map[string]bool{}}
	s.node.api = httpapi.New(registry.New(registry.Options{}), httpapi.Options{Quiet: func(_ *http.Request, entry registry.Key) (is bool) {
		s.locked(func() { is = string(entry) != s.asked })
		return is
	}})
	var err error
	s.client, err = client.New([]string{"http://node"}, client.Options{Transport: s})
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range keys {
		note := func(is bool) { s.locked(func() { s.isQuiet[key] = is }) }
		g, err := s.client.NewRegistration(key, "1", client.RegisterOptions{TTL: time.Hour, ShortResponses: true, OnQuiet: note})
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = g.KeepAlive(t.Context()) }()
	}
	synctest.Wait()
	s.locked(func() { s.requests = 0 })
	return s
}

// wantAsked fails unless only one key is not quiet after a time.
func (s *quietSite) wantAsked(t *testing.T, after time.Duration, asked string, requests int) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	s.locked(func() {
		for key, isQuiet := range s.isQuiet {
			if isQuiet == (key == asked) {
				t.Errorf("%s is quiet: %v", key, isQuiet)
			}
		}
		if s.requests != requests {
			t.Errorf("%d requests, want %d", s.requests, requests)
		}
	})
}

func TestClosedConnectionWakesQuietEntries(t *testing.T) {
	for _, keys := range [][]string{{"/a"}, {"/a", "/b", "/c"}} {
		synctest.Test(t, func(t *testing.T) {
			s := startQuietSite(t, keys...)
			s.wantAsked(t, 0, "", 0)
			s.ask("/a")
			s.wantAsked(t, 10*time.Millisecond, "/a", 1)
			s.wantAsked(t, time.Minute, "/a", 1)
		})
	}
}

// The node hangs up right after it has called the entries quiet.
func TestHangUpCrossesResponse(t *testing.T) {
	for range 20 { // The order in which a registration sees the two is random.
		synctest.Test(t, func(t *testing.T) {
			s := startQuietSite(t, "/a", "/b")
			s.locked(func() { s.afterNext = func() { s.ask("/b") } })
			s.client.ConnectionClosed()
			s.wantAsked(t, time.Second, "/b", 2)
		})
	}
}

func TestEveryConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startQuietSite(t, "/a", "/b", "/c")
		for range 100 {
			s.client.ConnectionClosed()
			time.Sleep(10 * time.Millisecond)
		}
		s.wantAsked(t, 0, "", 5)
	})
}
