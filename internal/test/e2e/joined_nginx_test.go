//go:build linux

package e2e

import (
	"bufio"
	"bytes"
	"fmt"
	"go/version"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// A joinedNginx has two hosts of the default service, and two of a routed one.
type joinedNginx struct {
	*site
	lb *testsite.Balancer
	// unavailable counts the requests for the page that answers 503.
	unavailable atomic.Int64
}

const apiName = "api.example.com"

// With the files of the join alone, nginx does for visitors and services what a joined HAProxy does.
func TestJoinedNginx(t *testing.T) {
	runsIdle(t)
	n := &joinedNginx{site: startSite(t, testsite.Options{Services: []string{"web", "api"}})}
	n.lb = n.addBalancer(t, withFreshNginx)
	if v := (testsite.Visitor{}).Visit(t.Context(), n.lb.Port); v.Status != http.StatusServiceUnavailable {
		t.Errorf("without hosts, a visitor gets %s", v.Result)
	}
	for i, service := range []string{"web", "web", "api", "api"} {
		h := startHost(t, testsite.AppOptions{Name: fmt.Sprint(service, i), Service: service})
		h.Handle(n.pages(), nil)
		n.run(t, "applied "+n.list(t, h).Key)
	}
	n.run(t, "route set "+apiName+" api --wait 30s")

	t.Run("headers", n.passesHeaders)
	t.Run("upload", n.streamsUploads)
	t.Run("timeouts", n.followsTimeouts)
	t.Run("retries", n.followsRetries)
	t.Run("protocol", n.followsProtocol)
	t.Run("streams", n.drainsBesideStreams)
	n.run(t, "service unset api retry-on --wait 30s")
	n.run(t, "service unset grpc protocol --wait 30s")
	t.Run("own locations", n.keepsOwnLocations)
	t.Run("own rules", n.followsManualsRules)
	n.run(t, "status")
	if log := readFile(t, n.lb.Proxy.LogFile); strings.Contains(log, "could not build") || strings.Contains(log, "[emerg]") {
		t.Errorf("nginx complains:\n%s", log)
	}
}

func (n *joinedNginx) pages() http.HandlerFunc {
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "websocket" {
			w.Header().Set("Large", strings.Repeat("x", 12<<10))
			_, _ = fmt.Fprintf(w, "%s\nHost: %s\n", w.Header().Get(testsite.ServiceHeader), r.Host)
			_ = r.Header.Write(w)
			_, _ = fmt.Fprintln(w, "By:", w.Header().Get(testsite.HostHeader))
			return
		}
		conn, stream, err := http.NewResponseController(w).Hijack()
		if err == nil {
			defer conn.Close()
			_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			_, _ = io.Copy(conn, stream)
		}
	})
	mux.HandleFunc("/upload", func(w http.ResponseWriter, r *http.Request) {
		size, _ := io.Copy(io.Discard, r.Body)
		_, _ = fmt.Fprint(w, size)
	})
	mux.HandleFunc("/slow", func(_ http.ResponseWriter, r *http.Request) { sleep.For(r.Context(), 5*time.Second) })
	mux.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	mux.HandleFunc("/unavailable", func(w http.ResponseWriter, _ *http.Request) {
		n.unavailable.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	return mux.ServeHTTP
}

func (n *joinedNginx) visit(t *testing.T, name, path string, header http.Header) testsite.Visit {
	t.Helper()
	return testsite.Visitor{IP: "127.1.2.3", Name: name, Path: path, Header: header, Timeout: time.Minute}.Visit(t.Context(), n.lb.Port)
}

func (n *joinedNginx) passesHeaders(t *testing.T) {
	t.Helper()
	const forged = "198.51.100.7"
	header := http.Header{
		"X-Forwarded-For": {forged}, "X-Real-Ip": {forged}, "Forwarded": {"for=" + forged}, "True-Client-Ip": {forged},
		"Connection": {"Upgrade"}, "Upgrade": {"h2c"}, "Cookie": {strings.Repeat("c", 12<<10)},
	}
	for name, service := range map[string]string{"www.example.com": "web", apiName + ":8000": "api"} {
		got := n.visit(t, name, "/", header).Result
		isRight := strings.HasPrefix(got, service+"\nHost: "+name+"\n") && strings.Contains(got, "X-Forwarded-For: 127.1.2.3\r\n")
		isRight = isRight && strings.Contains(got, "Connection: close\r\n")
		if !isRight || strings.Contains(got, forged) || strings.Contains(got, "h2c") {
			t.Errorf("for %s, the host sees %.600q", name, strings.ReplaceAll(got, "cccc", ""))
		}
	}
}

func (n *joinedNginx) streamsUploads(t *testing.T) {
	t.Helper()
	const size = 20 << 20
	url := "http://127.0.0.1:" + n.lb.Port + "/upload"
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, bytes.NewReader(make([]byte, size)))
	must(t, err)
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer resp.Body.Close()
	if got, _ := io.ReadAll(resp.Body); string(got) != strconv.Itoa(size) {
		t.Errorf("the upload gets %s: %.100s", resp.Status, got)
	}
}

// A timeout is only that of its service, and of its kind of request. A request that times out goes to no second host.
func (n *joinedNginx) followsTimeouts(t *testing.T) {
	t.Helper()
	n.run(t, "service set web --response-timeout 3s --idle-timeout 1m --wait 30s")
	defer n.run(t, "service unset web response-timeout idle-timeout --wait 30s")
	results := make(chan testsite.Visit)
	go func() { results <- n.visit(t, apiName, "/slow", nil) }()
	go func() { results <- n.visit(t, "", "/slow", http.Header{"Accept": {"text/event-stream"}}) }()
	timedOut := make(chan testsite.Visit)
	go func() { timedOut <- n.visit(t, "", "/slow", nil) }()
	noError(t, echoByWebSocket(t, n.lb.Port, 4*time.Second))
	for range 2 {
		if v := <-results; v.Status != http.StatusOK {
			t.Errorf("the slow page of %q with %v gets %s", v.Name, v.Header, v.Result)
		}
	}
	if v := <-timedOut; v.Status != http.StatusGatewayTimeout || v.Took >= 6*time.Second {
		t.Errorf("the slow page gets %s after %v", v.Result, v.Took)
	}
}

// A page that is unavailable everywhere is retried only on request, and never takes the hosts out.
func (n *joinedNginx) followsRetries(t *testing.T) {
	t.Helper()
	wantAttempts := func(want int64) {
		for range 10 {
			n.unavailable.Store(0)
			n.visit(t, apiName, "/unavailable", nil)
			if next := n.visit(t, apiName, "/", nil); n.unavailable.Load() != want || next.Status != http.StatusOK {
				t.Fatalf("%d attempts, want %d; the next page gets %.40s", n.unavailable.Load(), want, next.Result)
			}
		}
	}
	wantAttempts(1)
	n.run(t, "service set api --retry-on unavailable --wait 30s")
	wantAttempts(2)
}

func (n *joinedNginx) followsProtocol(t *testing.T) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	server := &http.Server{Protocols: new(http.Protocols), Handler: n.pages(), ReadHeaderTimeout: time.Minute}
	server.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = server.Serve(listener) }()
	n.owner.Cleanup(func() { _ = server.Close() })
	n.run(t, "service set grpc --protocol h2c --wait 30s")
	n.run(t, "set /services/grpc/one "+listener.Addr().String())
	n.run(t, "route set grpc.example.com grpc --wait 30s")
	got := n.visit(t, "grpc.example.com", "/", http.Header{"X-Forwarded-For": {"198.51.100.7"}}).Result
	if !strings.Contains(got, "Host: grpc.example.com\n") || !strings.Contains(got, "X-Forwarded-For: 127.1.2.3\r\n") {
		t.Errorf("a host that speaks only HTTP/2 answers %q", got)
	}
}

// An event stream holds up only the drain of its own host, although nginx has HTTP/2 by now.
func (n *joinedNginx) drainsBesideStreams(t *testing.T) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:"+n.lb.Port+"/events", http.NoBody)
	must(t, err)
	req.Header.Set("Accept", "text/event-stream")
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer resp.Body.Close()
	if !resp.Close {
		t.Error("after the stream, the client may reconnect to an old worker")
	}
	streaming := resp.Header.Get(testsite.HostHeader)
	idle := map[string]string{"web0": "web1", "web1": "web0"}[streaming]
	n.run(t, "drain web/"+idle+" --wait 30s")
	for range 6 {
		if v := n.visit(t, "", "/", nil); !strings.Contains(v.Result, "By: "+streaming) {
			t.Errorf("after the drain of %s, a visitor gets %q", idle, v.Result)
		}
	}
	n.run(t, "undrain web/"+idle+" --wait 30s")
	n.expectExit(t, 5, "1 session", "drain", "web/"+streaming, "--wait=8s")
	n.run(t, "undrain web/"+streaming+" --wait 30s")
}

// A name that the manual's rule redirects needs no hosts.
func (n *joinedNginx) followsManualsRules(t *testing.T) {
	t.Helper()
	blocks := fenced(t, "tasks.md", "nginx")
	redirect := slices.IndexFunc(blocks, func(block string) bool { return strings.Contains(block, "www.example.com") })
	must(t, n.lb.AddRule(blocks[redirect]))
	n.lb.Proxy.Reload()
	lbtest.Eventually(t, time.Minute, "the name is redirected", func() bool {
		return strings.Contains(sendFrom(t, "127.1.2.3", n.lb.Port, "GET / HTTP/1.0\r\nHost: www.example.com\r\n\r\n"), "301 Moved")
	})
	n.run(t, "route set www.example.com nowhere --wait 30s")
}

// The operator's rules hold whatever the settings are. A location with a proxy_pass of its own is named when it lacks a setting.
func (n *joinedNginx) keepsOwnLocations(t *testing.T) {
	t.Helper()
	must(t, n.lb.AddRule(`location /admin/ { deny 127.1.2.3; proxy_pass http://$rollcall_route; }`))
	must(t, n.lb.AddRule(`location /old/ { proxy_pass http://web; }`))
	n.lb.Proxy.Reload()
	lbtest.Eventually(t, time.Minute, "the rule holds", func() bool {
		return n.visit(t, apiName, "/admin/", nil).Status == http.StatusForbidden
	})
	if v := (testsite.Visitor{Name: apiName, Path: "/admin/"}).Visit(t.Context(), n.lb.Port); !strings.HasPrefix(v.Result, "api\n") {
		t.Errorf("another visitor gets %q", v.Result)
	}
	for _, service := range []string{"web", "api"} {
		n.expectExit(t, 5, `add "proxy_read_timeout 5m;"`, "service", "set", service, "--response-timeout=5m", "--wait=10s")
		n.run(t, "service unset "+service+" response-timeout --wait 30s")
	}
	n.expectExit(t, 5, `"location /old/" in`, "route", "set", "shop.example.com/old", "api", "--wait=10s")
	n.run(t, "route rm shop.example.com/old --wait 30s")

	sound := readFile(t, n.lb.Frontend)
	must(t, n.lb.AddRule(`location / { return 204; }`))
	pollSlowly(t, time.Minute, "the conflict is named", func() bool {
		_, said := n.ask(t.Context(), "status")
		return strings.Contains(said, "a line of yours that conflicts with lbsync's")
	})
	must(t, n.lb.Write(n.lb.Frontend, sound))
	n.awaitExit(t, 0, "ok", "status")
}

// A client keeps its host at an HAProxy and at an nginx that has cookies. An nginx without them says so.
func TestJoinedNginxSharesCookies(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	balancers := []*testsite.Balancer{s.addBalancer(t, withHAProxy), s.addBalancer(t, withFreshNginx)}
	for _, name := range []string{"one", "two", "three"} {
		s.run(t, "applied "+s.list(t, startHost(t, testsite.AppOptions{Name: name})).Key)
	}
	set := strings.Fields("service set web --sticky cookie --wait 30s")
	if !nginxSetsCookies(t) {
		s.expectExit(t, 5, "nginx sets no cookie", set...)
		return
	}
	s.mustRun(t, set...)
	for i := range 6 {
		jar, err := cookiejar.New(nil)
		must(t, err)
		hosts := map[string]int{}
		for visit := range 6 {
			hosts[testsite.Visitor{Jar: jar}.Visit(t.Context(), balancers[(i+visit)%2].Port).Result]++
		}
		if len(hosts) != 1 {
			t.Errorf("one client gets %v", hosts)
		}
	}
}

// nginxSetsCookies reports whether the one in the PATH has the directive sticky.
func nginxSetsCookies(t *testing.T) bool {
	t.Helper()
	printed, err := exec.CommandContext(t.Context(), lbtest.Program(t, "nginx"), "-v").CombinedOutput()
	must(t, err)
	return version.Compare("go"+regexp.MustCompile(`1\.[0-9.]+`).FindString(string(printed)), "go1.29.6") >= 0
}

// Only the listed proxies can give a joined nginx a visitor's address.
func TestJoinedNginxBehindProxy(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	h := startHost(t, testsite.AppOptions{Name: "one"})
	h.Handle(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Header.Get("X-Forwarded-For")+r.Header.Get("Fly-Client-IP"))
	}, nil)
	s.list(t, h)
	const visitor = "198.51.100.7"
	const head = "GET / HTTP/1.0\r\nX-Forwarded-For: 203.0.113.1\r\n"
	for source, request := range map[string]string{
		"proxy-protocol": "PROXY TCP4 " + visitor + " 10.0.0.100 40000 80\r\n" + head + "\r\n",
		"Fly-Client-IP":  head + "Fly-Client-IP: " + visitor + "\r\n\r\n",
	} {
		o := withFreshNginx
		o.Name = strings.ToLower(source)
		o.JoinFlags = []string{"--real-ip", source + "=127.1.2.0/24"}
		b := s.addBalancer(t, o)
		must(t, b.AwaitReady(t.Context()))
		s.run(t, "applied "+h.Key)
		for from, want := range map[string]string{"127.1.2.3": visitor, "127.1.3.3": "127.1.3.3"} {
			if got := sendFrom(t, from, b.Port, request); got != want {
				t.Errorf("by %s from %s, the host sees %q", source, from, got)
			}
		}
	}
}

// sendFrom writes a text to a port, and returns the body of the response.
func sendFrom(t *testing.T, ip, port, text string) string {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
	conn, err := dialer.DialContext(t.Context(), "tcp", "127.0.0.1:"+port)
	must(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, text)
	must(t, err)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	must(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(t, err)
	return string(body)
}
