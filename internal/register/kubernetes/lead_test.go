package kubernetes

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// A writer that has lost the API hands over to a process that has it, and keeps its fault.
func TestWriterWithoutAPIHandsOver(t *testing.T) {
	t.Parallel()
	for _, failure := range []string{refuses, hangs} {
		t.Run(failure, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c, first := newRegistry(t), newCluster(sliceOf("web=80", "a=127.0.0.2"))
				var set faults.Set
				runSync(t, c, first.serve, func(s *Sync) { s.Faults = &set })
				awaitHosts(t, c, "a.shop=127.0.0.2:80")
				runSync(t, c, newCluster(sliceOf("web=80", "b=127.0.0.3")).serve)
				first.put(failure)
				awaitHosts(t, c, "b.shop=127.0.0.3:80")
				if !set.Has(faults.Source, "Kubernetes") {
					t.Error("the process without the API has no fault")
				}
			})
		})
	}
}

// If all have lost the API, one still renews the entries. It does not write what it saw before it lost the API.
func TestAllWithoutAPI(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, first, second := newRegistry(t), newCluster(sliceOf("web=80", "a=127.0.0.2")), newCluster(sliceOf("web=80", "stale=127.0.0.3"))
		stopFirst := runSync(t, c, first.serve)
		awaitHosts(t, c, "a.shop=127.0.0.2:80")
		var set faults.Set
		runSync(t, c, second.serve, func(s *Sync) { s.Faults = &set })
		lbtest.Eventually(t, time.Minute, "the second process has a listing", func() bool { return second.listings.Load() > 0 })
		second.put(refuses)
		lbtest.Eventually(t, time.Minute, "it has a fault", func() bool { return set.Has(faults.Source, "Kubernetes") })
		first.put(refuses)
		get := func(key string) client.Node {
			resp, err := c.Get(t.Context(), key, client.GetOptions{})
			if err != nil {
				return client.Node{}
			}
			return *resp.Node
		}
		awaitRenewal := func() {
			t.Helper()
			before := get("/frontends/a.shop").Expiration
			lbtest.Eventually(t, time.Minute, "the entry is renewed", func() bool { return get("/frontends/a.shop").Expiration.After(before) })
		}
		lbtest.Eventually(t, time.Minute, "the lease is offered", func() bool { return strings.HasSuffix(get("/_hooks/kubernetes.shop").Value, offered) })
		holder := get("/_hooks/kubernetes.shop").Value
		awaitRenewal()
		if now := get("/_hooks/kubernetes.shop").Value; now != holder {
			t.Errorf("the lease has gone from %q to %q", holder, now)
		}
		stopFirst()
		awaitRenewal()
		awaitHosts(t, c, "a.shop=127.0.0.2:80")
	})
}

// The alert on lost entries takes conditional writes for departures, so a lease that is kept must cause none.
func TestLeaseIsKeptByHeartbeats(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, transport := nodetest.InMemory(t)
		var swaps atomic.Int64
		c, err := client.New([]string{nodetest.MemoryURL}, client.Options{Transport: swapCounter{transport, &swaps}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		runSync(t, c, newCluster(sliceOf("web=80", "a=127.0.0.2")).serve)
		time.Sleep(time.Minute)
		if holder := nodetest.Get(t, c, "/_hooks/kubernetes.shop"); holder == "" || swaps.Load() > 0 {
			t.Errorf("%q has the lease, after %d conditional writes", holder, swaps.Load())
		}
	})
}

// A swapCounter counts the writes that replace a given value.
type swapCounter struct {
	http.RoundTripper
	swaps *atomic.Int64
}

func (c swapCounter) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := c.RoundTripper.RoundTrip(r)
	if err != nil || r.Method != http.MethodPut {
		return resp, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.Body = io.NopCloser(bytes.NewReader(body)); bytes.Contains(body, []byte("compareAndSwap")) {
		c.swaps.Add(1)
	}
	return resp, err
}
