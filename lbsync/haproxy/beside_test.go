package haproxy

import (
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"

	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// newTLSBackend starts a web server that answers with its name, by TLS only.
func newTLSBackend(t *testing.T, name, ip string) *httptest.Server {
	t.Helper()
	var lc net.ListenConfig
	listener, err := lc.Listen(t.Context(), "tcp", ip+":0")
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, name) }))
	_ = s.Listener.Close() // The one of httptest, which is not used.
	s.Listener = listener
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

// writeCA writes the certificate of a web server into a file, for the option ca-file.
func writeCA(t *testing.T, s *httptest.Server) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "ca.pem")
	writeFile(t, path, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})))
	return path
}

// A server that is added by command has the options of the default-server line in the operator's own file.
func TestDefaultServerOfOwnFile(t *testing.T) {
	t.Parallel()
	one, two := newTLSBackend(t, "one", "127.0.0.2"), newTLSBackend(t, "two", "127.0.0.3")
	for name, options := range map[string]string{
		"plain":  "verify none",
		"quoted": `verify required ca-file "` + writeCA(t, one) + `" sni 'str(example.com)'`,
		"system": "verify none ca-file @system-ca",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newPoolsRig(t, "default-server ssl inter 5s maxconn 50 "+options, config.Balancing{}, one.Listener.Addr().String())
			r.mustBring(t, one.Listener.Addr().String())
			r.mustBring(t, one.Listener.Addr().String(), two.Listener.Addr().String())
			lbtest.Eventually(t, waitLimit, "both get traffic", func() bool { return r.only(t, "one", "two") })
			if again := r.mustBring(t, one.Listener.Addr().String(), two.Listener.Addr().String()); again.Commands != 0 {
				t.Errorf("%d commands although nothing has changed", again.Commands)
			}
		})
	}
}

// If a default-server line is not understood, new servers need a reload. Those that run stay as they are.
func TestVariableInDefaultServerOfOwnFile(t *testing.T) {
	t.Setenv("VERIFY", "none")
	one, two := newTLSBackend(t, "one", "127.0.0.2"), newTLSBackend(t, "two", "127.0.0.3")
	r := newPoolsRig(t, `default-server ssl maxconn 50 verify "$VERIFY"`, config.Balancing{}, one.Listener.Addr().String())
	if first := r.bring(t, one.Listener.Addr().String()); first.Commands != 0 || first.ReloadReason != "" {
		t.Errorf("%+v", first)
	}
	if more := r.bring(t, one.Listener.Addr().String(), two.Listener.Addr().String()); more.Commands != 0 || more.ReloadReason == "" {
		t.Errorf("%+v", more)
	}
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	lbtest.Eventually(t, waitLimit, "both get traffic", func() bool { return r.only(t, "one", "two") })
}

// The cookie of a client leads to its server also when that was added by command.
func TestCookieOfAddedServer(t *testing.T) {
	t.Parallel()
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r := newPoolsRig(t, "", config.Balancing{Cookie: "SRV"}, one.Addr)
	r.mustBring(t, one.Addr, two.Addr)
	for range 10 {
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		who, cookies := visit(t, &client, r.port, nil)
		if len(cookies) != 1 || cookies[0].Name != "SRV" || cookies[0].Value == "" {
			t.Fatalf("%s comes with the cookies %v", who, cookies)
		}
		for range 3 {
			if again, _ := visit(t, &client, r.port, cookies[0]); again != who {
				t.Fatalf("%s answers a client of %s", again, who)
			}
		}
	}
}

func visit(t *testing.T, client *http.Client, port string, cookie *http.Cookie) (who string, cookies []*http.Cookie) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:"+port+"/", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	if cookie != nil {
		req.AddCookie(cookie)
	}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }() // It has been read.
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body), resp.Cookies()
}

// HAProxy does not start while a frontend of the operator's names a backend that is missing. So lbsync writes the first file before
// there is a server.
func TestFirstFileLetsHAProxyStart(t *testing.T) {
	t.Parallel()
	r := prepareLiveRig(t)
	r.own, r.conf.Bind = filepath.Join(r.dir, "own.cfg"), ""
	r.conf.Check = config.Command{lbtest.Program(t, "haproxy"), "-c", "-f", r.own, "-f", "{file}"}
	writeFile(t, r.own, lbtest.HAProxy{Bind: "127.0.0.1:" + r.port, Backend: "frontends"}.Text())
	target, err := NewTarget(r.conf, Options{})
	if err != nil {
		t.Fatal(err)
	}
	cfg := &config.Config{Services: map[string]config.Service{"frontends": {Prefix: prefix}}}
	var registry lbtest.Registry
	log, logger := lbtest.NewLog(t)
	syncer, err := lbsync.New(cfg, lbsync.Options{Targets: []lbsync.Target{target}, Source: &registry, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	if err := syncer.Once(t.Context()); !errors.Is(err, lbsync.ErrNoServers) {
		t.Errorf("an empty registry: %v", err)
	}
	if log.Has("level=WARN") || log.Has("level=ERROR") {
		t.Error("the log frightens")
	}
	checkFile(t, r.own, r.config)
}

// A host that does not work yet gets no request, and gets some as soon as it works.
func TestNewHostGetsTrafficWhenItWorks(t *testing.T) {
	t.Parallel()
	for name, check := range map[string]*config.HTTPCheck{"tcp": nil, "http": {Path: "/healthz", Host: "shop.example", Status: "200"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			one, port := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.FreePort(t)
			var works atomic.Bool
			start := func() {
				lbtest.Serve(t, "127.0.0.1:"+port, func(w http.ResponseWriter, r *http.Request) {
					if !works.Load() || r.URL.Path == "/healthz" && r.Host != "shop.example" {
						w.WriteHeader(http.StatusServiceUnavailable)
					}
					_, _ = io.WriteString(w, "new")
				})
			}
			if check != nil {
				start() // It listens, and says that it does not work.
			}
			r := newPoolsRig(t, "", config.Balancing{HTTPCheck: check, Extra: map[string]string{"haproxy": "retries 0"}}, one.Addr)
			r.mustBring(t, one.Addr)
			visits := lbtest.StartVisits(t, r.port)
			r.mustBring(t, one.Addr, "127.0.0.1:"+port)
			if seen := lbtest.Answers(t.Context(), r.port, 20); seen["one"] != 20 {
				t.Errorf("before the new host works: %v", seen)
			}
			works.Store(true)
			if check == nil {
				start()
			}
			lbtest.Eventually(t, waitLimit, "both get traffic", func() bool { return r.only(t, "one", "new") })
			visits.Check(t)
		})
	}
}

// A host that works gets requests at once.
func TestNewHostThatWorksGetsTrafficAtOnce(t *testing.T) {
	t.Parallel()
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r := newPoolsRig(t, "", config.Balancing{HTTPCheck: &config.HTTPCheck{Path: "/"}}, one.Addr)
	r.mustBring(t, one.Addr, two.Addr)
	if !r.only(t, "one", "two") {
		t.Error("the new host has no traffic")
	}
}
