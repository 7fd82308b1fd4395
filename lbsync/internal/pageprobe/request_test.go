package pageprobe

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/knock"
	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
)

func TestRequest(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Host {
		case "hangs":
			<-r.Context().Done()
		case "fails":
			w.WriteHeader(http.StatusInternalServerError)
		default:
			http.NotFound(w, r)
		}
	})
	plain, secure := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	defer plain.Close()
	defer secure.Close()
	h2c := httptest.NewUnstartedServer(handler)
	h2c.Config.Protocols = new(http.Protocols)
	h2c.Config.Protocols.SetUnencryptedHTTP2(true)
	h2c.Start()
	defer h2c.Close()
	dead := &httptest.Server{URL: "http://127.0.0.1:1"}
	for _, tt := range []struct {
		server *httptest.Server
		b      config.Balancing
		want   guard.Answer
	}{
		{dead, config.Balancing{}, guard.AnswerDead},
		{h2c, config.Balancing{Protocol: "h2c"}, guard.AnswerGood},
		{plain, config.Balancing{Protocol: "h2c"}, guard.AnswerError},
		{plain, config.Balancing{}, guard.AnswerGood},
		{plain, config.Balancing{HTTPCheck: &config.HTTPCheck{Host: "hangs"}}, guard.AnswerTimeout},
		{plain, config.Balancing{HTTPCheck: &config.HTTPCheck{Host: "fails"}, Mode: config.ModeTCP}, guard.AnswerGood},
		{secure, config.Balancing{HTTPCheck: &config.HTTPCheck{Host: "fails"}}, guard.AnswerError},
		{secure, config.Balancing{TLS: &config.ServerTLS{}}, guard.AnswerGood},
		{secure, config.Balancing{HTTPCheck: &config.HTTPCheck{Host: "fails"}, TLS: &config.ServerTLS{}}, guard.AnswerError},
	} {
		_, hostPort, _ := strings.Cut(tt.server.URL, "://")
		addr := netip.MustParseAddrPort(hostPort)
		if got := Request(t.Context(), knock.NewDialer().DialContext, addr, tt.b); got != tt.want {
			t.Errorf("%s with %+v: %d, want %d", tt.server.URL, tt.b, got, tt.want)
		}
	}
}

// A host can finish its page after the answer is known, and every connection is closed.
func TestRequestReadsBody(t *testing.T) {
	for pause, isRead := range map[time.Duration]bool{100 * time.Millisecond: true, time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			client, host := net.Pipe()
			go func() {
				_, _ = http.ReadRequest(bufio.NewReader(host))
				_, _ = io.WriteString(host, "HTTP/1.1 200 OK\r\nContent-Length: 90000\r\n\r\n")
			}()
			dial := func(context.Context, string, string) (net.Conn, error) { return client, nil }
			began := time.Now()
			got := Request(t.Context(), dial, netip.MustParseAddrPort("127.0.0.1:80"), config.Balancing{})
			if got != guard.AnswerGood || time.Since(began) > 0 {
				t.Errorf("answer %d after %v", got, time.Since(began))
			}
			time.Sleep(pause)
			if _, err := host.Write(make([]byte, 90000)); (err == nil) != isRead {
				t.Errorf("a body after %v: %v", pause, err)
			}
			_, _ = io.ReadAll(host) // It deadlocks if the connection stays open.
		})
	}
}
