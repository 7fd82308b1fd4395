package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/test/latency"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/timing"
)

// A recipe is one example of docs/guides/recipes.md, which runs on loopback addresses and in a directory of its own.
type recipe struct {
	blocks   []docBlock
	yaml     string // what all recipes for HAProxy begin with
	own      string // the same of haproxy.cfg
	dir      string
	registry lbtest.Registry
	ports    map[string]string // those of the balancer, by those of the document
}

// The examples of docs/guides/recipes.md do what they say.
func TestRecipes(t *testing.T) {
	t.Parallel()
	d := openDocument(t, "docs/guides/recipes.md")
	yaml, own := d.take("yaml", "endpoints:").text, d.take("haproxy", "global\n").text
	for _, tt := range []struct {
		name  string
		langs string // of the recipe's blocks
		run   func(t *testing.T, r *recipe)
	}{
		{"frontends", "yaml haproxy", testFrontends},
		{"tcp", "yaml haproxy", testTCP},
		{"tls", "yaml haproxy", testTLS},
		{"agent", "yaml haproxy", testAgent},
		{"ports", "yaml haproxy", testTwoPorts},
		{"template", "json haproxy yaml haproxy", testTemplate},
		{"nginx", "yaml nginx", testNginx},
		{"nginxretries", "yaml nginx", testNginxRetries},
		{"nginxtcp", "yaml nginx", testTCP},
		{"nginxfront", "yaml haproxy nginx", testNginxInFront},
	} {
		r := &recipe{yaml: yaml, own: own, ports: map[string]string{}}
		for lang := range strings.FieldsSeq(tt.langs) {
			r.blocks = append(r.blocks, d.take(lang, ""))
		}
		t.Run(tt.name, func(t *testing.T) {
			runsLight(t)
			r.dir = t.TempDir()
			tt.run(t, r)
		})
	}
}

// block returns the text of the last block in a language.
func (r *recipe) block(lang string) (text string) {
	for _, b := range r.blocks {
		if b.lang == lang {
			text = b.text
		}
	}
	return text
}

var (
	serviceName = regexp.MustCompile(`(?m)^  (\w+):`)
	listenPort  = regexp.MustCompile(`((?:bind|listen) )(?:[0-9.]*:)?(\d+)`)
)

// local moves the addresses and paths of a text to this test.
func (r *recipe) local(t *testing.T, text string) string {
	t.Helper()
	text = listenPort.ReplaceAllStringFunc(text, func(found string) string {
		parts := listenPort.FindStringSubmatch(found)
		if r.ports[parts[2]] == "" {
			r.ports[parts[2]] = lbtest.FreePort(t)
		}
		return parts[1] + "127.0.0.1:" + r.ports[parts[2]]
	})
	nginx := " -c, " + r.dir + "/nginx.conf]"
	return strings.NewReplacer(
		"/etc/haproxy/", r.dir+"/", "/run/haproxy/", r.dir+"/", "/run/haproxy-", r.dir+"/", "/etc/nginx/", r.dir+"/", "/etc/ssl/", r.dir+"/",
		"[haproxy,", "["+lbtest.Program(t, "haproxy")+",",
		"[nginx, -t]", "["+lbtest.Program(t, "nginx")+", -t,"+nginx, "[nginx, -s, reload]", "["+lbtest.Program(t, "nginx")+", -s, reload,"+nginx,
	).Replace(text)
}

func (r *recipe) write(t *testing.T, name, text string) {
	t.Helper()
	path := filepath.Join(r.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// start starts lbsync, and the balancer when its file is there. The edits are pairs of a text of the recipe and one that replaces it.
func (r *recipe) start(t *testing.T, edits ...string) {
	t.Helper()
	edit := func(text string) string {
		for i := 0; i < len(edits); i += 2 {
			text = strings.ReplaceAll(text, edits[i], edits[i+1])
		}
		return r.local(t, text)
	}
	yaml := r.block("yaml")
	if !strings.HasPrefix(yaml, "endpoints:") {
		var names []string
		for _, found := range serviceName.FindAllStringSubmatch(yaml, -1) {
			names = append(names, found[1])
			if strings.Contains(r.block("haproxy"), "frontend "+found[1]+"\n") {
				t.Errorf("HAProxy 3.3 refuses a frontend and a service with the name %q", found[1])
			}
		}
		yaml = strings.Replace(r.yaml, "[web]", "["+strings.Join(names, ", ")+"]", 1) + yaml
	}
	r.write(t, "lbsync.yaml", edit(yaml))
	var command []string
	if r.block("haproxy") == "" {
		command = []string{lbtest.Program(t, "nginx"), "-c", filepath.Join(r.dir, "nginx.conf")}
		r.write(t, "nginx.conf", nginxMain(r.dir, edit(r.block("nginx"))))
		r.write(t, "stream.d/none.conf", "")
		r.write(t, "conf.d/none.conf", "")
	} else {
		command = []string{
			lbtest.Program(t, "haproxy"), "-W", "-S", filepath.Join(r.dir, "master.sock"),
			"-f", filepath.Join(r.dir, "haproxy.cfg"), "-f", filepath.Join(r.dir, "pools.cfg"),
		}
		r.write(t, "haproxy.cfg", edit(r.own+"\n"+r.block("haproxy")))
	}
	s := r.follow(t)
	lbtest.Start(t, command...)
	lbtest.Eventually(t, 20*time.Second, "the balancer has what lbsync has written", func() bool {
		target := s.Stats().Targets[0]
		return target.InSync && target.Applied > 0
	})
}

// nginxMain is a whole nginx.conf with the part of a recipe.
func nginxMain(dir, own string) string {
	if strings.HasPrefix(own, "stream {") {
		before, _, _ := strings.Cut(lbtest.NginxStreamConf(dir, ""), "stream {")
		return before + own
	}
	before, _, _ := strings.Cut(lbtest.NginxConf(dir, ""), "    server {")
	return before + own + "}\n"
}

// follow runs lbsync, and waits until it has written the file.
func (r *recipe) follow(t *testing.T) *lbsync.Syncer {
	t.Helper()
	path := filepath.Join(r.dir, "lbsync.yaml")
	_, logger := lbtest.NewLog(t)
	if err := lbsyncd.Check(path, logger); err != nil {
		t.Fatal(err)
	}
	cfg, err := balancers.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	s, err := lbsyncd.NewSyncer(t.Context(), cfg, lbsync.Options{
		Source: &r.registry, Logger: logger, Timing: timing.Delays{Drift: 100 * time.Millisecond, RetryMax: 200 * time.Millisecond},
	})
	if err != nil {
		t.Fatal(err)
	}
	lbtest.Run(t, s)
	file, _ := cfg.Targets[0].Paths()
	lbtest.Eventually(t, 20*time.Second, file+" has the servers", func() bool {
		text, err := os.ReadFile(file)
		return err == nil && strings.Contains(string(text), "server 127.0.0.") || strings.Contains(string(text), "server s_127.0.0.")
	})
	return s
}

// register starts a web server on 127.0.0.LAST, and registers it under its name.
func (r *recipe) register(t *testing.T, prefix, name string, last int) {
	t.Helper()
	r.registry.Set(prefix, name, lbtest.NewBackend(t, name, fmt.Sprintf("127.0.0.%d", last)).Addr)
}

// newClient returns a client that makes a new connection for each request, from an address of 127.0.1.0/24.
func newClient(last int) *http.Client {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(last))}}
	return &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dialer.DialContext}}
}

// ask returns the answer of the balancer's port. The header Host is that of the request.
func (r *recipe) ask(t *testing.T, client *http.Client, port, path string, header ...string) string {
	t.Helper()
	return pageAt(t, client, r.ports[port], path, header...)
}

func pageAt(t *testing.T, client *http.Client, port, path string, header ...string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:"+port+path, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		if header[i] == "Host" {
			req.Host = header[i+1]
		}
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := client.Do(req)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = resp.Body.Close() }() // It has been read.
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return resp.Status
	}
	return string(body)
}

// answers waits until a port answers with a text.
func (r *recipe) answers(t *testing.T, want, port, path string, header ...string) {
	t.Helper()
	lbtest.Eventually(t, 20*time.Second, fmt.Sprintf("%q from %s%s %q", want, port, path, header), func() bool {
		return r.ask(t, newClient(1), port, path, header...) == want
	})
}

// all waits until port 80 is answered by all who are named, and by nobody else.
func (r *recipe) all(t *testing.T, who ...string) {
	t.Helper()
	port := r.ports["80"]
	lbtest.Eventually(t, 20*time.Second, fmt.Sprintf("%q answer", who), func() bool { return lbtest.Only(t.Context(), port, who...) })
}

func testFrontends(t *testing.T, r *recipe) {
	t.Helper()
	for i, name := range []string{"web", "api", "admin"} {
		r.register(t, "/services/"+name, name, i+2)
	}
	r.start(t)
	r.answers(t, "web", "80", "/")
	r.answers(t, "api", "80", "/api/x")
	r.answers(t, "api", "80", "/", "Host", "api.example.com")
	r.answers(t, "admin", "8080", "/api/x")
}

func testTCP(t *testing.T, r *recipe) {
	t.Helper()
	r.register(t, "/services/postgres", "one", 2)
	r.start(t)
	r.answers(t, "one", "5432", "/")
}

func testTLS(t *testing.T, r *recipe) {
	t.Helper()
	ca := tlstest.NewCA(t, "shop")
	r.write(t, "shop-ca.pem", string(ca.PEM))
	pair := ca.Issue(t, tlstest.Cert{Name: "shop.example.com"})
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.WriteString(w, req.TLS.ServerName) // The test sees what is missing.
	}))
	cert, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	server.TLS = &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	t.Cleanup(server.Close)
	r.registry.Set("/services/web", "one", server.Listener.Addr().String())
	r.start(t)
	r.answers(t, "shop.example.com", "80", "/")
}

func testAgent(t *testing.T, r *recipe) {
	t.Helper()
	r.register(t, "/services/web", "one", 2)
	r.register(t, "/services/web", "two", 3)
	port := lbtest.FreePort(t)
	for ip, says := range map[string]string{"127.0.0.2": "ready up 100%\n", "127.0.0.3": "drain\n"} {
		serveConns(t, net.JoinHostPort(ip, port), func(conn net.Conn) { _, _ = io.WriteString(conn, says) })
	}
	r.start(t, "9999", port, "agent-inter 5s", "agent-inter 100ms")
	r.all(t, "one")
}

// serveConns gives each connection to a function, and closes it afterwards.
func serveConns(t *testing.T, addr string, serve func(net.Conn)) {
	t.Helper()
	var lc net.ListenConfig
	listener, err := lc.Listen(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serve(conn)
			_ = conn.Close()
		}
	}()
}

func testTwoPorts(t *testing.T, r *recipe) {
	t.Helper()
	var ports []string
	for _, name := range []string{"web", "metrics"} {
		_, port, _ := net.SplitHostPort(lbtest.NewBackend(t, name, "127.0.0.2").Addr)
		ports = append(ports, port)
	}
	r.registry.Set("/services/web", "one", "127.0.0.2")
	r.start(t, "port: 8080", "port: "+ports[0], "port: 9100", "port: "+ports[1])
	r.answers(t, "web", "80", "/")
	r.answers(t, "metrics", "80", "/metrics")
}

// newEcho starts a server that repeats what a client sends after it has asked for a WebSocket, and counts the connections of other
// requests.
func newEcho(t *testing.T) (addr string, connections func() int) {
	t.Helper()
	var mu sync.Mutex // guards seen
	seen := map[string]bool{}
	addr = lbtest.Serve(t, "127.0.0.2:"+lbtest.FreePort(t), func(w http.ResponseWriter, req *http.Request) {
		if req.Header.Get("Upgrade") != "websocket" || !strings.EqualFold(req.Header.Get("Connection"), "upgrade") {
			mu.Lock()
			defer mu.Unlock()
			seen[req.RemoteAddr] = true
			_, _ = io.WriteString(w, "echo") // The test sees what is missing.
			return
		}
		conn, stream, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer func() { _ = conn.Close() }() // The client has gone.
		_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+
			"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n") // For the key in echoByWebSocket.
		_, _ = io.Copy(conn, stream)
	})
	return addr, func() int {
		mu.Lock()
		defer mu.Unlock()
		return len(seen)
	}
}

// echoByWebSocket opens a WebSocket and leaves it idle. Then it sends a line, and reads it back.
func echoByWebSocket(t *testing.T, port string, idle time.Duration) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:"+port+"/", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Key": {"dGhlIHNhbXBsZSBub25jZQ=="}, "Sec-Websocket-Version": {"13"}}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }() // It has been read.
	stream, ok := resp.Body.(io.ReadWriter)
	if !ok {
		t.Fatalf("no WebSocket: %s", resp.Status)
	}
	time.Sleep(idle)
	if _, err := io.WriteString(stream, "hello\n"); err != nil {
		return err
	}
	if line, err := bufio.NewReader(stream).ReadString('\n'); line != "hello\n" {
		return fmt.Errorf("got %q: %w", line, err)
	}
	return nil
}

func testTemplate(t *testing.T, r *recipe) {
	t.Helper()
	r.register(t, "/services/web", "one", 2)
	canary := lbtest.NewBackend(t, "new", "127.0.0.3")
	r.registry.Set("/services/web", "new", strings.Replace(r.block("json"), "10.0.0.5:8081", canary.Addr, 1))
	r.write(t, "pools.tmpl", r.blocks[1].text)
	r.start(t)
	r.all(t, "one")
	r.answers(t, "new", "80", "/", "X-Canary", "1")
	r.register(t, "/services/web", "two", 4)
	r.all(t, "one", "two")
}

func testNginx(t *testing.T, r *recipe) {
	t.Helper()
	addr, connections := newEcho(t)
	r.registry.Set("/services/web", "echo", addr)
	r.start(t)
	r.answers(t, "echo", "80", "/")
	before := connections()
	must(t, echoByWebSocket(t, r.ports["80"], 0))
	for range 20 {
		r.answers(t, "echo", "80", "/")
	}
	if n := connections() - before; n > 5 {
		t.Errorf("%d connections for 20 requests", n)
	}
}

func testNginxRetries(t *testing.T, r *recipe) {
	t.Helper()
	hosts := startHostGroup(t)
	for i, h := range hosts {
		r.registry.Set("/services/web", fmt.Sprint("h", i), h.Addr())
	}
	r.start(t, "60s", "3500ms")
	hosts.awaitServed(t, r.ports["80"])
	hosts.checkRetries(t, r.ports["80"])
	hosts.checkOutage(t, r.ports["80"], 3*400)
}

// Distant clients lose no POST on kept connections while hosts come and go, and HAProxy balances by their own addresses.
func testNginxInFront(t *testing.T, r *recipe) {
	t.Helper()
	echo, _ := newEcho(t)
	r.registry.Set("/services/web", "echo", echo)
	r.start(t, "prefix: /web", "prefix: /web, balance: source")
	own := strings.Replace(r.local(t, r.block("nginx")), "127.0.0.1:8080", "127.0.0.1:"+r.ports["8080"], 1)
	r.write(t, "nginx.conf", nginxMain(r.dir, own))
	lbtest.Start(t, lbtest.Program(t, "nginx"), "-c", filepath.Join(r.dir, "nginx.conf"))
	r.answers(t, "echo", "80", "/")
	must(t, echoByWebSocket(t, r.ports["80"], 0))

	relay, err := latency.Relay(t.Context(), "127.0.0.1:"+r.ports["80"], 40*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	load := lbtest.StartLoad(t, strings.TrimPrefix(relay, "127.0.0.1:"), 150)
	var posts atomic.Int64
	for i, previous := 0, "echo"; i < 10; i++ {
		name, before := fmt.Sprint("host", i), posts.Load()
		r.registry.Set("/services/web", name, lbtest.Serve(t, "127.0.0.3:"+lbtest.FreePort(t), func(w http.ResponseWriter, req *http.Request) {
			if req.Method == http.MethodPost {
				posts.Add(1)
			}
			_, _ = io.WriteString(w, name) // The test sees what is missing.
		}))
		r.registry.Delete("/services/web", previous)
		r.answers(t, name, "80", "/")
		lbtest.Eventually(t, 20*time.Second, "POSTs reach the hosts", func() bool { return posts.Load() >= before+20 })
		previous = name
	}
	if failures := load.Stop(); len(failures) > 0 {
		t.Errorf("%d of %d requests failed: %q", len(failures), load.Done(), failures)
	}

	r.register(t, "/services/web", "other", 4)
	last := 0
	for _, want := range []string{"other", "host9"} {
		lbtest.Eventually(t, 20*time.Second, "some client gets to "+want, func() bool {
			last = last%200 + 1
			return r.ask(t, newClient(last), "80", "/") == want
		})
	}
}
