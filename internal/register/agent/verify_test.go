package agent

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

// tryPage runs [Service.Try] against a page that sends its headers immediately, and ends when body returns.
func tryPage(t *testing.T, body func(*http.Request)) {
	t.Helper()
	addr := lbtest.Serve(t, "127.0.0.1:0", func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		body(r)
	})
	settings := Defaults()
	settings.Endpoints = []string{"http://" + addr}
	settings.Key = "/services/web/vm1"
	settings.Value = addr
	settings.Check.Target = "http://" + addr
	s, err := New(settings, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Try(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// A join exits after its last check, and Tomcat logs an exception if that cuts a body off.
func TestTryWaitsForTheBody(t *testing.T) {
	t.Parallel()
	var hasEnded atomic.Bool
	tryPage(t, func(*http.Request) {
		time.Sleep(20 * time.Millisecond)
		hasEnded.Store(true)
	})
	if !hasEnded.Load() {
		t.Error("Try has returned before the end of the body")
	}
}

func TestTryPassesWithAnEndlessBody(t *testing.T) {
	t.Parallel()
	tryPage(t, func(r *http.Request) { <-r.Context().Done() })
}
