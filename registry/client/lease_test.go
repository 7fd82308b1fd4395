package client_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"rollcall/registry/client"
)

// etcd and older nodes ignore lease=true. What is left of a TTL says nothing about heartbeats, and no other node is asked.
func TestLeaseWithoutSupport(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, `{"action":"get","node":{"key":"/web/a","value":"10.0.0.1","expiration":"2026-01-02T03:04:20Z","ttl":1}}`)
	}))
	defer server.Close()
	c, err := client.New([]string{server.URL}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if lease, err := c.Lease(t.Context(), "/web/a"); err != nil || lease != (client.Lease{}) || requests.Load() != 1 {
		t.Errorf("got %+v, %v after %d requests", lease, err, requests.Load())
	}
}
