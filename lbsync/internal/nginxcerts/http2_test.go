package nginxcerts_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
)

// apache offers HTTP/2 as mod_http2 does, and accepts WebSockets.
func apache(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Connection", "Upgrade")
	w.Header().Set("Upgrade", "h2,h2c")
	w.Header().Set("X-Secret", "secret")
	if r.Header.Get("Upgrade") == "websocket" {
		w.Header().Set("Upgrade", "websocket")
		w.WriteHeader(http.StatusSwitchingProtocols)
	}
}

// headersOf returns what a visitor of the shop gets by HTTPS. It uses HTTP/2, unless it asks for an upgrade.
func (r *rig) headersOf(upgrade string) string {
	r.t.Helper()
	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	config := &tls.Config{RootCAs: roots, ServerName: shop}
	transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: config}
	defer transport.CloseIdleConnections()
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, "https://"+r.addr+"/app/", http.NoBody)
	r.must(err)
	req.Host = shop
	if upgrade != "" {
		req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {upgrade}}
	}
	resp, err := transport.RoundTrip(req)
	r.must(err)
	defer func() { _ = resp.Body.Close() }()
	return fmt.Sprint(resp.Proto, " ", resp.StatusCode, resp.Header["Upgrade"], resp.Header["X-Secret"], resp.Header["X-Own"])
}

// The lines hide Apache's offer. WebSockets and the operator's own headers stay as they are.
func TestUpgradeHeader(t *testing.T) {
	t.Parallel()
	const (
		own    = "proxy_hide_header X-Secret;\nadd_header X-Own 'a b' always;\n"
		pass   = "proxy_pass BACKEND;\nproxy_http_version 1.1;\nproxy_set_header Upgrade $http_upgrade;\nproxy_set_header Connection upgrade;\n"
		hidden = " [] [a b]"
	)
	for name, c := range map[string]struct{ http, server, location, want string }{
		"no headers":     {location: pass, want: " [secret] []"},
		"in http":        {http: own, location: pass, want: hidden},
		"in the server":  {http: "add_header X-Own lost;\n", server: own, location: pass, want: hidden},
		"in a location":  {location: own + pass, want: hidden},
		"outer location": {location: own + "location /app {\n" + pass + "}\n", want: hidden},
		"in an if":       {location: pass + "if ($request_method = GET) {\nadd_header X-Own if always;\n}\n", want: " [secret] [if]"},
		"cured already":  {location: pass + "proxy_hide_header upgrade;\nadd_header upgrade $http_upgrade always;\n", want: " [secret] []"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			host := httptest.NewServer(http.HandlerFunc(apache))
			t.Cleanup(host.Close)
			r.backend = host.URL
			r.issue(shop)
			r.start(c.http + "server {\nlisten ADDR:80;\n" + c.server + "location / {\n" + c.location + "}\n}\n")
			r.paste()
			r.apply()
			for upgrade, want := range map[string]string{"": "HTTP/2.0 200 []", "websocket": "HTTP/1.1 101 [websocket]"} {
				if got := r.headersOf(upgrade); got != want+c.want {
					t.Errorf("got %q, want %q", got, want+c.want)
				}
			}
		})
	}
}

func TestWindowOnlyForStreamedUploads(t *testing.T) {
	t.Parallel()
	const streams = "proxy_request_buffering off;\n"
	for _, c := range []struct {
		http, location string
		want           bool
	}{
		{"", "", false},
		{"", streams, true},
		{streams, "", true},
		{"http2_body_preread_size 256k;\n", streams, false},
	} {
		r := newRig(t)
		r.write(c.http + "server {\nlisten ADDR:80;\nlocation / {\n" + c.location + "proxy_pass BACKEND;\n}\n}\n")
		lines := strings.Join(r.sync().Lines, "\n")
		if strings.Contains(lines, "http2_body_preread_size") != c.want {
			t.Errorf("%+v:\n%s", c, lines)
		}
	}
}

// Before nginx 1.25.1, one listen line turns HTTP/2 on for a whole port.
func TestOperatorsSiteKeepsItsProtocol(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.issue(shop)
	r.start("server {\nlisten ADDR:443 ssl;\n" + ownSite + catchAll)
	r.paste()
	r.apply()
	r.want("https://own.example.org", "HTTP/1.1 200")
}

// An earlier release has printed no lines for HTTP/2. Their absence is no fault.
func TestServingBlockGetsNoLines(t *testing.T) {
	t.Parallel()
	r := startSite(t, shop)
	text, err := os.ReadFile(r.main)
	r.must(err)
	r.must(os.WriteFile(r.main, regexp.MustCompile(`.*Upgrade.*`).ReplaceAll(text, nil), 0o644))
	if out := r.sync(); out.Advice != "" || len(out.Lines) > 0 || out.ReloadReason != "" {
		t.Errorf("outcome: %+v", out)
	}
}
