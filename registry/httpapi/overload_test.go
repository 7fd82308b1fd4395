package httpapi

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/registry"
)

// A wait takes an entry without a TTL for one that has no agent, and would not ask for a health check.
func TestExtendedLeaseHasATTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := registry.New(registry.Options{IsOverloaded: func() bool { return true }})
		go store.Run(t.Context())
		h := New(store, Options{})
		call(h, http.MethodPut, "/v2/keys/a/b", "value=1&ttl=2")
		time.Sleep(5 * time.Second)
		for _, path := range []string{"/v2/keys/a", "/v2/keys/a/b"} {
			if body := call(h, http.MethodGet, path, "").Body.String(); !strings.Contains(body, `"ttl":1,`) {
				t.Errorf("%s: %s", path, body)
			}
		}
	})
}

// Agents that evict each other would otherwise wake each other without end.
func TestNothingIsQuietAtTheConnectionLimit(t *testing.T) {
	limits := NewClientLimits(ClientLimitOptions{Connections: 2})
	h := New(registry.New(registry.Options{}), Options{ClientLimits: limits, Quiet: func(*http.Request, registry.Key) bool { return true }})
	for _, want := range []string{"1", ""} {
		near, _ := net.Pipe()
		limits.conns.take(near)
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/v2/keys/a?value=1&ttl=15", http.NoBody)
		r.Header.Set("Prefer", "return=minimal")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if got := w.Header().Get(quietHeader); got != want {
			t.Errorf("with %d connections, the header is %q", limits.conns.count(), got)
		}
	}
}
