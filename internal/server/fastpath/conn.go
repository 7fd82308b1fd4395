package fastpath

import (
	"context"
	"crypto/tls"
	"errors"
	"log"
	"net"
	"net/http"
	"runtime/debug"
	"time"
)

// bufferSize is the length of the longest plain request.
const bufferSize = 2 << 10

// conn is a connection whose requests have all been plain so far.
type conn struct {
	net.Conn
	listener *listener
	template *http.Request // what all its requests have in common
	request  request
	timed    time.Time // when the deadlines were set
}

func newConn(l *listener, c net.Conn) *conn {
	ctx := context.Background()
	if l.server.BaseContext != nil {
		ctx = l.server.BaseContext(l)
	}
	ctx = context.WithValue(ctx, http.ServerContextKey, l.server)
	ctx = l.server.ConnContext(ctx, c)
	template := (&http.Request{RemoteAddr: c.RemoteAddr().String()}).WithContext(context.WithValue(ctx, http.LocalAddrContextKey, c.LocalAddr()))
	return &conn{Conn: c, listener: l, template: template}
}

// serve returns the connection for net/http to go on with, or nil when it is to be closed.
func (c *conn) serve() net.Conn {
	defer func() {
		if err := recover(); err != nil {
			c.logPanic(err)
		}
	}()
	secure, isTLS := c.Conn.(*tls.Conn)
	if isTLS && c.handshake(secure) != nil {
		return secure // It keeps the error. net/http logs that, and answers a client that speaks plain HTTP.
	}
	unread := c.answerAll()
	if unread == nil {
		return nil
	}
	rest := &unreadConn{Conn: c.Conn, ctx: c.template.Context(), unread: unread}
	if isTLS {
		return unreadTLSConn{rest}
	}
	return rest
}

// handshake has as much time as the header of a request.
func (c *conn) handshake(secure *tls.Conn) error {
	_ = c.SetDeadline(time.Now().Add(c.listener.server.ReadHeaderTimeout)) // The handshake returns the same error.
	if c.listener.isClosed() {
		return net.ErrClosed
	}
	if err := secure.HandshakeContext(c.template.Context()); err != nil {
		return err
	}
	state := secure.ConnectionState()
	c.template.TLS = &state
	return c.SetDeadline(time.Time{})
}

// answerAll answers requests. It returns what it has read and not answered, and nil when the connection is to be closed.
func (c *conn) answerAll() (unread []byte) {
	buf, got := make([]byte, bufferSize), 0
	_ = c.SetReadDeadline(time.Now().Add(c.listener.server.ReadHeaderTimeout)) // Read returns the same error.
	for {
		if got == 0 {
			if c.listener.isClosed() {
				return nil
			}
			got, _ = c.Read(buf) // TLS can return the last request together with an error, which the next Read repeats.
			if got == 0 {
				return nil
			}
			c.setState(http.StateActive)
		}
		r := &c.request
		r.Request = *c.template
		length, plain := r.parse(buf[:got])
		if !plain || !c.listener.atOnce(&r.Request) {
			return buf[:got]
		}
		if !c.answer(&r.Request) {
			return nil
		}
		got = copy(buf, buf[length:got])
		if got == 0 {
			c.setState(http.StateIdle)
		}
	}
}

// write sends a response, and sets the deadlines anew. Without TLS it does that once a second at most.
func (c *conn) write(head, body []byte, now time.Time) error {
	isTLS := c.template.TLS != nil
	if isTLS || now.Sub(c.timed) >= time.Second {
		c.timed = now
		_ = c.SetReadDeadline(now.Add(c.listener.server.IdleTimeout)) // Read and Write return the same error.
		_ = c.SetWriteDeadline(now.Add(c.listener.server.WriteTimeout))
	}
	_, err := c.Write(head)
	if err == nil && len(body) > 0 {
		_, err = c.Write(body)
	}
	if isTLS {
		_ = c.SetWriteDeadline(time.Time{}) // An idle connection writes, too: it answers a client's key update.
	}
	return err
}

func (c *conn) setState(state http.ConnState) {
	if c.listener.server.ConnState != nil {
		c.listener.server.ConnState(c.Conn, state)
	}
}

// logPanic logs the panic of a handler as net/http does.
func (c *conn) logPanic(err any) {
	if e, is := err.(error); is && errors.Is(e, http.ErrAbortHandler) {
		return
	}
	logf := log.Printf
	if c.listener.server.ErrorLog != nil {
		logf = c.listener.server.ErrorLog.Printf
	}
	logf("http: panic serving %v: %v\n%s", c.template.RemoteAddr, err, debug.Stack())
}

// answer has the handler answer a request. It returns false if the connection cannot be used any more.
func (c *conn) answer(r *http.Request) bool {
	w := responses.Get().(*response)
	defer w.release()
	w.conn, w.closes = c, r.Close
	c.listener.server.Handler.ServeHTTP(w, r)
	if !w.sent {
		w.send(w.body.Bytes())
	}
	return w.err == nil && !w.closes
}
