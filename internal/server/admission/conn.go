package admission

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"rollcall/internal/model/pki"
)

const (
	// maxWait is how long a handshake waits for its turn.
	maxWait = 20 * time.Second
	// finishTime is how long the rest of a handshake may take after a wait.
	finishTime = 10 * time.Second
)

var errNoTurn = errors.New("the client did not get a turn, because too many handshakes are waiting")

// A Conn is a connection of [Queue.Listen].
type Conn struct {
	net.Conn
	queue    *Queue
	isAgent  bool
	hasTurn  atomic.Bool
	isHungUp atomic.Bool
	isClosed atomic.Bool

	// Guarded by queue.mu.
	place    *list.Element
	queuedAt time.Time
}

// Admit returns when the server may answer a ClientHello. The turn ends with the first bytes of that answer, so a slow client holds none.
func (c *Conn) Admit(hello *tls.ClientHelloInfo) error {
	c.isAgent = slices.Contains(hello.SupportedProtos, pki.AgentProtocol)
	if !c.queue.enter(c) {
		return nil
	}
	_, err := c.Conn.Read(make([]byte, 1)) // The client sends nothing now. So this ends with the connection, at maxWait, or with the turn.
	c.queue.leave(c)
	if !c.hasTurn.Load() || !errors.Is(err, os.ErrDeadlineExceeded) {
		c.endTurn()
		return errNoTurn
	}
	return c.SetDeadline(time.Now().Add(finishTime))
}

func (c *Conn) endTurn() {
	if c.hasTurn.Swap(false) {
		c.queue.endTurn()
	}
}

func (c *Conn) interruptRead() {
	_ = c.SetReadDeadline(time.Unix(1, 0)) // An error means that the connection is closed, which ends a Read too.
}

// IsAgent reports whether the client has said in its handshake that it is an agent. No proxy that speaks HTTP lies in between then.
func (c *Conn) IsAgent() bool { return c.isAgent }

// HangUp makes the server close the connection, after the response if a request is in progress. It reports whether it was still open.
func (c *Conn) HangUp() (wasOpen bool) {
	wasOpen = !c.isClosed.Load()
	c.isHungUp.Store(true)
	c.interruptRead()
	return wasOpen
}

// Read implements [net.Conn].
func (c *Conn) Read(b []byte) (int, error) {
	if c.isHungUp.Load() {
		return 0, io.EOF
	}
	return c.Conn.Read(b)
}

// Write implements [net.Conn].
func (c *Conn) Write(b []byte) (int, error) {
	c.endTurn()
	return c.Conn.Write(b)
}

// Close implements [net.Conn].
func (c *Conn) Close() error {
	c.isClosed.Store(true)
	c.endTurn()
	return c.Conn.Close()
}

// NetConn returns the connection as it was accepted.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// connKey is where the context of a request has its *Conn.
type connKey struct{}

// rememberConns lets [ConnOf] find the connections of a server's requests.
func rememberConns(server *http.Server) {
	previous := server.ConnContext
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if previous != nil {
			ctx = previous(ctx, c)
		}
		for {
			switch upper := c.(type) {
			case *Conn:
				return context.WithValue(ctx, connKey{}, upper)
			case interface{ NetConn() net.Conn }:
				c = upper.NetConn()
			default:
				return ctx
			}
		}
	}
}

// ConnOf returns the connection of a request, or nil if it has not come through a queue.
func ConnOf(r *http.Request) *Conn {
	c, _ := r.Context().Value(connKey{}).(*Conn)
	return c
}
