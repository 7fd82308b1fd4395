package httpapi

import (
	"bufio"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const shortLimit = 4

// inShortServer runs a test with a server whose /metrics hangs until the test ends. It counts these requests.
func inShortServer(t *testing.T, test func(t *testing.T, l *pipes, scrapes *atomic.Int64)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var scrapes atomic.Int64
		server := NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/metrics" {
				scrapes.Add(1)
				<-t.Context().Done()
			}
		}), slog.New(slog.DiscardHandler))
		l := &pipes{make(chan net.Conn), make(chan error), make(chan struct{})}
		limited := NewClientLimits(ClientLimitOptions{Connections: shortLimit, ShortRequests: true}).Bound(server, l)
		go func() { _ = server.Serve(limited) }() // It ends with Close.
		t.Cleanup(func() {
			server.Close()
			time.Sleep(time.Second) // net/http lingers after a refusal.
		})
		test(t, l, &scrapes)
	})
}

// addressedPipe is a pipe from a client with an address.
type addressedPipe struct {
	net.Conn
	ip string
}

func (p addressedPipe) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(p.ip)} }

// sendFrom connects from an address, sends a text, and reads nothing.
func (l *pipes) sendFrom(t *testing.T, ip, text string) *host {
	t.Helper()
	server, client := net.Pipe()
	l.conns <- addressedPipe{server, ip}
	t.Cleanup(func() { client.Close() })
	if text != "" {
		go fmt.Fprint(client, text)
	}
	time.Sleep(time.Millisecond)
	return &host{t, client, bufio.NewReader(client)}
}

func TestStalledClientDisplacesOnlyItself(t *testing.T) {
	for name, text := range map[string]string{
		"nothing":         "",
		"half a header":   "GET /readyz HTTP/1.1\r\nHo",
		"no body":         "GET /readyz HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n",
		"unread response": "GET /readyz HTTP/1.1\r\nHost: x\r\n\r\n",
		"endless scrape":  "GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			inShortServer(t, func(t *testing.T, l *pipes, scrapes *atomic.Int64) {
				t.Helper()
				early := l.sendFrom(t, "10.0.0.1", "")
				for i := range 100 {
					l.sendFrom(t, fmt.Sprintf("2001:db8::%d", i), text)
				}
				early.want("/readyz", http.StatusOK)
				l.sendFrom(t, "10.0.0.2", "").want("/readyz", http.StatusOK)
				l.sendFrom(t, "2001:db8::1", "").want("/readyz", http.StatusOK)
				if scrapes.Load() > shortLimit {
					t.Errorf("%d scrapes run", scrapes.Load())
				}
			})
		})
	}
}

func TestShortRequestsHaveSmallHeaders(t *testing.T) {
	inShortServer(t, func(t *testing.T, l *pipes, _ *atomic.Int64) {
		t.Helper()
		client := l.sendFrom(t, "10.0.0.1", "GET /readyz HTTP/1.1\r\nHost: x\r\n"+strings.Repeat("A: b\r\n", 20_000)+"\r\n")
		line, err := client.r.ReadString('\n')
		if !strings.Contains(line, " 431 ") {
			t.Errorf("%q, %v", line, err)
		}
	})
}
