package admission

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/gossip/gossiptest"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/test/memnet"
)

const (
	address = "127.0.0.1:4001"
	// handshakeCost is how long the server of these tests works on a handshake.
	handshakeCost = 100 * time.Millisecond
)

// A port is a TLS server in virtual time, with one turn.
type port struct {
	t       *testing.T
	queue   *Queue
	clients *gossiptest.Transport
	conns   chan *Conn // of requests for /conn

	mu       sync.Mutex
	computed []string // the names of the clients whose handshakes it has worked on
}

func (p *port) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/conn" {
		p.conns <- ConnOf(r)
		time.Sleep(time.Second)
	}
	w.WriteHeader(http.StatusNoContent)
}

func startPort(t *testing.T) *port {
	t.Helper()
	pair := tlstest.NewCA(t, "ca").Issue(t, tlstest.Cert{})
	cert, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	network := gossiptest.NewNetwork(1)
	p := &port{t: t, queue: &Queue{free: 1}, clients: network.Transport("127.0.0.2:1"), conns: make(chan *Conn, 1)}
	server := &http.Server{Handler: p, ReadHeaderTimeout: 2 * time.Second, IdleTimeout: time.Hour, ErrorLog: log.New(io.Discard, "", 0)}
	conf := &tls.Config{SessionTicketsDisabled: true}
	conf.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) { return nil, hello.Conn.(*Conn).Admit(hello) }
	conf.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		p.mu.Lock()
		p.computed = append(p.computed, hello.ServerName)
		p.mu.Unlock()
		time.Sleep(handshakeCost)
		return &cert, nil
	}
	l := tls.NewListener(p.queue.Listen(server, memnet.Listen(network.Transport(address))), conf)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() {
		time.Sleep(time.Minute)
		_ = server.Close()
	})
	return p
}

// A visitor is a client with one connection.
type visitor struct {
	*tls.Conn
	handshake chan error
}

func (p *port) dial() net.Conn {
	c, err := p.clients.DialTimeout(address, time.Second)
	if err != nil {
		p.t.Fatal(err)
	}
	return c
}

// connect returns when the server has the ClientHello. Names that begin with "agent" are agents.
func (p *port) connect(name string) *visitor {
	conf := &tls.Config{ServerName: name, InsecureSkipVerify: true}
	if strings.HasPrefix(name, "agent") {
		conf = pki.AsAgent(conf)
	}
	v := &visitor{Conn: tls.Client(p.dial(), conf), handshake: make(chan error, 1)}
	go func() { v.handshake <- v.HandshakeContext(p.t.Context()) }()
	synctest.Wait()
	return v
}

func (v *visitor) get(path string) error {
	if _, err := io.WriteString(v, "GET "+path+" HTTP/1.1\r\nHost: a\r\n\r\n"); err != nil {
		return err
	}
	resp, err := http.ReadResponse(bufio.NewReader(v), nil)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

func (p *port) wantComputed(names ...string) {
	p.t.Helper()
	time.Sleep(10 * handshakeCost)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(p.computed, names) {
		p.t.Errorf("the server has worked for %v, want %v", p.computed, names)
	}
}

func TestOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPort(t)
		for _, name := range []string{"first", "curl1", "curl2", "agent1", "agent2", "agent3", "agent4"} {
			p.connect(name)
		}
		p.wantComputed("first", "curl2", "agent4", "curl1", "agent3", "agent2", "agent1")
	})
}

func TestClientThatHasLeftCostsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPort(t)
		p.connect("first")
		p.connect("patient")
		p.connect("impatient").NetConn().Close()
		synctest.Wait()
		if n := p.queue.Waiting(); n != 1 {
			t.Errorf("%d wait", n)
		}
		p.wantComputed("first", "patient")
	})
}

// The wait is longer than the server's own time-out for a handshake.
func TestLongQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPort(t)
		established := p.connect("established")
		if err := <-established.handshake; err != nil {
			t.Fatal(err)
		}
		var all []*visitor
		for range 50 {
			all = append(all, p.connect("agent"))
		}
		if p.queue.IsOverloaded() {
			t.Error("a burst is an overload before anybody has waited")
		}
		time.Sleep(time.Second)
		began := time.Now()
		if err := established.get("/"); err != nil || time.Since(began) > 0 || !p.queue.IsOverloaded() {
			t.Errorf("an established client: %v after %v; overloaded: %v", err, time.Since(began), p.queue.IsOverloaded())
		}
		for i, v := range all {
			if err := <-v.handshake; err != nil {
				t.Errorf("client %d: %v", i, err)
			}
		}
		if p.queue.IsOverloaded() {
			t.Error("the overload does not end")
		}
	})
}

func TestWaitIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPort(t)
		p.queue.free = 0
		began := time.Now()
		err := <-p.connect("agent").handshake
		if err == nil || time.Since(began) != maxWait || p.queue.Waiting() > 0 {
			t.Errorf("%v after %v; %d wait", err, time.Since(began), p.queue.Waiting())
		}
	})
}

// A client that stops in the middle of its handshake holds no turn.
func TestStalledClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPort(t)
		stalled := tls.Client(deaf{p.dial(), t.Context().Done()}, &tls.Config{ServerName: "stalled"})
		go func() { _ = stalled.HandshakeContext(t.Context()) }()
		synctest.Wait()
		p.connect("next")
		p.wantComputed("stalled", "next")
	})
}

type deaf struct {
	net.Conn
	end <-chan struct{}
}

func (d deaf) Read([]byte) (int, error) {
	<-d.end
	return 0, io.EOF
}

func TestHangUp(t *testing.T) {
	for name, after := range map[string]time.Duration{"during a request": 0, "when idle": time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			p := startPort(t)
			v := p.connect("agent")
			if err := <-v.handshake; err != nil {
				t.Fatal(err)
			}
			go func() {
				c := <-p.conns
				time.Sleep(after)
				if c.IsAgent() {
					c.HangUp()
				}
			}()
			began := time.Now()
			if err := v.get("/conn"); err != nil {
				t.Errorf("%s: the response is lost: %v", name, err)
			}
			_, err := v.Read(make([]byte, 1))
			if !errors.Is(err, io.EOF) || time.Since(began) != max(after, time.Second) {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
		})
	}
}

// On one core no two handshakes overlap. The others must still get into the queue, and not wait unseen for the core, the oldest first.
func TestQueueFormsOnOneCore(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const clients = 100
	q := NewQueue()
	var most atomic.Int64
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			near, far := net.Pipe()
			defer near.Close()
			c := &Conn{Conn: far, queue: q}
			defer c.Close()
			if err := c.Admit(&tls.ClientHelloInfo{}); err != nil {
				t.Error(err)
			}
			most.Store(max(most.Load(), int64(q.Waiting())))
		})
	}
	all.Wait()
	if most.Load() < clients/2 {
		t.Errorf("at most %d of %d clients were in the queue", most.Load(), clients)
	}
}
