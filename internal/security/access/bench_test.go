package access

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"rollcall/registry/httpapi"
)

// mixedRules are for JWTs and for the token "secret".
var mixedRules = strings.Replace(issuerRules, "rules: [", "rules: [{role: host, token: fe1, keys: [/frontends/fe1]}, ", 1) +
	fmt.Sprintf("tokens: {fe1: %q}\n", hashOf("secret"))

// BenchmarkHeartbeat sends heartbeats over loopback in rounds that take turns, and tells how many come through with a JWT and with a
// token for each one without credentials.
func BenchmarkHeartbeat(b *testing.B) {
	s := newSite(b, mixedRules)
	s.follow()
	jwt := s.token(claims{"padding": strings.Repeat("x", 600)}) // as long as those of clouds
	clients := []*heartbeats{
		newHeartbeats(b, httpapi.New(s.store, httpapi.Options{}), ""),
		newHeartbeats(b, s.api, "secret"),
		newHeartbeats(b, s.api, jwt),
		newHeartbeats(b, httpapi.New(s.store, httpapi.Options{}), jwt), // only carries it
	}
	const round = 500
	took := make([]time.Duration, len(clients))
	for i := range b.N {
		for j := range clients {
			which := (i + j) % len(clients)
			began := time.Now()
			for range round {
				clients[which].send(b)
			}
			took[which] += time.Since(began)
		}
	}
	for i, name := range []string{"token/open", "jwt/open", "carried-jwt/open"} {
		b.ReportMetric(float64(took[0])/float64(took[i+1]), name)
	}
	b.ReportMetric(float64(took[0])/float64(b.N*round), "ns/open-heartbeat")
}

// heartbeats is a host's connection.
type heartbeats struct {
	conn    net.Conn
	answers *bufio.Reader
	request []byte
}

func newHeartbeats(b *testing.B, h http.Handler, token string) *heartbeats {
	b.Helper()
	l := listen(b)
	server := &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}
	go server.Serve(l) //nolint:errcheck // it ends with the benchmark
	b.Cleanup(func() { server.Close() })
	conn, err := new(net.Dialer).DialContext(b.Context(), "tcp", l.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { conn.Close() })
	const form = "value=10.0.0.1:8080&ttl=30"
	header := ""
	if token != "" {
		header = "Authorization: Bearer " + token + "\r\n"
	}
	return &heartbeats{conn, bufio.NewReader(conn), fmt.Appendf(nil,
		"PUT /v2/keys/frontends/fe1 HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\n%sContent-Length: %d\r\n\r\n%s", header, len(form), form)}
}

func (h *heartbeats) send(b *testing.B) {
	b.Helper()
	if _, err := h.conn.Write(h.request); err != nil {
		b.Fatal(err)
	}
	resp, err := http.ReadResponse(h.answers, nil)
	if err != nil {
		b.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode >= 300 {
		b.Fatal(resp.Status, err)
	}
}

// No header makes a caller of somebody who has neither a token nor a key, and none makes the node fail.
func FuzzCredentials(f *testing.F) {
	s := newSite(f, mixedRules)
	good := s.token(nil)
	s.follow() // else a token with an unknown key waits for keys
	parts := strings.Split(good, ".")
	for _, header := range []string{
		"", "Bearer", "Bearer ", "Bearer secret2", "Basic c2VjcmV0", "basic OnNlY3JldDI=", "Digest x", "Bearer " + parts[0] + "." + parts[1] + ".", "Bearer ..",
		"Bearer eyJhbGciOiJub25lIn0." + parts[1] + ".", "Bearer " + parts[0] + ".e30." + parts[2], "Bearer eyJhbGciOiJFUzI1NiIsImtpZCI6ImsxIn0=." + parts[1] + "." + parts[2],
	} {
		f.Add(header)
	}
	f.Fuzz(func(t *testing.T, header string) {
		r := &http.Request{Header: http.Header{"Authorization": {header}}}
		caller, err := s.control.Identify(r.WithContext(t.Context()))
		if (caller == nil) != (err != nil) {
			t.Fatalf("%v, %v", caller, err)
		}
		if err != nil {
			return
		}
		if token, err := tokenOf(r.Header["Authorization"]); err != nil || token != "secret" && token != good {
			t.Errorf("%q is %v", header, caller)
		}
	})
}
