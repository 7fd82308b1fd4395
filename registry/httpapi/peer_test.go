package httpapi

import (
	"bufio"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/registry"
)

// peerWatches is the limit of watches in these tests.
const peerWatches = 50

// dialer makes connections to a server that keeps its limits on them.
type dialer func(t *testing.T) net.Conn

// inBothWays runs a test with a server that speaks plain HTTP, and with one that speaks TLS.
func inBothWays(t *testing.T, test func(t *testing.T, store *registry.Store, dial dialer)) {
	t.Helper()
	for _, way := range []string{"TCP", "TLS"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			store := registry.New(registry.Options{Limits: registry.Limits{Watches: peerWatches}})
			g := NewClientLimits(ClientLimitOptions{WatchesPerClient: peerWatches})
			server := NewServer(New(store, Options{ClientLimits: g}), slog.New(slog.DiscardHandler))
			l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			addr := l.Addr().String()
			l = g.Bound(server, l)
			encrypt := func(c net.Conn) net.Conn { return c }
			if way == "TLS" {
				identity := httptest.NewTLSServer(nil) // has a certificate, and clients that trust it
				defer identity.Close()
				l = tls.NewListener(l, identity.TLS)
				trust := identity.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
				trust.ServerName = "example.com"
				encrypt = func(c net.Conn) net.Conn { return tls.Client(c, trust) }
			}
			serveOn(t, server, l)
			test(t, store, func(t *testing.T) net.Conn {
				t.Helper()
				c, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { c.Close() })
				return encrypt(c)
			})
		})
	}
}

// beginWatch sends a request on a connection that waits, and then what comes after it.
func beginWatch(t *testing.T, c net.Conn, query, after string) *bufio.Reader {
	t.Helper()
	if _, err := io.WriteString(c, "GET /v2/keys/a?wait=true"+query+" HTTP/1.1\r\nHost: example.com\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	r := bufio.NewReader(c)
	for line := ""; line != "\r\n"; {
		var err error
		if line, err = r.ReadString('\n'); err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(line, "HTTP/") && line != "HTTP/1.1 200 OK\r\n" {
			t.Fatalf("a watch is refused: %s", line)
		}
	}
	if _, err := io.WriteString(c, after); err != nil {
		t.Fatal(err)
	}
	return r
}

// Clients that leave make room for others within seconds, also if they have sent more than
// their request: net/http alone does not see those go.
func TestWatchesEndWithTheirClients(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	inBothWays(t, func(t *testing.T, store *registry.Store, dial dialer) {
		t.Helper()
		for range 2 {
			conns := make([]net.Conn, peerWatches)
			for i := range conns {
				conns[i] = dial(t)
				beginWatch(t, conns[i], []string{"", "&stream=true"}[i%2], "G")
			}
			if got := store.Stats().Watchers; got != len(conns) {
				t.Fatalf("%d watches, want %d", got, len(conns))
			}
			for _, c := range conns {
				c.Close()
			}
			waitFor(t, "the watches end", func() bool { return store.Stats().Watchers == 0 })
		}
	})
}

// A client may send its next request while a watch waits. It gets both answers in order.
func TestRequestAfterAWatch(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	inBothWays(t, func(t *testing.T, store *registry.Store, dial dialer) {
		t.Helper()
		r := beginWatch(t, dial(t), "", "GET /v2/keys/a HTTP/1.1\r\nHost: example.com\r\nConnection: close\r\n\r\n")
		<-time.After(lookInterval + time.Second) // the client is there, and a look at it changes nothing
		put(t, store, "/a", "1")
		answers, err := io.ReadAll(r)
		event := strings.Index(string(answers), `{"action":"set"`)
		read := strings.Index(string(answers), `{"action":"get"`)
		if err != nil || event < 0 || read < event {
			t.Errorf("%q, %v", answers, err)
		}
	})
}

// A client that says that it sends no more has left, as for etcd: its watch ends without an event.
func TestHalfClosedWatchEnds(t *testing.T) {
	t.Parallel()
	inBothWays(t, func(t *testing.T, store *registry.Store, dial dialer) {
		t.Helper()
		for _, after := range []string{"", "G"} {
			c := dial(t)
			r := beginWatch(t, c, "", after)
			if err := c.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
				t.Fatal(err)
			}
			if _, isTLS := c.(*tls.Conn); isTLS { // that was for TLS alone
				if err := c.(*tls.Conn).NetConn().(*net.TCPConn).CloseWrite(); err != nil {
					t.Fatal(err)
				}
			}
			waitFor(t, "the watch ends", func() bool { return store.Stats().Watchers == 0 })
			if body, err := r.ReadString('\n'); err != nil || body != "0\r\n" {
				t.Errorf("after %q: %q, %v", after, body, err)
			}
		}
	})
}
