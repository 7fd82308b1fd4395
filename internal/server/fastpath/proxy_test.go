package fastpath

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

var haproxyConf = lbtest.HAProxy{}.Text() + `listen fast
  bind %s
  server s %s
listen plain
  bind %s
  server s %s
`

const nginxConf = `daemon off; pid none; error_log stderr;
events {}
http {
  access_log off;
  upstream fast { server %[2]s; keepalive 4; }
  upstream plain { server %[4]s; keepalive 4; }
  proxy_http_version 1.1;
  proxy_set_header Connection "";
  proxy_set_header Host $host;
  server { listen %[1]s; location / { proxy_pass http://fast; } }
  server { listen %[3]s; location / { proxy_pass http://plain; } }
}
`

// smugglings are requests whose length a proxy and a server may see differently, after the line and the Host header.
var smugglings = []string{
	"Content-Length: 6\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\nX",
	"Transfer-Encoding: chunked\r\nContent-Length: 3\r\n\r\n1\r\nX\r\n0\r\n\r\n",
	"Transfer-Encoding: xchunked\r\nContent-Length: 3\r\n\r\nabc",
	"Transfer-Encoding : chunked\r\nContent-Length: 3\r\n\r\nabc",
	"Transfer-Encoding:\x0bchunked\r\nContent-Length: 3\r\n\r\nabc",
	"X: y\r\n Transfer-Encoding: chunked\r\nContent-Length: 3\r\n\r\nabc",
	"X: y\nTransfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n",
	"Content-Length: 3\r\nContent-Length: 0\r\n\r\nabc",
	"Content-Length: 3\r\ncontent-length: 3\r\n\r\nabc",
	"Content-Length: 3, 3\r\n\r\nabc",
	"Content-Length: +3\r\n\r\nabc",
	"Content-Length: 0x3\r\n\r\nabc",
	"Content-Length: 03\r\n\r\nabc",
	"Content-Length\x00: 3\r\n\r\nabc",
	"Content_Length: 3\r\n\r\n",
	"Content-Length: 47\r\n\r\nGET /v2/keys/smuggled HTTP/1.1\r\nHost: a\r\n\r\n..",
	"Connection: Content-Length\r\nContent-Length: 3\r\n\r\nabc",
	"Expect: 100-continue\r\nContent-Length: 3\r\n\r\nabc",
}

// smuggle sends such a request and an ordinary one after it, and returns all answers.
func smuggle(t *testing.T, addr, smuggling string) string {
	t.Helper()
	c := dial(t, addr)
	defer c.Close()
	fmt.Fprintf(c, "PUT /v2/keys/c HTTP/1.1\r\nHost: a\r\n%sGET /v2/keys/b HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", smuggling)
	return readAll(t, c)
}

// Behind a proxy, an attacker who tries to smuggle a request gets the same answers with and without the fast path.
func TestSameAnswersBehindProxies(t *testing.T) {
	fast, plain := serve(t, true, &http.Server{Handler: http.HandlerFunc(echo)}), serve(t, false, &http.Server{Handler: http.HandlerFunc(echo)})
	for name, conf := range map[string]string{"haproxy": haproxyConf, "nginx": nginxConf} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "conf")
			before, beforePlain := "127.0.0.1:"+lbtest.FreePort(t), "127.0.0.1:"+lbtest.FreePort(t)
			if err := os.WriteFile(path, fmt.Appendf(nil, conf, before, fast, beforePlain, plain), 0o600); err != nil {
				t.Fatal(err)
			}
			if name == "haproxy" {
				lbtest.Start(t, lbtest.Program(t, name), "-db", "-f", path)
			} else {
				lbtest.Start(t, lbtest.Program(t, name), "-e", "stderr", "-c", path)
			}
			awaitListener(t, beforePlain)
			for _, smuggling := range smugglings {
				if got, want := smuggle(t, before, smuggling), smuggle(t, beforePlain, smuggling); got != want {
					t.Errorf("%q:\n%s\nwith net/http alone:\n%s", smuggling, got, want)
				}
			}
		})
	}
}

// awaitListener waits until somebody listens.
func awaitListener(t *testing.T, addr string) {
	t.Helper()
	for deadline := time.Now().Add(10 * time.Second); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if c, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr); err == nil {
			c.Close()
			return
		}
	}
	t.Fatalf("nobody listens on %s", addr)
}
