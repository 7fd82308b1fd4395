package follow_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/follow"
	"rollcall/registry/client"
)

// Two services may have one prefix, as for two ports of each host. Each must see every change.
func TestTwoFollowersOfOnePrefix(t *testing.T) {
	n, _ := nodetest.Run(t, node.Config{})
	source, err := follow.NewRegistrySource([]string{n.URL()}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	listing, err := source.List(t.Context(), "/hosts")
	if err != nil {
		t.Fatal(err)
	}
	const changes = 200
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var followers sync.WaitGroup
	defer followers.Wait()
	for range 2 {
		followers.Go(func() {
			for i, index := 0, listing.Index; i < changes; i++ {
				c, err := source.Next(ctx, "/hosts", index)
				if index = c.Index; err != nil || c.Value != strconv.Itoa(i) {
					t.Errorf("change %d: got %+v, %v", i, c, err)
					return
				}
			}
		})
	}
	c := nodetest.NewClient(t, n.URL())
	for i := range changes {
		nodetest.Set(t, c, "/hosts/one", strconv.Itoa(i))
	}
}
