package monitoring

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
)

func TestProbeSkipsProxyHeader(t *testing.T) {
	ready := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "from "+r.RemoteAddr) })
	address, err := Port{Ready: ready, Log: slog.New(slog.DiscardHandler)}.Serve(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		header   string
		isServed bool
	}{
		"none":           {"", true},
		"version 1":      {"PROXY TCP4 198.51.100.7 10.0.0.1 40000 4004\r\n", true},
		"unknown":        {"PROXY UNKNOWN\r\n", true},
		"version 2":      {v2Start + "\x21\x11\x01\x0c" + strings.Repeat("\n", 256+12), true},
		"local":          {v2Start + "\x20\x00\x00\x00", true},
		"an endless one": {"PROXY " + strings.Repeat("x", 200), false},
		"two":            {"PROXY UNKNOWN\r\nPROXY UNKNOWN\r\n", false},
	} {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address.String())
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(conn, c.header+"GET /readyz HTTP/1.0\r\n\r\n") // The reply shows a failure.
		reply, _ := io.ReadAll(conn)
		conn.Close()
		if strings.Contains(string(reply), "from 127.0.0.1:") != c.isServed {
			t.Errorf("%s: got %q", name, reply)
		}
	}
}
