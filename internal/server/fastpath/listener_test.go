package fastpath

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"
)

// serve runs a server with a handler until the test ends, on the fast path or by net/http alone.
func serve(t *testing.T, fast bool, server *http.Server) (addr string) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if server.TLSConfig != nil {
		l = tls.NewListener(l, server.TLSConfig.Clone())
	}
	server.WriteTimeout, server.IdleTimeout = 10*time.Second, 10*time.Second
	if server.ReadHeaderTimeout == 0 {
		server.ReadHeaderTimeout = 10 * time.Second
	}
	if server.ErrorLog == nil {
		server.ErrorLog = log.New(io.Discard, "", 0)
	}
	addr = l.Addr().String()
	if fast {
		l = Listen(server, l, isAtOnce)
	}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	t.Cleanup(func() {
		_ = server.Close()
		if err := <-ended; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
	return addr
}

func isAtOnce(r *http.Request) bool {
	if r.Method == http.MethodPost {
		return r.URL.Path == "/check-in"
	}
	return !strings.HasPrefix(r.URL.Path, "/slow")
}

// echo answers with all that it sees of a request.
func echo(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	switch r.URL.Path {
	case "/":
		w.Header().Set("Content-Length", "4")
	case "/a":
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Connection", "close")
	case "/v2/keys/a":
		w.WriteHeader(http.StatusNotFound)
	}
	if r.URL.Path == "/" {
		fmt.Fprint(w, "root")
		return
	}
	fmt.Fprintf(w, "%s %s %q %q %d ", r.Method, r.RequestURI, r.Host, r.Header, r.ContentLength)
	fmt.Fprintf(w, "%v %v %v ", r.TransferEncoding, r.Close, r.TLS != nil)
	if r.TLS != nil {
		fmt.Fprintf(w, "%s %x ", r.TLS.NegotiatedProtocol, r.TLS.PeerCertificates[0].SerialNumber)
	}
	fmt.Fprintf(w, "%q %v", body, err)
}

// talk sends texts, with a pause between two, ends its side of the connection, and returns all that comes back.
func talk(t *testing.T, c net.Conn, texts ...string) string {
	t.Helper()
	defer c.Close()
	for i, text := range texts {
		if i > 0 {
			time.Sleep(10 * time.Millisecond) // So that it arrives as a part of its own.
		}
		if _, err := io.WriteString(c, text); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	return readAll(t, c)
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

var date = regexp.MustCompile(`(?i)(date: ).* GMT`)

// readAll returns all that comes until the server closes the connection, without the time of day.
func readAll(t *testing.T, c io.Reader) string {
	t.Helper()
	answer, err := io.ReadAll(c)
	if err != nil {
		t.Fatal(err)
	}
	return date.ReplaceAllString(string(answer), "${1}now")
}

// A client gets the same answers to whatever it sends, byte for byte, with and without the fast path.
func TestSameAnswers(t *testing.T) {
	fast, plain := serve(t, true, &http.Server{Handler: http.HandlerFunc(echo)}), serve(t, false, &http.Server{Handler: http.HandlerFunc(echo)})
	compareAnswers(t, 500, func() net.Conn { return dial(t, fast) }, func() net.Conn { return dial(t, plain) })
}

// compareAnswers sends chosen requests and some random ones to both kinds of server.
func compareAnswers(t *testing.T, random uint64, dialFast, dialPlain func() net.Conn) {
	t.Helper()
	check := func(texts ...string) {
		t.Helper()
		if got, want := talk(t, dialFast(), texts...), talk(t, dialPlain(), texts...); got != want {
			t.Errorf("%q:\n%s\nwith net/http alone:\n%s", texts, got, want)
		}
	}
	get := "GET /v2/keys/b HTTP/1.1\r\nHost: a\r\n\r\n"
	check(heartbeat)
	check(heartbeat + heartbeat + get)
	check(heartbeat, get, heartbeat)
	check(heartbeat[:len(heartbeat)-26], heartbeat[len(heartbeat)-26:], heartbeat) // as Python sends it
	check(heartbeat+heartbeat[:9], heartbeat[9:])
	check("POST /check-in HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}" + get)
	check("POST /b HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}\r\n" + get)
	check("GET / HTTP/1.1\r\nHost: a\r\n\r\n" + get)
	check("GET /a HTTP/1.1\r\nHost: a\r\n\r\n")
	check(strings.Replace(heartbeat, "Accept: */*", "Connection: close", 1))
	check(get + "GET /slow HTTP/1.1\r\nHost: a\r\n\r\n" + get)
	check(get + "PUT /b HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n" + get)
	check(get + "GET /b HTTP/1.1\r\nHost: a\r\nX-Long: " + strings.Repeat("x", 3*bufferSize) + "\r\n\r\n" + get)
	check(get + "PUT /b HTTP/1.1\r\nHost: a\r\nContent-Length: 6000\r\n\r\n" + strings.Repeat("x", 6000) + get)
	for seed := range random {
		g := newGenerator(seed)
		var stream []byte
		for range 1 + g.IntN(3) {
			stream = append(stream, g.request()...)
		}
		check(string(stream) + get) // After an answer net/http ignores fewer than four bytes.
	}
}

// begin sends a request and returns the connection.
func begin(t *testing.T, c net.Conn, path string) *bufio.Reader {
	t.Helper()
	t.Cleanup(func() { c.Close() })
	fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: a\r\n\r\n", path)
	return bufio.NewReader(c)
}

// status returns that of the next answer, and whether the connection is closed after it.
func status(t *testing.T, r *bufio.Reader) (code int, closes bool) {
	t.Helper()
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, resp.Close
}

// A server that stops lets answers under way end, and closes the connections that wait for a request.
func TestStop(t *testing.T) {
	checkStop(t, nil, dial)
}

func checkStop(t *testing.T, conf *tls.Config, connect func(*testing.T, string) net.Conn) {
	t.Helper()
	began, finish := make(chan struct{}), make(chan struct{})
	server := &http.Server{TLSConfig: conf, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/long" {
			close(began)
			<-finish
		}
	})}
	addr := serve(t, true, server)
	silent := dial(t, addr)
	defer silent.Close()
	idle := begin(t, connect(t, addr), "/")
	if code, closes := status(t, idle); code != http.StatusOK || closes {
		t.Errorf("status %d, closes %v", code, closes)
	}
	long := begin(t, connect(t, addr), "/long")
	<-began
	stopped := make(chan error, 1)
	go func() { stopped <- server.Shutdown(context.Background()) }()
	if _, err := idle.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("the idle connection: %v", err)
	}
	if got := readAll(t, silent); got != "" {
		t.Errorf("the silent connection gets %q", got)
	}
	select {
	case err := <-stopped:
		t.Errorf("stopped with an answer under way: %v", err)
	case <-time.After(50 * time.Millisecond):
	}
	close(finish)
	if code, closes := status(t, long); code != http.StatusOK || !closes {
		t.Errorf("status %d, closes %v", code, closes)
	}
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

// A connection on which nothing arrives is closed.
func TestSilentClient(t *testing.T) {
	addr := serve(t, true, &http.Server{ReadHeaderTimeout: 50 * time.Millisecond, Handler: http.HandlerFunc(echo)})
	c := dial(t, addr)
	defer c.Close()
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the connection: %v", err)
	}
}

// A handler that panics costs its client the connection, and the log has the reason.
func TestPanic(t *testing.T) {
	text := make(chan string, 1)
	addr := serve(t, true, &http.Server{
		ErrorLog: log.New(writer(func(b []byte) { text <- string(b) }), "", 0),
		Handler:  http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("a fault") }),
	})
	if _, err := begin(t, dial(t, addr), "/").ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("the connection: %v", err)
	}
	if got := <-text; !strings.HasPrefix(got, "http: panic serving 127.0.0.1:") || !strings.Contains(got, "a fault") || !strings.Contains(got, "listener_test.go") {
		t.Errorf("the log says %q", got)
	}
}

type writer func([]byte)

func (w writer) Write(b []byte) (int, error) { w(b); return len(b), nil }
