package transport

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

const (
	// burst is how many responses a request sees go by before it opens a further connection. Then the node is quick, and the
	// agent has many requests.
	burst = 4
	// A shared endpoint gets sharedDials connections in a row without a response, because the next may lead to a node that works. Then the
	// pauses grow by sharedInterval, up to patiencePerNode, because a node that wakes has to work through all connections that have come.
	sharedDials    = 4
	sharedInterval = time.Second
)

var errNotNeeded = errors.New("the request needs no new connection any more")

// An endpoint is what the transport knows about the connections to one URL.
type endpoint struct {
	requests   int            // in progress
	responses  int            // so far
	conns      int            // open or being dialed
	unanswered map[*conn]bool // the ones of these that have received nothing
	isShared   bool
	dials      int       // since the latest response or refused dial
	dialedAt   time.Time // most recently
}

// A request is in progress. Its context has it under requestKey.
type request struct {
	endpoint        *endpoint
	responsesBefore int // of the endpoint
	hasConn         bool
	hasEnded        bool
}

func (r *request) needsConn() bool { return !r.hasConn && !r.hasEnded }

// end may be called again.
func (r *request) end() {
	if !r.hasEnded {
		r.hasEnded = true
		r.endpoint.requests--
	}
}

type requestKey struct{}

// admits reports whether a request may open a connection now.
func (e *endpoint) admits(r *request) bool {
	if e.isShared {
		pause := time.Duration(e.dials+1-sharedDials) * sharedInterval
		return time.Since(e.dialedAt) >= min(pause, patiencePerNode)
	}
	return e.conns == 0 || len(e.unanswered) == 0 && e.responses-r.responsesBefore >= burst
}

func (e *endpoint) noteResponse(isShared bool) {
	e.responses++
	e.dials = 0
	e.isShared = e.isShared || isShared
}

func (e *endpoint) abortHandshakes() {
	for c := range e.unanswered {
		if c.Conn != nil {
			_ = c.Conn.Close() // Its handshake fails, and net/http calls Close.
		}
	}
}

// dialIfNeeded is called by net/http for each request that finds no idle connection. The request takes the first one that becomes free,
// and a dial outlasts its request.
func (t *Transport) dialIfNeeded(ctx context.Context, network, address string) (net.Conn, error) {
	r := ctx.Value(requestKey{}).(*request)
	c := &conn{transport: t, endpoint: r.endpoint}
	if err := t.awaitNeed(r, c); err != nil {
		return nil, err
	}
	dialed, err := t.dial(ctx, network, address)
	if err != nil {
		failure, _ := errors.AsType[net.Error](err)
		isUnanswered := ctx.Err() != nil || failure != nil && failure.Timeout()
		t.update(func() {
			if !isUnanswered { // A refusal costs no node anything. All dials that are under way reach one that wakes.
				r.endpoint.dials = 0
			}
			c.forgetLocked()
		})
		return nil, err
	}
	_ = dialed.SetReadDeadline(time.Now().Add(t.patience)) // net/http would wait a minute for a proxy.
	t.update(func() { c.Conn = dialed })
	return c, nil
}

// awaitNeed returns when the endpoint admits a connection for a request, and counts it.
func (t *Transport) awaitNeed(r *request, c *conn) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := r.endpoint
	for r.needsConn() && !e.admits(r) {
		changed := t.changed
		t.mu.Unlock()
		select {
		case <-changed:
		case <-time.After(sharedInterval):
		}
		t.mu.Lock()
	}
	if !r.needsConn() {
		return errNotNeeded
	}
	e.conns++
	e.unanswered[c] = true
	e.dials++
	e.dialedAt = time.Now()
	return nil
}

// A conn tells its endpoint when it has received something, and when it ends.
type conn struct {
	net.Conn  // nil during the dial
	transport *Transport
	endpoint  *endpoint
	answered  sync.Once
	closed    sync.Once
}

// Read implements [net.Conn].
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.answered.Do(c.noteAnswer)
	}
	return n, err
}

func (c *conn) noteAnswer() {
	_ = c.SetReadDeadline(time.Time{}) // If the connection is broken, its next use says so.
	c.transport.update(func() { delete(c.endpoint.unanswered, c) })
}

// Close implements [net.Conn].
func (c *conn) Close() error {
	c.closed.Do(func() {
		var wasUsed bool
		c.transport.update(func() {
			wasUsed = !c.endpoint.unanswered[c]
			c.forgetLocked()
		})
		if wasUsed {
			c.transport.OnClose()
		}
	})
	return c.Conn.Close()
}

func (c *conn) forgetLocked() {
	c.endpoint.conns--
	delete(c.endpoint.unanswered, c)
}
