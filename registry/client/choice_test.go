package client

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// isolated is a node that says that it has lost its peers.
func isolated(node nodeFunc) nodeFunc {
	return func(req *http.Request) (*http.Response, error) {
		resp, err := node(req)
		if err == nil {
			resp.Header.Set(isolatedHeader, "true")
		}
		return resp, err
	}
}

// slow is a node that takes some time for each response.
func slow(latency time.Duration, node nodeFunc) nodeFunc {
	return func(req *http.Request) (*http.Response, error) {
		if err := sleep(req.Context(), latency); err != nil {
			return nil, err
		}
		return node(req)
	}
}

// quiet is a node at which nothing changes.
func quiet(req *http.Request) (*http.Response, error) {
	if req.URL.Query().Has("wait") {
		return silentPoll(10)(req)
	}
	return sets(10)(req)
}

func allOperations() map[string]func(context.Context, *Client) (*Response, error) {
	all := maps.Clone(repeatable)
	maps.Copy(all, unrepeatable)
	return all
}

func TestRequestsLeaveABadNode(t *testing.T) {
	t.Parallel()
	for fault, nodes := range map[string][2]nodeFunc{
		"hangs":            {hangs, refused},
		"two hang":         {hangs, hangs},
		"isolated":         {isolated(sets(1)), refused},
		"two isolated":     {isolated(sets(1)), isolated(sets(2))},
		"hangs, isolated":  {hangs, isolated(sets(2))},
		"isolated, hangs":  {isolated(sets(1)), hangs},
		"hangs, not ready": {hangs, refuses(http.StatusServiceUnavailable, codeNotReady)},
	} {
		for name, op := range allOperations() {
			synctest.Test(t, func(t *testing.T) {
				c, f := newFake(t, Options{Rounds: 1}, nil, nil, sets(5))
				f.setAll("a", nodes[0])
				f.setAll("b", nodes[1])
				began := time.Now()
				if resp, err := op(t.Context(), c); err != nil || resp.Endpoint != "http://c" || time.Since(began) > 2*time.Second {
					t.Errorf("%s, %s: %v, %v after %v", fault, name, resp, err, time.Since(began))
				}
				if asked := hosts(f.takeAsked()); unrepeatable[name] != nil && asked != "c" {
					t.Errorf("%s, %s: asked %s, want c alone", fault, name, asked)
				}
				began = time.Now()
				if _, err := op(t.Context(), c); err != nil || hosts(f.takeAsked()) != "c" || time.Since(began) > 0 {
					t.Errorf("%s, %s: the next request does not go straight to the good node: %v", fault, name, err)
				}
			})
		}
	}
}

func TestWatchesLeaveABadNode(t *testing.T) {
	t.Parallel()
	for fault, node := range map[string]nodeFunc{"hangs": hangs, "isolated": isolated(quiet), "refuses new connections": refused} {
		synctest.Test(t, func(t *testing.T) {
			c, f := newFake(t, Options{Rounds: 1}, quiet, nil, refuses(http.StatusBadRequest, CodeIndexCleared))
			f.setAll("b", hangs)
			var watches sync.WaitGroup
			for range 3 {
				watches.Go(func() {
					if _, err := c.Watch("/d", WatchOptions{AfterIndex: 10}).Next(t.Context()); !IsLostPlace(err) {
						t.Errorf("%s: error %v, want that of the good node", fault, err)
					}
				})
			}
			time.Sleep(time.Minute + time.Millisecond)
			if probes := f.takeProbes(); probes != int(time.Minute/watchSilence) {
				t.Errorf("%s: three watches cost %d probes in a minute", fault, probes)
			}
			f.setAll("a", node)
			began := time.Now()
			watches.Wait()
			if took := time.Since(began); took > 5*time.Second {
				t.Errorf("%s: the watches moved after %v", fault, took)
			}
		})
	}
}

// A watch that gets changes all the time is never silent.
func TestBusyWatchLeavesAnIsolatedNode(t *testing.T) {
	t.Parallel()
	c, f := newFake(t, Options{}, isolated(change(10, 11)), refuses(http.StatusBadRequest, CodeIndexCleared))
	w := c.Watch("/d", WatchOptions{AfterIndex: 10})
	if _, err := w.Next(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Next(t.Context()); !IsLostPlace(err) {
		t.Errorf("error %v", err)
	}
	wantPolls(t, f, "a:11", "b:12")
}

func TestWatchFailsWhenAllNodesHang(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, f := newFake(t, Options{Rounds: 1}, quiet, nil)
		f.setAll("b", hangs)
		time.AfterFunc(time.Second, func() { f.setAll("a", hangs) })
		began := time.Now()
		if _, err := c.Watch("/d", WatchOptions{AfterIndex: 10}).Next(t.Context()); !IsUnavailable(err) || time.Since(began) > 15*time.Second {
			t.Errorf("error %v after %v", err, time.Since(began))
		}
	})
}

func TestLoneSurvivorIsEnough(t *testing.T) {
	t.Parallel()
	for name, op := range allOperations() {
		synctest.Test(t, func(t *testing.T) {
			c, f := newFake(t, Options{Rounds: 1}, nil, nil, nil)
			f.setAll("a", hangs)
			f.setAll("b", isolated(sets(5)))
			for i := range 30 {
				began := time.Now()
				if resp, err := op(t.Context(), c); err != nil || resp.Endpoint != "http://b" || i > 0 && time.Since(began) > 0 {
					t.Fatalf("%s, request %d: %v, %v after %v", name, i, resp, err, time.Since(began))
				}
				time.Sleep(time.Second)
			}
			f.setAll("c", sets(6))
			for range 2 {
				time.Sleep(isolationInterval + time.Second)
				_, _ = op(t.Context(), c)
			}
			if c.nodes.first() != 2 {
				t.Errorf("%s: the client stays although another node has peers now", name)
			}
		})
	}
}

// The other node looks well and cannot do the request.
func TestIsolatedNodeIsTheLastResort(t *testing.T) {
	t.Parallel()
	for fault, other := range map[string]nodeFunc{"cut": cut, "denies": refuses(http.StatusUnauthorized, CodeUnauthorized)} {
		c, _ := newFake(t, Options{Rounds: 1}, isolated(sets(5)), other)
		if resp, err := c.Get(t.Context(), "/k", GetOptions{}); err != nil || resp.Endpoint != "http://a" {
			t.Errorf("%s: %v, %v", fault, resp, err)
		}
	}
}

// A node that has just woken says that it is isolated, and still replicates.
func TestDeletionThatIsRepeatedSucceeds(t *testing.T) {
	t.Parallel()
	c, f := newFake(t, Options{}, isolated(sets(5)), refuses(http.StatusNotFound, CodeKeyNotFound))
	if _, err := c.Delete(t.Context(), "/k", DeleteOptions{}); err != nil || hosts(f.takeAsked()) != "ab" {
		t.Error(err)
	}
}

// A large listing takes its time at a node that is well.
func TestSlowRequestStays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, f := newFake(t, Options{}, slow(4*time.Second, sets(5)), sets(6))
		if resp, err := c.Get(t.Context(), "/k", GetOptions{}); err != nil || resp.Endpoint != "http://a" || f.takeProbes() > 2 {
			t.Errorf("%v, %v", resp, err)
		}
	})
}

// keepBusy sends heartbeats and watches for ten minutes. It returns how many requests each of the nodes a, b and c got.
func keepBusy(t *testing.T, c *Client, f *fakeNodes) (asked [3]int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	var group sync.WaitGroup
	group.Go(func() { _ = c.Register(ctx, "/k", "v", RegisterOptions{TTL: 15 * time.Second}) })
	if _, err := c.Watch("/d", WatchOptions{AfterIndex: 10}).Next(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the watch has ended: %v", err)
	}
	group.Wait()
	all := hosts(f.takeAsked())
	return [3]int{strings.Count(all, "a"), strings.Count(all, "b"), strings.Count(all, "c")}
}

func TestSlowNodesKeepTheirClients(t *testing.T) {
	t.Parallel()
	for _, latency := range []time.Duration{time.Second, 2 * time.Second, 3 * time.Second, 4500 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			c, f := newFake(t, Options{}, nil, nil, nil)
			f.setAll("a", slow(latency, quiet))
			f.setAll("b", slow(latency/2, quiet))
			f.setAll("c", slow(latency, quiet))
			if asked := keepBusy(t, c, f); asked[1]+asked[2] > 0 {
				t.Errorf("latency %v: requests by node: %v", latency, asked)
			}
		})
	}
}

// Each node is slow only while the clients are there.
func TestClientsDoNotRunFromTheirOwnLoad(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, f := newFake(t, Options{}, nil, nil, nil)
		var previous, moves atomic.Int64
		for i, host := range []string{"a", "b", "c"} {
			f.setAll(host, func(req *http.Request) (*http.Response, error) {
				if c.nodes.first() != i {
					return quiet(req)
				}
				if previous.Swap(int64(i)) != int64(i) {
					moves.Add(1)
				}
				return slow(3*time.Second, quiet)(req)
			})
		}
		keepBusy(t, c, f)
		if moves.Load() > 5 {
			t.Errorf("%d moves in ten minutes", moves.Load())
		}
	})
}
