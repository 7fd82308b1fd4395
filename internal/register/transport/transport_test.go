package transport

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/gossip/gossiptest"
	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/test/memnet"
	"rollcall/registry/client"
)

// A node is a TLS server in virtual time.
type node struct {
	address string
	// admitsAt is when it answers handshakes, and latency how long a request takes. Both are in nanoseconds, the first since 1970.
	admitsAt, latency atomic.Int64
	sharedAs          string

	dials, handshakes, open, writes atomic.Int64
}

func (n *node) admitAfter(d time.Duration) { n.admitsAt.Store(time.Now().Add(d).UnixNano()) }

func (n *node) hang() {
	n.admitAfter(time.Hour)
	n.latency.Store(int64(time.Hour))
}

func (n *node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	time.Sleep(time.Duration(n.latency.Load()))
	if n.sharedAs != "" {
		w.Header().Set(sharedHeader, n.sharedAs)
	}
	switch wanted := r.Header.Get(sharedHeader); {
	case wanted != "" && wanted != n.sharedAs:
		w.Header().Set("Connection", "close")
		w.WriteHeader(http.StatusMisdirectedRequest)
	case r.URL.Query().Has("wait"):
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	case r.Method == http.MethodPut:
		n.writes.Add(1)
		_, _ = io.WriteString(w, `{"action":"set"}`)
	}
}

func (n *node) count(c net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		n.open.Add(1)
	case http.StateClosed:
		n.open.Add(-1)
		if c.(*tls.Conn).ConnectionState().HandshakeComplete {
			n.handshakes.Add(1)
		}
	default:
	}
}

// A cluster has the nodes a, b and c. The endpoint "shared" leads to each in turn.
type cluster struct {
	a, b, c *node
	agent   *gossiptest.Transport
	turns   atomic.Int64
	closes  atomic.Int64
	// dropsSYNs makes dials time out, as at nodes whose accept queues are full. refuses makes them fail immediately.
	dropsSYNs, refuses atomic.Bool
}

func (c *cluster) all() []*node { return []*node{c.a, c.b, c.c} }

func (c *cluster) dials() int64 { return c.a.dials.Load() + c.b.dials.Load() + c.c.dials.Load() }

func (c *cluster) writes() int64 { return c.a.writes.Load() + c.b.writes.Load() + c.c.writes.Load() }

func (c *cluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	i := int64(address[0] - 'a')
	if strings.HasPrefix(address, "shared") {
		i = (c.turns.Add(1) - 1) % 3
	}
	n := c.all()[i]
	n.dials.Add(1)
	if c.refuses.Load() {
		return nil, syscall.ECONNREFUSED
	}
	if c.dropsSYNs.Load() {
		ctx, cancel := context.WithTimeout(ctx, DialTimeout)
		defer cancel()
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return memnet.Dialer(c.agent)(ctx, network, n.address)
}

func (c *cluster) client(t *testing.T, hosts ...string) *client.Client {
	t.Helper()
	requests := New(Options{TLS: &tls.Config{InsecureSkipVerify: true}, Dial: c.dial, Nodes: len(hosts), IdleTimeout: 30 * time.Second})
	requests.OnClose = func() { c.closes.Add(1) }
	for i := range hosts {
		hosts[i] = "https://" + hosts[i]
	}
	made, err := client.New(hosts, client.Options{Transport: requests})
	if err != nil {
		t.Fatal(err)
	}
	return made
}

func startCluster(t *testing.T) *cluster {
	t.Helper()
	pair := tlstest.NewCA(t, "ca").Issue(t, tlstest.Cert{})
	cert, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	network := gossiptest.NewNetwork(1)
	start := func(address string) *node {
		n := &node{address: address}
		l := memnet.Listen(network.Transport(address))
		conf := &tls.Config{SessionTicketsDisabled: true, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			time.Sleep(time.Until(time.Unix(0, n.admitsAt.Load())))
			return &cert, nil
		}}
		server := &http.Server{Handler: n, ConnState: n.count, ErrorLog: log.New(io.Discard, "", 0)}
		go func() { _ = server.Serve(tls.NewListener(l, conf)) }()
		t.Cleanup(func() { server.Close() })
		return n
	}
	c := &cluster{a: start("127.0.0.1:1"), b: start("127.0.0.2:1"), c: start("127.0.0.3:1"), agent: network.Transport("127.0.0.4:1")}
	t.Cleanup(func() { time.Sleep(2 * time.Hour) })
	return c
}

// beat sends heartbeats for some entries during a time.
func beat(t *testing.T, c *client.Client, entries int, d time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	var running sync.WaitGroup
	for i := range entries {
		g, err := c.NewRegistration("/"+strings.Repeat("a", i+1), "1", client.RegisterOptions{TTL: 15 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() { _ = g.KeepAlive(ctx) })
	}
	running.Wait()
}

func set(t *testing.T, c *client.Client) time.Duration {
	t.Helper()
	began := time.Now()
	if _, err := c.Set(t.Context(), "/a", "1", client.SetOptions{}); err != nil {
		t.Error(err)
	}
	return time.Since(began)
}

func TestSlowHandshakesGetOneConnectionEach(t *testing.T) {
	for _, entries := range []int{1, 20} {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t)
			for _, n := range c.all() {
				n.hang()
			}
			beat(t, c.client(t, "a", "b", "c"), entries, 13*time.Second)
			if c.dials() != 3 {
				t.Errorf("%d entries: %d connections", entries, c.dials())
			}
		})
	}
}

// The node that answers first gets the heartbeat, and the others do not work for nothing.
func TestOtherHandshakesAreGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		c.a.admitAfter(10 * time.Second)
		c.b.admitAfter(10 * time.Second)
		c.c.admitAfter(3 * time.Second)
		if took := set(t, c.client(t, "a", "b", "c")); took != 3*time.Second {
			t.Errorf("it took %v", took)
		}
		time.Sleep(time.Minute)
		if n := c.a.handshakes.Load() + c.b.handshakes.Load(); n > 0 || c.dials() != 3 {
			t.Errorf("%d other handshakes were finished, and %d begun in all", n, c.dials())
		}
	})
}

// The probes that the client sends and cancels meanwhile do not cost the connection either.
func TestSlowResponsesGetOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		for _, n := range c.all() {
			n.latency.Store(int64(1200 * time.Millisecond))
		}
		beat(t, c.client(t, "a", "b", "c"), 1, time.Minute)
		if c.dials() != 1 || c.a.writes.Load() < 9 {
			t.Errorf("%d connections for %d heartbeats", c.dials(), c.a.writes.Load())
		}
	})
}

func TestHangingNodeIsLeft(t *testing.T) {
	for name, hosts := range map[string]string{"own URLs": "a b c", "a shared URL": "shared"} {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t)
			if hosts == "shared" {
				c.a.sharedAs = "a"
				c.b.sharedAs = "b"
				c.c.sharedAs = "c"
			}
			agent := c.client(t, strings.Fields(hosts)...)
			set(t, agent)
			time.Sleep(5 * time.Second)
			c.a.hang()
			if took := set(t, agent); took > 3*time.Second {
				t.Errorf("%s: it took %v", name, took)
			}
		})
	}
}

// startAtSharedURL returns an agent that knows that its endpoint is shared.
func startAtSharedURL(t *testing.T) (*cluster, *client.Client) {
	t.Helper()
	c := startCluster(t)
	c.a.sharedAs = "a"
	agent := c.client(t, "shared")
	set(t, agent)
	return c, agent
}

func TestOverloadedSharedURL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, agent := startAtSharedURL(t)
		for _, n := range c.all() {
			n.hang()
		}
		beat(t, agent, 1, time.Minute)
		if c.dials() > 20 {
			t.Errorf("%d connections, want at most 20", c.dials())
		}
		for _, n := range c.all() {
			n.admitAfter(0)
			n.latency.Store(0)
		}
		before := c.writes()
		beat(t, agent, 1, patiencePerNode+sharedInterval)
		if c.writes() == before {
			t.Error("no heartbeat has arrived since the nodes work again")
		}
	})
}

// The dials that are under way all arrive when the nodes wake. A refusal must not delay the next dial.
func TestSharedURLWithoutConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, agent := startAtSharedURL(t)
		agent.Close()
		c.refuses.Store(true)
		beat(t, agent, 1, time.Minute)
		began := time.Now()
		if _, err := agent.Set(t.Context(), "/a", "1", client.SetOptions{}); err == nil || time.Since(began) >= sharedInterval {
			t.Errorf("during refusals, a request took %v: %v", time.Since(began), err)
		}
		c.refuses.Store(false)
		if took := set(t, agent); took > 0 {
			t.Errorf("after refusals, a request took %v", took)
		}
		agent.Close()
		c.dropsSYNs.Store(true)
		before := c.dials()
		beat(t, agent, 1, time.Minute)
		if n := c.dials() - before; n > 20 {
			t.Errorf("%d dials without a response, want at most 20", n)
		}
	})
}

// One connection would take 20 seconds.
func TestBurstGetsMoreConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		c.a.latency.Store(int64(100 * time.Millisecond))
		agent := c.client(t, "a", "b", "c")
		var requests sync.WaitGroup
		for range 200 {
			requests.Go(func() {
				if took := set(t, agent); took > 2*time.Second {
					t.Errorf("a request took %v", took)
				}
			})
		}
		requests.Wait()
	})
}

// A watch neither blocks the heartbeats nor takes their connection, on which the node hangs up.
func TestWatchHasItsOwnConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		agent := c.client(t, "a")
		set(t, agent)
		ctx, stop := context.WithCancel(t.Context())
		go func() { _, _ = agent.Watch("/a", client.WatchOptions{Passive: true}).Next(ctx) }()
		synctest.Wait()
		took := set(t, agent)
		stop()
		synctest.Wait()
		if took > 0 || c.dials() != 2 || c.closes.Load() > 0 {
			t.Errorf("a request took %v; %d connections, and %d ends were reported", took, c.dials(), c.closes.Load())
		}
		agent.Close()
		if c.closes.Load() != 1 {
			t.Errorf("%d ends were reported", c.closes.Load())
		}
	})
}

// A proxy that does not answer CONNECT must not hold the only connection for net/http's minute.
func TestSilentProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := gossiptest.NewNetwork(1)
		proxy := network.Transport("127.0.0.1:3128")
		requests := New(Options{Dial: memnet.Dialer(network.Transport("127.0.0.2:1")), Nodes: 1})
		requests.Unwrap().Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: proxy.Addr()})
		agent, err := client.New([]string{"https://a"}, client.Options{Transport: requests})
		if err != nil {
			t.Fatal(err)
		}
		beat(t, agent, 1, 14*time.Second)
		if n := len(proxy.StreamCh()); n != 3 {
			t.Errorf("%d connections", n)
		}
		time.Sleep(time.Hour)
	})
}
