package fastpath

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/security/tlsfiles/tlstest"
)

// sides are the TLS settings of a server, and of a client with a certificate.
type sides struct{ server, client *tls.Config }

func newSides(t *testing.T) sides {
	t.Helper()
	ca := tlstest.NewCA(t, "a")
	pair := ca.Issue(t, tlstest.Cert{})
	cert, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	server := &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequestClientCert, NextProtos: []string{"http/1.1"}}
	client := tlstest.NewClient(t, ca, ca.Issue(t, tlstest.Cert{Client: true})).Conf
	client.ServerName = "127.0.0.1"
	client.NextProtos = []string{"h2", "http/1.1"}
	return sides{server: server, client: client}
}

func (s sides) dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	return tls.Client(dial(t, addr), s.client)
}

// The answers also tell what the handler knows of the handshake.
func TestSameAnswersWithTLS(t *testing.T) {
	s := newSides(t)
	fast := serve(t, true, &http.Server{TLSConfig: s.server, Handler: http.HandlerFunc(echo)})
	plain := serve(t, false, &http.Server{TLSConfig: s.server, Handler: http.HandlerFunc(echo)})
	compareAnswers(t, 50, func() net.Conn { return s.dial(t, fast) }, func() net.Conn { return s.dial(t, plain) })
}

func TestStopWithTLS(t *testing.T) {
	s := newSides(t)
	checkStop(t, s.server, s.dial)
}

// A failed handshake gets net/http's answer and log line.
func TestFailedHandshakes(t *testing.T) {
	s := newSides(t)
	for name, tt := range map[string]struct {
		sent, answer, logged string
		timeout              time.Duration
	}{
		"plain HTTP":       {heartbeat, "HTTP/1.0 400 Bad Request", "client sent an HTTP request to an HTTPS server", time.Minute},
		"another protocol": {"SSH-2.0-OpenSSH_9.2\r\n", "", "does not look like a TLS handshake", time.Minute},
		"silence":          {"", "", "i/o timeout", 50 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			lines := make(chan string, 1)
			logger := log.New(writer(func(b []byte) { lines <- string(b) }), "", 0)
			c := dial(t, serve(t, true, &http.Server{TLSConfig: s.server, ReadHeaderTimeout: tt.timeout, ErrorLog: logger}))
			defer c.Close()
			fmt.Fprint(c, tt.sent)
			if got, _, _ := strings.Cut(readAll(t, c), "\r\n"); got != tt.answer {
				t.Errorf("the answer is %q, want %q", got, tt.answer)
			}
			if got := <-lines; !strings.HasPrefix(got, "http: TLS handshake error from 127.0.0.1:") || !strings.Contains(got, tt.logged) {
				t.Errorf("the log says %q", got)
			}
		})
	}
}

// A connection has one context, before and after it goes to net/http.
func TestContextStays(t *testing.T) {
	type countKey struct{}
	s := newSides(t)
	addr := serve(t, true, &http.Server{
		TLSConfig: s.server,
		ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
			return context.WithValue(ctx, countKey{}, new(int))
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			count := r.Context().Value(countKey{}).(*int)
			*count++
			_, isFast := w.(*response)
			fmt.Fprintf(w, "request %d, fast %v", *count, isFast)
		}),
	})
	got := talk(t, s.dial(t, addr), heartbeat+"GET /slow HTTP/1.1\r\nHost: a\r\n\r\n")
	if !strings.Contains(got, "request 1, fast true") || !strings.Contains(got, "request 2, fast false") {
		t.Errorf("the answers are %q", got)
	}
}

// heldConn collects what is written once it is held.
type heldConn struct {
	net.Conn
	isHeld bool
	held   []byte
}

func (c *heldConn) Write(b []byte) (int, error) {
	if !c.isHeld {
		return c.Conn.Write(b)
	}
	c.held = append(c.held, b...)
	return len(b), nil
}

// A request can arrive together with the end of its connection, as at a node that was paused. With TLS 1.2, one Read returns both.
func TestRequestWithCloseNotify(t *testing.T) {
	s := newSides(t)
	s.client.MaxVersion = tls.VersionTLS12
	raw := &heldConn{Conn: dial(t, serve(t, true, &http.Server{TLSConfig: s.server, Handler: http.HandlerFunc(echo)}))}
	defer raw.Close()
	c := tls.Client(raw, s.client)
	if err := c.HandshakeContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	raw.isHeld = true
	fmt.Fprint(c, heartbeat)
	errClose := c.CloseWrite()
	errDeadline := raw.SetWriteDeadline(time.Time{}) // CloseWrite leaves one that has passed.
	_, errWrite := raw.Conn.Write(raw.held)
	if err := errors.Join(errClose, errDeadline, errWrite); err != nil {
		t.Fatal(err)
	}
	if got := readAll(t, c); !strings.HasPrefix(got, "HTTP/1.1 200 OK") {
		t.Errorf("the answer is %q", got)
	}
}

// An idle connection can write what TLS itself has to say, and ends after the server's limit.
func TestIdleWithTLS(t *testing.T) {
	s := newSides(t)
	s.client.Time = time.Now().UTC // The certificate is not valid in virtual time.
	synctest.Test(t, func(t *testing.T) {
		server := &http.Server{Handler: http.HandlerFunc(echo), ReadHeaderTimeout: time.Second, WriteTimeout: time.Second, IdleTimeout: time.Hour}
		near, far := net.Pipe()
		defer near.Close()
		accepted := tls.Server(far, s.server)
		Listen(server, nil, isAtOnce).(*listener).serve(accepted)
		answers := begin(t, tls.Client(near, s.client), "/")
		status(t, answers)
		began := time.Now()
		time.AfterFunc(time.Minute, func() { fmt.Fprint(accepted, "late") })
		if got := readAll(t, answers); got != "late" || time.Since(began) != time.Hour {
			t.Errorf("got %q, and the end after %v", got, time.Since(began))
		}
	})
}
