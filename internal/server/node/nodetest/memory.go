package nodetest

import (
	"net/http"
	"sync"
	"testing"

	"rollcall/internal/server/direct"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// MemoryURL is the endpoint for the transport of [InMemory].
const MemoryURL = "http://127.0.0.1:1"

// InMemory runs a store with its API until the test ends, and returns a client and its transport. There are no sockets, so it works in a
// synctest bubble, where a timeout comes only after all else has happened.
func InMemory(t *testing.T) (*client.Client, http.RoundTripper) {
	t.Helper()
	store := registry.New(registry.Options{})
	var running sync.WaitGroup
	running.Go(func() { store.Run(t.Context()) })
	t.Cleanup(running.Wait)
	store.Synced()
	transport := &direct.Transport{Handler: httpapi.New(store, httpapi.Options{Name: "n1"})}
	c, err := client.New([]string{MemoryURL}, client.Options{Transport: transport})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, transport
}
