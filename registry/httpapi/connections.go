package httpapi

import (
	"container/list"
	"context"
	"errors"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// spareConnections are open beyond the limit at most. They are for probes: whoever looks
	// after the node must not take it for dead because it is full.
	spareConnections = 32

	// idleGrace is how long a connection stays that has nothing under way: a new one needs that
	// time to send its request, and with an old one the next request may be on its way.
	idleGrace = time.Second

	// silenceTimeout is how long a client may acknowledge nothing that it is sent. One whose
	// machine has vanished does not close its connections.
	silenceTimeout = time.Minute
)

// ConnectionRoom returns how many connections of clients the process can afford. Up to 1,024 of its file descriptors are reserved:
// a quarter for its own work, such as gossip, the journal and reloads, and the spare connections of two ports.
func ConnectionRoom() int {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return math.MaxInt32
	}
	limit := int(min(files.Cur, math.MaxInt32))
	return max(limit-min(limit/4+2*spareConnections, 1024), limit/4)
}

// connections are the open connections of a server. The limit costs idle ones first: one that
// comes when there is no room takes the place of the one that has been idle for longest. A
// listener that stopped to accept instead, as netutil.LimitListener does, would leave the
// health probes in the kernel's queue behind clients that only sit there.
type connections struct {
	areShort bool // see [ClientLimitOptions.ShortRequests]

	limit   int
	refused func() // is called for each request or connection that finds no room
	evicted atomic.Uint64
	spares  atomic.Int64 // open beyond the limit

	mu   sync.Mutex
	open int
	idle list.List // of *conn with no request under way, the longest idle first
	busy list.List // of the other *conn if areShort, the oldest request first
}

// conn is an open connection.
type conn struct {
	net.Conn
	all   *connections
	spare bool // beyond the limit

	reading atomic.Bool                        // a Read is under way
	look    atomic.Pointer[context.CancelFunc] // is called when it ends; nil without a watch

	// Guarded by all.mu.
	place  *list.Element // in all.idle or all.busy, nil in neither
	since  time.Time     // when it got that place
	closed bool
}

// Bound has a server keep to the limit on connections when it serves the listener that is
// returned. Over the limit the connection that has been idle for longest, a second at least,
// is closed for a new one; so it is when there is no file descriptor left. Where all are busy
// a few connections more are taken, and on them only probes and metrics are answered. A
// graceful stop does not wait for connections that have not sent anything. The listener may be
// wrapped by one for TLS.
func (cl *ClientLimits) Bound(s *http.Server, l net.Listener) net.Listener {
	s.ConnState = func(c net.Conn, state http.ConnState) {
		if own, ok := ownConn(c); ok {
			cl.conns.follow(own, state)
		}
	}
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if own, ok := ownConn(c); ok {
			return context.WithValue(ctx, connKey{}, own)
		}
		return ctx
	}
	s.RegisterOnShutdown(func() { time.AfterFunc(idleGrace, cl.conns.closeIdle) })
	if cl.conns.areShort {
		s.MaxHeaderBytes = maxShortHeader
		s.Handler = limitHandlers(s.Handler, cl.conns.limit)
	}
	return &boundListener{l, &cl.conns}
}

// ownConn finds the connection that Accept returned, also below others such as that of TLS.
func ownConn(c net.Conn) (own *conn, ok bool) {
	if upper, is := c.(interface{ NetConn() net.Conn }); is {
		return ownConn(upper.NetConn())
	}
	own, ok = c.(*conn)
	return own, ok
}

// connKey is where the context of a request has its *conn.
type connKey struct{}

// isSpare tells whether a request is on a connection beyond the limit.
func (cl *ClientLimits) isSpare(r *http.Request) bool {
	if cl.conns.spares.Load() == 0 {
		return false
	}
	own, ok := r.Context().Value(connKey{}).(*conn)
	return ok && own.spare
}

// lookInterval is how often somebody looks whether the client of a watch is still there when
// net/http does not.
const lookInterval = 5 * time.Second

// untilLook returns a context that ends when it is time to look whether the client is still there.
// While a request is served net/http reads from the connection, which ends the request's context
// with the client; but it stops when the client has sent one more byte.
func (c *conn) untilLook(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, look := context.WithCancel(ctx)
	c.look.Store(&look)
	cancel := func() {
		c.look.Store(nil)
		look()
	}
	if c.reading.Load() {
		return ctx, cancel
	}
	timer := time.AfterFunc(lookInterval, look)
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// Read implements [net.Conn].
func (c *conn) Read(b []byte) (int, error) {
	c.reading.Store(true)
	n, err := c.Conn.Read(b)
	c.reading.Store(false) // before look is loaded: untilLook does both the other way round
	if look := c.look.Load(); look != nil {
		(*look)()
	}
	return n, err
}

// boundListener takes connections as long as there is room.
type boundListener struct {
	net.Listener
	all *connections
}

// Accept implements [net.Listener].
func (l *boundListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
				l.all.evict() // the server tries again in a moment
			}
			return nil, err
		}
		if taken := l.all.take(c); taken != nil {
			giveUpAfter(c, silenceTimeout)
			return taken, nil
		}
		l.all.refused()
		c.Close()
	}
}

// take makes room for a connection and returns it, nil when there is none.
func (s *connections) take(c net.Conn) *conn {
	if s.count() >= s.limit {
		s.evict()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	own := &conn{Conn: c, all: s, spare: s.open >= s.limit}
	if own.spare {
		if s.open >= s.limit+spareConnections {
			return nil
		}
		s.spares.Add(1)
	}
	s.open++
	s.restLocked(own)
	return own
}

// evict closes the connection that has been idle for longest, if that is long enough. Where requests are short, it always closes one.
func (s *connections) evict() {
	var victim *conn
	if s.areShort {
		victim = s.oldestOfLargestClient()
	} else {
		victim = s.longestIdle(time.Now())
	}
	if victim != nil {
		s.evicted.Add(1)
		victim.Close()
	}
}

// closeIdle closes the connections that have been idle for a moment. When a server stops, net/http
// closes those that have had a request, and waits 5 s for the first request of the others.
func (s *connections) closeIdle() {
	now := time.Now()
	for c := s.longestIdle(now); c != nil; c = s.longestIdle(now) {
		c.Close()
	}
}

func (s *connections) longestIdle(now time.Time) *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	front := s.idle.Front()
	if front == nil || now.Sub(front.Value.(*conn).since) < idleGrace {
		return nil
	}
	return front.Value.(*conn)
}

// follow notes whether a connection has a request under way.
func (s *connections) follow(c *conn, state http.ConnState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case c.closed:
	case state == http.StateActive:
		s.unlistLocked(c)
		if s.areShort {
			c.since = time.Now()
			c.place = s.busy.PushBack(c)
		}
	case state == http.StateIdle:
		s.unlistLocked(c)
		s.restLocked(c)
	}
}

func (s *connections) restLocked(c *conn) {
	c.since = time.Now()
	c.place = s.idle.PushBack(c)
}

func (s *connections) unlistLocked(c *conn) {
	if c.place != nil {
		s.idle.Remove(c.place) // A list ignores the elements of another.
		s.busy.Remove(c.place)
		c.place = nil
	}
}

func (s *connections) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open
}

// drop notes that a connection is being closed.
func (s *connections) drop(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true
	s.open--
	s.unlistLocked(c)
	if c.spare {
		s.spares.Add(-1)
	}
}

// Close implements [net.Conn].
func (c *conn) Close() error {
	c.all.drop(c)
	return c.Conn.Close()
}

// CloseWrite lets net/http send an answer to the end before it closes the connection.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// probesFirst refuses what is no probe on connections beyond the limit.
func (a *api) probesFirst(next http.Handler) http.Handler {
	cl := a.opts.ClientLimits
	if cl == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !cl.isSpare(r) {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Connection", "close") // leave room for the next
		if r.ContentLength != 0 {             // net/http waits for the body, also if nobody reads it.
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(idleGrace)) // The fast path has none, and needs none.
		}
		if isProbe(r.URL.Path) {
			next.ServeHTTP(w, r)
			return
		}
		a.writeRefusal(w, cl.refuse(LimitConnections, "too many connections are open (max-connections)"))
	})
}

// isProbe tells whether a path is for those who look after the node.
func isProbe(path string) bool {
	first, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	return slices.Contains([]string{"livez", "readyz", "health", "metrics"}, first)
}
