// Package fastpath answers plain requests with less work and memory than net/http, with or without TLS. It leaves all others to net/http.
//
// A request is plain if it arrives as a whole, has an ordinary path and query, a few well-known headers and a short body. net/http would
// make exactly the same [http.Request] of it, which the tests check. The first request of a connection that is anything else goes to
// net/http with all bytes that the client has sent, and so does everything after it.
//
// A handler notices three differences: it must not keep the request after it has returned; the context ends with the server, not with the
// client; and the [http.ResponseWriter] can neither flush nor change deadlines. So only requests that are answered at once may come here.
package fastpath

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"
)

// stopTimeout is how long a server that stops waits for the answers under way.
const stopTimeout = 5 * time.Second

// listener accepts connections for net/http.
type listener struct {
	net.Listener
	server *http.Server
	atOnce func(*http.Request) bool
	begin  sync.Once
	others chan accepted // what net/http gets
	closed chan struct{}

	mu    sync.Mutex
	conns map[net.Conn]struct{} // that are served here; nil when the listener is closed
	open  sync.WaitGroup        // of conns
}

// accepted is what Accept returns.
type accepted struct {
	conn net.Conn
	err  error
}

// Listen returns a listener for the server to serve. The plain requests that arrive there and are answered at once do not reach net/http:
// the server's handler answers them. The server needs a limit for headers, answers and idle connections. TLS must offer only HTTP/1.1.
//
// net/http ignores an empty line after a POST, which old browsers send. So atOnce should accept a POST only where they send none.
func Listen(server *http.Server, l net.Listener, atOnce func(*http.Request) bool) net.Listener {
	keepContexts(server)
	return &listener{
		Listener: l, server: server, atOnce: atOnce,
		others: make(chan accepted), closed: make(chan struct{}), conns: map[net.Conn]struct{}{},
	}
}

// keepContexts lets a connection keep its context when it goes to net/http. Handlers store in it what they know about the client.
func keepContexts(server *http.Server) {
	previous := server.ConnContext
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if used, ok := c.(interface{ context() context.Context }); ok {
			return used.context()
		}
		if previous != nil {
			return previous(ctx, c)
		}
		return ctx
	}
}

// Accept implements [net.Listener]. Once the listener is closed, it waits for the answers under way.
func (l *listener) Accept() (net.Conn, error) {
	l.begin.Do(func() { go l.acceptAll() })
	select {
	case a := <-l.others:
		return a.conn, a.err
	case <-l.closed:
		l.finish()
		return nil, net.ErrClosed
	}
}

func (l *listener) acceptAll() {
	for !l.isClosed() {
		c, err := l.Listener.Accept()
		if err != nil {
			l.leave(accepted{err: err}) // net/http waits a moment, or ends.
			continue
		}
		l.serve(c)
	}
}

// leave leaves something to net/http.
func (l *listener) leave(a accepted) {
	select {
	case l.others <- a:
	case <-l.closed:
		if a.conn != nil {
			_ = a.conn.Close() // Nobody can do anything about an error.
		}
	}
}

// serve serves a connection until it is closed or has to go to net/http.
func (l *listener) serve(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns == nil {
		_ = c.Close() // The server stops.
		return
	}
	l.conns[c] = struct{}{}
	l.open.Go(func() {
		rest := newConn(l, c).serve()
		l.mu.Lock()
		delete(l.conns, c)
		l.mu.Unlock()
		if rest == nil {
			_ = c.Close()
			return
		}
		l.leave(accepted{conn: rest})
	})
}

// Close implements [net.Listener]. Connections without a request under way are closed.
func (l *listener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns != nil {
		close(l.closed)
		for c := range l.conns {
			_ = c.SetReadDeadline(time.Unix(1, 0)) // Its Read ends. An error means that it is closed already.
		}
		l.conns = nil
	}
	return l.Listener.Close()
}

// finish waits for the answers under way, for some time.
func (l *listener) finish() {
	done := make(chan struct{})
	go func() { l.open.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(stopTimeout):
	}
}

func (l *listener) isClosed() bool {
	select {
	case <-l.closed:
		return true
	default:
		return false
	}
}

// unreadConn is a connection of which some bytes were read that nobody has used.
type unreadConn struct {
	net.Conn
	ctx    context.Context //nolint:containedctx // It is the connection's, as in net/http.
	unread []byte
}

func (c *unreadConn) context() context.Context { return c.ctx }

// Read implements [net.Conn].
func (c *unreadConn) Read(b []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.unread)
	if c.unread = c.unread[n:]; len(c.unread) == 0 {
		c.unread = nil
	}
	return n, nil
}

// NetConn returns the connection as it was accepted.
func (c *unreadConn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets net/http send an answer to the end before it closes the connection.
func (c *unreadConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// unreadTLSConn is an unreadConn whose handshake is done.
type unreadTLSConn struct{ *unreadConn }

// ConnectionState is where net/http gets [http.Request.TLS] from.
func (c unreadTLSConn) ConnectionState() tls.ConnectionState {
	return c.Conn.(*tls.Conn).ConnectionState()
}
