package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"rollcall/internal/security/enroll"
	"rollcall/internal/security/tlsfiles"
	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/server/admission"
	"rollcall/lbsync/lbtest"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// serveTLS serves a handler at a client port with TLS until the test ends.
func serveTLS(t *testing.T, limits *httpapi.ClientLimits, h http.HandlerFunc) (addr string, c *tlstest.Client) {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	ca := tlstest.NewCA(t, "a")
	cert, key := tlstest.NewDir(t).WritePair(t, "node", ca.Issue(t, tlstest.Cert{}))
	keeper, errFiles := tlsfiles.New(tlsfiles.Config{Cert: cert, Key: key}, log)
	l, errPort := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err := errors.Join(errFiles, errPort); err != nil {
		t.Fatal(err)
	}
	n := &Node{tls: keeper, listener: l, clientLimits: limits, handshakes: admission.NewQueue()}
	server := httpapi.NewServer(h, log)
	ended := make(chan error)
	go func() { ended <- httpapi.ServeWith(t.Context(), server, n.listen(server), log) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String(), tlstest.NewClient(t, ca)
}

func isOnFastPath(w http.ResponseWriter) bool {
	_, isNetHTTP := w.(http.Flusher)
	return !isNetHTTP
}

// Nothing that an agent regularly sends takes its connection to net/http.
func TestAgentStaysOnFastPath(t *testing.T) {
	t.Parallel()
	api := httpapi.New(registry.New(registry.Options{}), httpapi.Options{})
	addr, raw := serveTLS(t, httpapi.NewClientLimits(httpapi.ClientLimitOptions{}), func(w http.ResponseWriter, r *http.Request) {
		if !isOnFastPath(w) {
			t.Errorf("net/http serves %s %s with %v", r.Method, r.URL, r.Header)
		}
		api.ServeHTTP(w, r)
	})
	c, err := client.New([]string{"https://" + addr}, client.Options{Transport: raw.Transport})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	options := client.RegisterOptions{TTL: time.Minute, ShortResponses: true, OnHeartbeat: func(error) { stop() }}
	registration, err := c.NewRegistration("/web/a", "10.0.0.1:80", options)
	if err != nil {
		t.Fatal(err)
	}
	errBeat := registration.KeepAlive(ctx)
	_, errRenew := c.Renew(t.Context(), map[string]string{"/web/a": "10.0.0.1:80"}, time.Minute)
	_, errRead := c.Get(t.Context(), "/web", client.GetOptions{})
	_, _, errProbe := raw.Ask(t, http.MethodGet, "https://"+addr+"/health", "")
	_, _, errCheckIn := raw.Ask(t, http.MethodPost, "https://"+addr+enroll.CheckInPath, "{}")
	if err := errors.Join(errBeat, errRenew, errRead, errProbe, errCheckIn); err != nil {
		t.Error(err)
	}
}

// The fast path drops the write of a client that has left, and still counts its heartbeat.
func TestAbandonedWritesWithTLS(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]int{"new": http.StatusInternalServerError, "old": http.StatusOK} {
		store := registry.New(registry.Options{})
		if _, err := store.Put("/k", registry.PutOptions{Value: "old", TTL: time.Minute}); err != nil {
			t.Fatal(err)
		}
		left := make(chan struct{})
		status := make(chan int)
		addr, c := serveTLS(t, httpapi.NewClientLimits(httpapi.ClientLimitOptions{}), func(_ http.ResponseWriter, r *http.Request) {
			<-left
			w := httptest.NewRecorder()
			httpapi.New(store, httpapi.Options{}).ServeHTTP(w, r)
			status <- w.Code
		})
		sendTLS(t, addr, c, "PUT /v2/keys/k?ttl=60&value="+value).Close()
		close(left)
		if got := <-status; got != want {
			t.Errorf("the %s value: status %d, want %d", value, got, want)
		}
	}
}

// An idle connection makes room for a new one, on the fast path and after it has gone to net/http.
func TestIdleConnectionsMakeRoomWithTLS(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/v2/keys/", "/version"} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			addr, c := serveTLS(t, httpapi.NewClientLimits(httpapi.ClientLimitOptions{Connections: 1}), http.NotFound)
			idle := sendTLS(t, addr, c, "GET "+path)
			answer := make(chan []byte, 1)
			go func() {
				text, _ := io.ReadAll(idle)
				answer <- text
			}()
			lbtest.Eventually(t, 10*time.Second, "the idle connection is closed", func() bool {
				sendTLS(t, addr, c, "GET /health").Close()
				return len(answer) > 0
			})
			if got := string(<-answer); !strings.HasPrefix(got, "HTTP/1.1 404") {
				t.Errorf("the answer is %q", got)
			}
		})
	}
}

// sendTLS sends a request on a new connection.
func sendTLS(t *testing.T, addr string, c *tlstest.Client, request string) net.Conn {
	t.Helper()
	conn, err := (&tls.Dialer{Config: c.Conf}).DialContext(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: node\r\n\r\n", request)
	return conn
}
