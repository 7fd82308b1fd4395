//go:build linux

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/test/testsite"
)

// streamGap is the time between two bytes of a download or a WebSocket.
const streamGap = 100 * time.Millisecond

// startStreamingHost starts the host "one". It answers / with the visitor's scheme, /download without end, and /socket by an echo.
func startStreamingHost(t *testing.T) *host {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Header.Get("X-Forwarded-Proto"))
	})
	mux.HandleFunc("/download", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Accel-Buffering", "no")
		for sleep.For(r.Context(), streamGap) {
			_, _ = io.WriteString(w, "x")
			_ = http.NewResponseController(w).Flush()
		}
	})
	mux.HandleFunc("/socket", func(w http.ResponseWriter, _ *http.Request) {
		conn, buffered, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"+
			"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
		_, _ = io.Copy(conn, buffered)
	})
	h := startHost(t, testsite.AppOptions{Name: "one"})
	h.Handle(mux.ServeHTTP, nil)
	return h
}

// A tlsVisitor reaches all names at one load balancer. It verifies the certificate on a new connection for each request.
type tlsVisitor struct {
	bind  string // for plain HTTP
	roots *x509.CertPool
}

func (v tlsVisitor) client() *http.Client {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		ip, port, _ := net.SplitHostPort(v.bind)
		if _, asked, _ := net.SplitHostPort(addr); asked == "443" {
			port = asked
		}
		return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(ip, port))
	}
	config := &tls.Config{RootCAs: v.roots}
	transport := &http.Transport{DialContext: dial, TLSClientConfig: config, ForceAttemptHTTP2: true, DisableKeepAlives: true}
	return &http.Client{Transport: transport}
}

func (v tlsVisitor) get(ctx context.Context, url string, header http.Header) (*http.Response, error) {
	var gate readGate
	client := v.client()
	transport := client.Transport.(*http.Transport)
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		return gatedConn{conn, &gate}, err
	}
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{TLSHandshakeDone: gate.shut, WroteHeaders: gate.open})
	defer gate.open()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header = header
	return client.Do(req)
}

// A readGate holds back what a connection receives between its TLS handshake and its request. At a reload, nginx sends GOAWAY on new
// HTTP/2 connections. net/http follows that if it has written its request, and fails if it reads the frame a moment earlier.
type readGate struct{ opened atomic.Pointer[chan struct{}] }

func (g *readGate) shut(tls.ConnectionState, error) {
	g.opened.CompareAndSwap(nil, new(make(chan struct{})))
}

func (g *readGate) open() {
	if opened := g.opened.Swap(nil); opened != nil {
		close(*opened)
	}
}

type gatedConn struct {
	net.Conn
	gate *readGate
}

func (c gatedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if opened := c.gate.opened.Load(); opened != nil {
		<-*opened
	}
	return n, err
}

// visit returns the leaf if a URL leads to the page by HTTPS and HTTP/2.
func (v tlsVisitor) visit(ctx context.Context, url string) (*x509.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	resp, err := v.get(ctx, url, http.Header{"X-Forwarded-Proto": {"forged"}})
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, err
	}
	if string(page) != "https" || resp.ProtoMajor != 2 {
		return nil, fmt.Errorf("%s at %s: %s %s %.60q", resp.Request.URL, v.bind, resp.Proto, resp.Status, page)
	}
	return resp.TLS.PeerCertificates[0], nil
}

// download returns when ctx ends or the connection is cut.
func (v tlsVisitor) download(ctx context.Context, name string) error {
	resp, err := v.get(ctx, "https://"+name+"/download", http.Header{})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	size, err := io.Copy(io.Discard, resp.Body)
	return errors.Join(fmt.Errorf("the download has ended after %d bytes", size), err)
}

// chat returns when ctx ends or the WebSocket is cut.
func (v tlsVisitor) chat(ctx context.Context, name string) error {
	resp, err := v.get(ctx, "https://"+name+"/socket", http.Header{
		"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Key": {"dGhlIHNhbXBsZSBub25jZQ=="}, "Sec-Websocket-Version": {"13"},
	})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	defer context.AfterFunc(ctx, func() { resp.Body.Close() })()
	stream, ok := resp.Body.(io.ReadWriter)
	if !ok {
		return fmt.Errorf("no WebSocket: %s", resp.Status)
	}
	for err == nil && sleep.For(ctx, streamGap) {
		_, _ = stream.Write([]byte{'x'}) // The read fails too.
		_, err = io.ReadFull(stream, make([]byte, 1))
	}
	return errors.Join(errors.New("the WebSocket has ended"), err)
}

// keepVisiting fails the test for each visit that fails, and for a stream that ends. Visits start with plain HTTP.
func (v tlsVisitor) keepVisiting(t *testing.T, name string, streams ...func(context.Context, string) error) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var visitors sync.WaitGroup
	var failures atomic.Int64
	judge := func(err error) {
		if err != nil && ctx.Err() == nil && failures.Add(1) <= 3 {
			t.Errorf("%s: a visitor of %s: %v", time.Now().Format(time.StampMilli), v.bind, err)
		}
	}
	for _, stream := range streams {
		visitors.Go(func() { judge(stream(ctx, name)) })
	}
	visitors.Go(func() {
		visits := 0
		for ; sleep.For(ctx, 50*time.Millisecond); visits++ {
			_, err := v.visit(ctx, "http://"+name)
			judge(err)
		}
		t.Logf("%s: %d visits, %d failures", v.bind, visits, failures.Load())
	})
	stop = func() {
		cancel()
		visitors.Wait()
	}
	t.Cleanup(stop)
	return stop
}
