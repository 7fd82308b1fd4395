package httpapi

import (
	"container/list"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
)

const (
	// maxShortHeader is the size in bytes of the largest header at a server with [ClientLimitOptions.ShortRequests].
	maxShortHeader = 64 << 10
	// evictionSample is how many idle connections, and how many busy ones, an eviction looks at.
	evictionSample = 128
)

// oldestOfLargestClient returns the longest-waiting connection of the client that has the most; nil if none is open. So a client that
// stalls its requests, or reconnects in a loop, displaces only itself.
func (s *connections) oldestOfLargestClient() *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	sample := slices.Concat(oldestIn(&s.idle), oldestIn(&s.busy))
	counts := map[netip.Addr]int{}
	for _, c := range sample {
		counts[c.client()]++
	}
	var victim *conn
	var most int
	for _, c := range sample {
		count := counts[c.client()]
		if count > most || count == most && c.since.Before(victim.since) {
			victim = c
			most = count
		}
	}
	return victim
}

func oldestIn(conns *list.List) (oldest []*conn) {
	for e := conns.Front(); e != nil && len(oldest) < evictionSample; e = e.Next() {
		oldest = append(oldest, e.Value.(*conn))
	}
	return oldest
}

// client returns the zero value for a connection that is not TCP.
func (c *conn) client() netip.Addr {
	remote, _ := c.RemoteAddr().(*net.TCPAddr)
	return clientAt(remote.AddrPort().Addr().Unmap())
}

// limitHandlers bounds the requests that are worked on, because a handler can outlast its evicted connection. Probes cost little, and
// always pass.
func limitHandlers(next http.Handler, limit int) http.Handler {
	var running atomic.Int64
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		count := running.Add(1)
		defer running.Add(-1)
		if count > int64(limit) && r.URL.Path != "/readyz" && r.URL.Path != "/livez" {
			w.Header().Set("Retry-After", "1")
			http.Error(w, "too many requests are in progress", http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	})
}
