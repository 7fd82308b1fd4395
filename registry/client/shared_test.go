package client

import (
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A sharedAddress leads the first request to node a, and each other one to a random node.
type sharedAddress struct {
	mu       sync.Mutex
	nodes    map[string]nodeFunc // nil for one that completes no handshake
	random   *rand.Rand
	requests int
}

// newShared returns a client that is at node a.
func newShared(t *testing.T, a, others nodeFunc) (*Client, *sharedAddress) {
	t.Helper()
	s := &sharedAddress{nodes: map[string]nodeFunc{"a": a, "b": others, "c": others}, random: rand.New(rand.NewPCG(1, 2))}
	c, err := New([]string{"http://shared"}, Options{Transport: s, Rounds: 1})
	if err == nil {
		_, err = c.Get(t.Context(), "/d", GetOptions{})
	}
	if err != nil {
		t.Fatal(err)
	}
	return c, s
}

func (s *sharedAddress) set(name string, node nodeFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodes[name] = node
}

func (s *sharedAddress) RoundTrip(req *http.Request) (*http.Response, error) {
	s.mu.Lock()
	name := "a"
	if s.requests > 0 {
		name = []string{"a", "b", "c"}[s.random.IntN(3)]
	}
	s.requests++
	node := s.nodes[name]
	s.mu.Unlock()
	if node == nil {
		httptrace.ContextClientTrace(req.Context()).GetConn("shared")
		return hangs(req)
	}
	if wanted := req.Header.Get(nodeHeader); wanted != "" && wanted != name {
		node = refuses(http.StatusMisdirectedRequest, 0)
	}
	resp, err := node(req)
	if err == nil {
		resp.Header.Set(nodeHeader, name)
	}
	return resp, err
}

func TestSharedEndpointKeepsItsNode(t *testing.T) {
	t.Parallel()
	for state, other := range map[string]nodeFunc{"runs": sets(2), "hangs": nil} {
		synctest.Test(t, func(t *testing.T) {
			c, s := newShared(t, sets(1), sets(2))
			s.set("b", other)
			for name, op := range allOperations() {
				if resp, err := op(t.Context(), c); err != nil || resp.Node.ModifiedIndex != 1 {
					t.Errorf("another node %s, %s: %v, %v", state, name, resp, err)
				}
			}
		})
	}
}

func TestSharedEndpointLeavesABadNode(t *testing.T) {
	t.Parallel()
	for fault, node := range map[string]nodeFunc{
		"dead": refused, "paused": nil, "hangs": hangs, "isolated": isolated(quiet),
	} {
		for name, op := range allOperations() {
			synctest.Test(t, func(t *testing.T) {
				c, s := newShared(t, quiet, sets(5))
				time.Sleep(time.Minute)
				s.set("a", node)
				began := time.Now()
				if resp, err := op(t.Context(), c); err != nil || resp.Node.ModifiedIndex != 5 || time.Since(began) > 4*time.Second {
					t.Errorf("%s, %s: %v, %v after %v", fault, name, resp, err, time.Since(began))
				}
			})
		}
		synctest.Test(t, func(t *testing.T) {
			c, s := newShared(t, quiet, sets(5))
			time.AfterFunc(time.Minute, func() { s.set("a", node) })
			began := time.Now()
			_, err := c.Watch("/d", WatchOptions{AfterIndex: 10}).Next(t.Context())
			if took := time.Since(began) - time.Minute; !IsLostPlace(err) || took < 0 || took > 6*time.Second {
				t.Errorf("%s: the watch ends with %v after %v", fault, err, took)
			}
		})
	}
}

func TestSharedEndpointThatIsDownIsNotFlooded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := newShared(t, quiet, nil)
		dials := 0
		c.http.Transport = roundTripOf(func(req *http.Request) (*http.Response, error) {
			dials++
			return refused(req)
		})
		if _, err := c.Get(t.Context(), "/d", GetOptions{}); !IsUnavailable(err) || dials > 2*maxFailedDials {
			t.Errorf("%v after %d dials", err, dials)
		}
	})
}

// After an outage, all clients are without a node and all nodes are slow.
func TestSharedEndpointIsNotSearchedWithoutANode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, s := newShared(t, quiet, refused)
		s.set("a", refused)
		if _, err := c.Get(t.Context(), "/d", GetOptions{}); !IsUnavailable(err) {
			t.Fatal(err)
		}
		for _, name := range []string{"a", "b", "c"} {
			s.set(name, func(req *http.Request) (*http.Response, error) {
				if err := sleep(req.Context(), 3*time.Second); err != nil {
					return nil, err
				}
				return quiet(req)
			})
		}
		before := s.requests
		if _, err := c.Get(t.Context(), "/d", GetOptions{}); err != nil || s.requests-before > 2 {
			t.Errorf("%v after %d requests, want only the request and one probe", err, s.requests-before)
		}
	})
}

type roundTripOf nodeFunc

func (f roundTripOf) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }
