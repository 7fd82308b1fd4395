package httpapi

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"rollcall/registry"
)

// A node is paused while requests arrive, and while their clients do what they do.
func TestAbandonedWrites(t *testing.T) {
	t.Parallel()
	waits := func(net.Conn) {}
	closes := func(c net.Conn) { c.Close() }
	halfCloses := func(c net.Conn) { _ = c.(*net.TCPConn).CloseWrite() }
	resets := func(c net.Conn) { _ = c.(*net.TCPConn).SetLinger(0); c.Close() }
	const long = staleAfter + 100*time.Millisecond
	for name, c := range map[string]struct {
		request string
		client  func(net.Conn)
		pause   time.Duration
		useTLS  bool
		applied bool
	}{
		"set":                 {"PUT /v2/keys/k?value=new", closes, long, false, false},
		"delete":              {"DELETE /v2/keys/k", closes, long, false, false},
		"create in order":     {"POST /v2/keys/d?value=new", closes, long, false, false},
		"registration":        {"PUT /v2/keys/gone?value=v&ttl=60", closes, long, false, false},
		"heartbeat":           {"PUT /v2/keys/k?value=old&ttl=60", closes, long, false, true},
		"reset":               {"PUT /v2/keys/k?value=new", resets, 0, false, false},
		"TLS":                 {"PUT /v2/keys/k?value=new", closes, 0, true, false},
		"patient client":      {"PUT /v2/keys/k?value=new", waits, long, false, true},
		"patient TLS client":  {"PUT /v2/keys/k?value=new", waits, long, true, true},
		"nc, without a pause": {"PUT /v2/keys/k?value=new", halfCloses, 0, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := registry.New(registry.Options{})
			if _, err := store.Put("/k", registry.PutOptions{Value: "old", TTL: time.Minute}); err != nil {
				t.Fatal(err)
			}
			api, arrived, wake, status := New(store, Options{}), make(chan struct{}), make(chan struct{}), make(chan int)
			server := NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				close(arrived)
				<-wake
				w := httptest.NewRecorder()
				api.ServeHTTP(w, r)
				status <- w.Code
			}), slog.New(slog.DiscardHandler))
			conn := dialBound(t, server, c.useTLS)
			out := bufio.NewWriter(conn)
			fmt.Fprintf(out, "%s HTTP/1.1\r\nHost: node\r\n\r\n", c.request)
			if err := out.Flush(); err != nil {
				t.Fatal(err)
			}
			<-arrived
			c.client(conn)
			time.Sleep(c.pause)
			close(wake)
			if code := <-status; (code < 300) != c.applied {
				t.Errorf("status %d, want the write applied: %v", code, c.applied)
			}
		})
	}
}

// dialBound serves until the test ends, and returns a client's connection.
func dialBound(t *testing.T, server *http.Server, useTLS bool) net.Conn {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	if l = NewClientLimits(ClientLimitOptions{}).Bound(server, l); !useTLS {
		serveOn(t, server, l)
		return conn
	}
	identity := httptest.NewTLSServer(nil)
	defer identity.Close()
	serveOn(t, server, tls.NewListener(l, identity.TLS))
	trust := identity.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	trust.ServerName = "example.com"
	return tls.Client(conn, trust)
}
