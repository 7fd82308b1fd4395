package fastpath

import (
	"context"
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
	if l.server.ConnContext != nil {
		ctx = l.server.ConnContext(ctx, c)
	}
	template := (&http.Request{RemoteAddr: c.RemoteAddr().String()}).WithContext(context.WithValue(ctx, http.LocalAddrContextKey, c.LocalAddr()))
	return &conn{Conn: c, listener: l, template: template}
}

// serve answers requests. It returns what it has read and not answered, and nil when the connection is to be closed.
func (c *conn) serve() (unread []byte) {
	defer func() {
		if err := recover(); err != nil {
			unread = nil
			c.logPanic(err)
		}
	}()
	buf, got := make([]byte, bufferSize), 0
	_ = c.SetReadDeadline(time.Now().Add(c.listener.server.ReadHeaderTimeout)) // Read returns the same error.
	for {
		if got == 0 {
			if c.listener.isClosed() {
				return nil
			}
			var err error
			if got, err = c.Read(buf); err != nil {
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

// extend sets the deadlines anew, once a second at most.
func (c *conn) extend(now time.Time) {
	if now.Sub(c.timed) < time.Second {
		return
	}
	c.timed = now
	_ = c.SetReadDeadline(now.Add(c.listener.server.IdleTimeout)) // Read and Write return the same error.
	_ = c.SetWriteDeadline(now.Add(c.listener.server.WriteTimeout))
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
