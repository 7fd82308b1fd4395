package latency

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

func TestRelayDelaysBytesAndClose(t *testing.T) {
	t.Parallel()
	const roundTrip = 100 * time.Millisecond
	closed := make(chan time.Time, 1)
	server := lbtest.Serve(t, "127.0.0.1:0", func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		_, _ = io.WriteString(conn, "pong") // The test sees what is missing.
		time.Sleep(roundTrip)               // The close travels alone.
		closed <- time.Now()
		_ = conn.Close() // The same.
	})
	addr, err := Relay(t.Context(), server, roundTrip)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }() // It has been read.
	sent, answer := time.Now(), make([]byte, len("pong"))
	if _, err := io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(conn, answer); err != nil || string(answer) != "pong" || time.Since(sent) < roundTrip {
		t.Fatalf("got %q, %v after %v", answer, err, time.Since(sent))
	}
	if rest, err := io.ReadAll(conn); err != nil || len(rest) > 0 {
		t.Fatalf("got %q, %v after the answer", rest, err)
	}
	if took := time.Since(<-closed); took < roundTrip/2 {
		t.Errorf("the close took %v", took)
	}
}

func TestRelayKeepsClientIP(t *testing.T) {
	t.Parallel()
	server := lbtest.Serve(t, "127.0.0.1:0", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.RemoteAddr) // The test sees what is missing.
	})
	addr, err := Relay(t.Context(), server, 0)
	if err != nil {
		t.Fatal(err)
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, 7)}}
	conn, err := dialer.DialContext(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }() // It has been read.
	if _, err := io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if answer, err := io.ReadAll(conn); err != nil || !strings.Contains(string(answer), "127.0.1.7:") {
		t.Errorf("got %q, %v", answer, err)
	}
}
