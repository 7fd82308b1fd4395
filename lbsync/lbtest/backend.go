package lbtest

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/lbsync/lbtest/ports"
)

// Backend is a web server that answers with its name.
type Backend struct {
	// Addr is HOST:PORT.
	Addr   string
	latest atomic.Int64 // Unix time in nanoseconds
}

// LastRequest is when it has answered last.
func (b *Backend) LastRequest() time.Time { return time.Unix(0, b.latest.Load()) }

// NewBackend starts a Backend on an IP of 127.0.0.0/8 and a free port. It ends with the test.
func NewBackend(t *testing.T, name, ip string) *Backend {
	t.Helper()
	var b Backend
	b.Addr = serve(t, listenAlone(t, ip), func(w http.ResponseWriter, _ *http.Request) {
		b.latest.Store(time.Now().UnixNano())
		_, _ = io.WriteString(w, name) // The test sees what is missing.
	})
	return &b
}

// Serve starts a web server that ends with the test, and returns its address.
func Serve(t *testing.T, addr string, handler http.HandlerFunc) string {
	t.Helper()
	if ip, isAnyPort := strings.CutSuffix(addr, ":0"); isAnyPort && strings.HasPrefix(ip, "127.") {
		return serve(t, listenAlone(t, ip), handler)
	}
	var lc net.ListenConfig
	listener, err := lc.Listen(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return serve(t, listener, handler)
}

// listenAlone listens on a free port that no registry of the test can have on 127.0.0.1: lbsync takes no host on the registry's port.
func listenAlone(t *testing.T, ip string) net.Listener {
	t.Helper()
	var lc net.ListenConfig
	for {
		listener, err := lc.Listen(t.Context(), "tcp", net.JoinHostPort(ip, "0"))
		if err != nil {
			t.Fatal(err)
		}
		if ip == "127.0.0.1" {
			return listener
		}
		_, port, _ := net.SplitHostPort(listener.Addr().String())
		if reserved, err := lc.Listen(t.Context(), "tcp", "127.0.0.1:"+port); err == nil {
			t.Cleanup(func() { _ = reserved.Close() })
			return listener
		}
		_ = listener.Close() // Another port may be free on both.
	}
}

func serve(t *testing.T, listener net.Listener, handler http.HandlerFunc) string {
	t.Helper()
	server := &httptest.Server{Listener: listener, Config: &http.Server{ReadHeaderTimeout: time.Minute, Handler: handler}}
	server.Start()
	t.Cleanup(server.Close)
	return listener.Addr().String()
}

// FreePort returns a port of 127.0.0.1 that nothing listens on.
func FreePort(t *testing.T) string {
	t.Helper()
	port, err := ports.Free(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return strconv.Itoa(int(port))
}

// Get asks for / at 127.0.0.1:port on a new connection, and returns the answer's body, or "" and the status or error.
func Get(ctx context.Context, port string, header ...string) (body, trouble string) {
	host := ""
	if len(header) > 0 {
		host = header[0]
	}
	return get(ctx, port, 2*time.Second, host)
}

// StartGet is [Get] in the background, for a request that a host keeps open. It delivers the body, or the status or error.
func StartGet(t *testing.T, port string) <-chan string {
	t.Helper()
	answer := make(chan string, 1)
	go func() {
		body, trouble := get(t.Context(), port, time.Hour, "")
		answer <- body + trouble
	}()
	return answer
}

// get is Get with a time-out; an empty host is that of the address.
func get(ctx context.Context, port string, timeout time.Duration, host string) (body, trouble string) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:"+port+"/", http.NoBody)
	if err != nil {
		return "", err.Error()
	}
	req.Close = true
	req.Host = host
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err.Error()
	}
	defer func() { _ = resp.Body.Close() }() // It has been read.
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return "", resp.Status
	}
	return string(text), ""
}

// answerLimit only ends a request that hangs.
const answerLimit = 10 * time.Second

// Answers asks so many times and returns who answered how often; trouble counts under its text.
func Answers(ctx context.Context, port string, times int) map[string]int {
	seen := map[string]int{}
	for range times {
		body, trouble := get(ctx, port, answerLimit, "")
		seen[body+trouble]++
	}
	return seen
}

// Only tells whether ten requests in a row are answered by those who are named, and by each of them.
func Only(ctx context.Context, port string, who ...string) bool {
	missing := slices.Clone(who)
	for range 10 {
		body, trouble := get(ctx, port, answerLimit, "")
		if !slices.Contains(who, body+trouble) {
			return false
		}
		missing = slices.DeleteFunc(missing, func(name string) bool { return name == body+trouble })
	}
	return len(missing) == 0
}

// Eventually waits until ok holds, and fails the test after limit. It polls every 10 ms, and down to every 100 ms if ok is expensive, so that
// waiting tests leave the CPU to what they wait for.
func Eventually(t *testing.T, limit time.Duration, what string, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(limit)
	for began := time.Now(); !ok(); began = time.Now() {
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s", limit, what)
		}
		time.Sleep(min(max(4*time.Since(began), 10*time.Millisecond), 100*time.Millisecond))
	}
}
