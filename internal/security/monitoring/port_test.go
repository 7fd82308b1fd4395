package monitoring

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"rollcall/internal/model/pki"
)

func TestPublicClientsGetOnlyTheProbe(t *testing.T) {
	ok := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	for _, c := range []struct {
		from, path   string
		admitsPublic bool
		want         int
	}{
		{"10.0.0.9:1", "/metrics", false, 200},
		{"[::1]:1", "/metrics", false, 200},
		{"203.0.113.9:1", "/metrics", false, 403},
		{"[2001:db8::9]:1", "/metrics", false, 403},
		{"203.0.113.9:1", "/metrics", true, 200},
		{"203.0.113.9:1", "/readyz", false, 200},
	} {
		r := httptest.NewRequest(http.MethodGet, c.path, nil)
		r.RemoteAddr = c.from
		w := httptest.NewRecorder()
		Port{Metrics: ok, Ready: ok}.handler(c.admitsPublic).ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%+v: got %d", c, w.Code)
		}
	}
}

func TestReadAddress(t *testing.T) {
	path := filepath.Join(t.TempDir(), "monitoring.yaml")
	if got, err := readAddress(path, pki.Host); got != "" || err != nil {
		t.Errorf("without the file: %q, %v", got, err)
	}
	for content, want := range map[string]string{
		"": "", Settings{Lbsync: LbsyncAddress}.Text(): "", `{agent: ":4003", lbsync: ":4004"}`: ":4003", "agnet: :1": "error",
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := readAddress(path, pki.Host)
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("%q: %q, %v", content, got, err)
		}
	}
}

func TestApplicationKeepsItsPort(t *testing.T) {
	p := Port{Reserved: []string{"0"}, Log: slog.New(slog.DiscardHandler)}
	if address, err := p.Serve(t.Context(), "127.0.0.1:0"); err == nil {
		t.Errorf("opened %s", address)
	}
}

func TestStalledClientsLeaveRoomForTheProbe(t *testing.T) {
	for name, request := range map[string]string{
		"nothing":        "",
		"half a header":  "GET /readyz HTTP/1.1\r\nHo",
		"no body":        "GET /readyz HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n",
		"no chunk":       "POST /readyz HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n",
		"endless scrape": "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			p := Port{
				Ready:   http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
				Metrics: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }),
				Log:     slog.New(slog.DiscardHandler),
			}
			address, err := p.Serve(t.Context(), "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			for range 200 {
				c, err := new(net.Dialer).DialContext(t.Context(), "tcp", address.String())
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { c.Close() })
				_, _ = io.WriteString(c, request) // The port may have closed it.
			}
			probe, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address.String()+"/readyz", nil)
			response, err := new(http.Transport).RoundTrip(probe)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			if response.StatusCode != http.StatusOK {
				t.Error(response.Status)
			}
		})
	}
}
