package feed_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/feed"
)

// Prometheus asks for the targets of one service.
func ExampleHandler() {
	frontends := pool.Pool{Name: "frontends", Servers: []pool.Server{
		{Addr: netip.MustParseAddrPort("10.0.1.1:8080"), State: pool.Up, Weight: pool.DefaultWeight},
		{Addr: netip.MustParseAddrPort("10.0.1.2:8080"), State: pool.Up, Weight: pool.DefaultWeight},
	}}
	pools := func() (all []pool.Pool, known bool) { return []pool.Pool{frontends}, true }

	w := httptest.NewRecorder()
	feed.Handler(pools).ServeHTTP(w, httptest.NewRequest(http.MethodGet, feed.PathPrometheus+"/frontends", http.NoBody))
	text, _ := io.ReadAll(w.Body)
	fmt.Printf("%d %s", w.Code, text)
	// Output: 200 [{"targets":["10.0.1.1:8080","10.0.1.2:8080"],"labels":{"__meta_rollcall_backup":"false","__meta_rollcall_service":"frontends","__meta_rollcall_state":"up"}}]
}
