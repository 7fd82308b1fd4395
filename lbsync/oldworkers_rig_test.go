package lbsync_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/pool"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/nginx"
	"rollcall/lbsync/timing"
)

// A drainSite is a real balancer with the services web and chat. Paths that begin with /chat are the latter's. The host "spare" is a
// backup of web, so that it is known who gets a request.
type drainSite struct {
	dir, port string
	daemon    lbtest.Daemon
	registry  lbtest.Registry
	open      func() (lbsync.Target, error)
	pace      timing.Pace
	drift     time.Duration             // the time between regular polls
	options   map[string]config.Service // for nginx
	syncer    *lbsync.Syncer
	stop      func()
	polls     atomic.Int64

	web, spare, chat *countingHost
}

// A countingHost counts its requests. By the end of its path, a request becomes a WebSocket that echoes (/ws), gets the beginning of a
// response (/stream), or gets none (/hang). The last two are dropped when drop is closed, and a /download ends then.
type countingHost struct {
	addr           string
	requests, open atomic.Int64
	drop           chan struct{}
}

func newCountingHost(t *testing.T, ip string) *countingHost {
	t.Helper()
	h := &countingHost{drop: make(chan struct{})}
	h.addr = lbtest.Serve(t, ip+":0", func(w http.ResponseWriter, r *http.Request) {
		h.requests.Add(1)
		h.open.Add(1)
		defer h.open.Add(-1)
		switch filepath.Base(r.URL.Path) {
		case "ws":
			conn, rw, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			defer func() { _ = conn.Close() }() // The test sees what is missing, here and below.
			_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: echo\r\nConnection: Upgrade\r\n\r\n")
			_, _ = io.Copy(conn, rw.Reader)
		case "download":
			_ = http.NewResponseController(w).Flush()
			select {
			case <-h.drop:
			case <-t.Context().Done():
			}
		case "stream":
			_ = http.NewResponseController(w).Flush()
			fallthrough
		case "hang":
			select {
			case <-h.drop:
			case <-r.Context().Done():
			case <-t.Context().Done():
			}
			panic(http.ErrAbortHandler)
		}
	})
	return h
}

const drainNginx = `daemon off; error_log DIR/error.log; pid DIR/pid; events {}
http {
    access_log off; client_body_temp_path DIR/1; proxy_temp_path DIR/2; fastcgi_temp_path DIR/3; uwsgi_temp_path DIR/4; scgi_temp_path DIR/5;
    include DIR/pools.conf;
    server {
        listen 127.0.0.1:PORT; listen 127.0.0.5:PORT LISTEN;
        proxy_http_version 1.1; proxy_buffering off; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;
        location / { proxy_pass http://web; }
        location /chat { proxy_pass http://chat; CHAT }
    }
}
`

var drainHAProxy = lbtest.HAProxy{
	Socket: "DIR/admin", Bind: "127.0.0.1:PORT,127.0.0.5:PORT", Backend: "web",
	Defaults: []string{"option idle-close-on-response", "timeout connect 10s", "timeout client 5m", "timeout server 5m"},
}.Text() + "    use_backend chat if { path_beg /chat }\n"

// The drivers with a count of their polls.
type (
	polledNginx struct {
		*nginx.Driver
		polls *atomic.Int64
	}
	polledHAProxy struct {
		*haproxy.Driver
		polls *atomic.Int64
	}
)

func (d polledNginx) Sync(ctx context.Context, file []byte) (lbsync.SyncResult, error) {
	d.polls.Add(1)
	return d.Driver.Sync(ctx, file)
}

func (d polledHAProxy) Sync(ctx context.Context, file []byte) (lbsync.SyncResult, error) {
	d.polls.Add(1)
	return d.Driver.Sync(ctx, file)
}

// newDrainSite starts "nginx" or "haproxy". Words are pairs of a placeholder of its configuration and what replaces it.
func newDrainSite(t *testing.T, kind string, words ...string) *drainSite {
	t.Helper()
	s := &drainSite{dir: lbtest.ShortDir(t), port: lbtest.FreePort(t), pace: timing.Pace{MinGap: -1, Jitter: -1}}
	s.drift = time.Hour // Nothing may depend on the regular polls.
	s.web, s.spare, s.chat = newCountingHost(t, "127.0.0.2"), newCountingHost(t, "127.0.0.3"), newCountingHost(t, "127.0.0.4")
	s.registry.Set("/web", "web", s.web.addr)
	s.registry.Set("/web", "spare", `{"addr":"`+s.spare.addr+`","backup":true}`)
	s.registry.Set("/chat", "chat", s.chat.addr)
	fill := strings.NewReplacer(append(words, "DIR", s.dir, "PORT", s.port, "LISTEN", "", "CHAT", "")...)
	main, pools, program := filepath.Join(s.dir, "main.conf"), filepath.Join(s.dir, "pools.conf"), lbtest.Program(t, kind)
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(fill.Replace(text)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if kind == "nginx" {
		write(main, drainNginx)
		write(pools, "upstream web { server 127.0.0.1:1 down; } upstream chat { server 127.0.0.1:1 down; }\n")
		s.daemon = lbtest.Start(t, program, "-c", main)
		if slices.Contains(words, "daemon on") {
			s.daemon.PID = s.awaitNewMaster(t)
		}
		s.open = func() (lbsync.Target, error) {
			return nginx.NewTarget(nginx.Settings{
				Config: pools, Services: []string{"web", "chat"},
				Check: config.Command{program, "-c", main, "-t"}, Reload: config.Command{program, "-c", main, "-s", "reload"},
			}, nginx.Options{Services: s.options})
		}
	} else {
		write(main, drainHAProxy)
		write(pools, "backend web\nbackend chat\n")
		master := filepath.Join(s.dir, "master")
		s.daemon = lbtest.Start(t, program, "-W", "-S", master, "-f", main, "-f", pools)
		s.open = func() (lbsync.Target, error) {
			return haproxy.NewTarget(haproxy.Settings{
				Config: pools, Services: []string{"web", "chat"}, RuntimeSocket: filepath.Join(s.dir, "admin"), MasterSocket: master,
				Check: config.Command{program, "-c", "-f", main, "-f", "{file}"},
			}, haproxy.Options{})
		}
	}
	lbtest.Eventually(t, waitLimit, "the balancer answers", func() bool {
		_, trouble := lbtest.Get(t.Context(), s.port)
		return strings.HasPrefix(trouble, "50")
	})
	s.startSyncer(t)
	lbtest.Eventually(t, waitLimit, "web gets requests from the only worker", func() bool {
		before := s.web.requests.Load()
		lbtest.Get(t.Context(), s.port)
		return s.web.requests.Load() > before && s.status().InSync && s.workers() == 1
	})
	s.web.requests.Store(0)
	return s
}

// startSyncer starts an lbsync that knows nothing of the one before it.
func (s *drainSite) startSyncer(t *testing.T) {
	t.Helper()
	target, err := s.open()
	if err != nil {
		t.Fatal(err)
	}
	switch d := target.Driver.(type) {
	case *nginx.Driver:
		target.Driver = polledNginx{d, &s.polls}
	case *haproxy.Driver:
		target.Driver = polledHAProxy{d, &s.polls}
	}
	target.Pace = s.pace
	_, logger := lbtest.NewLog(t)
	cfg := &config.Config{Services: map[string]config.Service{"web": {Prefix: "/web"}, "chat": {Prefix: "/chat"}}}
	s.syncer, err = lbsync.New(cfg, lbsync.Options{
		Targets: []lbsync.Target{target}, Source: &s.registry, Logger: logger, Adopt: true,
		Timing: timing.Delays{Drift: s.drift, LeavingCheck: 30 * time.Millisecond},
	})
	if err != nil {
		t.Fatal(err)
	}
	s.stop = lbtest.Run(t, s.syncer)
}

func (s *drainSite) status() lbsync.TargetStatus { return s.syncer.Status().Targets[0] }

func (s *drainSite) workers() int {
	balancers := procs.Named(func(name string) bool { return name == "haproxy" || name == "nginx" })
	return len(slices.DeleteFunc(balancers, func(p procs.Process) bool { return p.Parent != s.daemon.PID }))
}

// reloadHAProxy makes the worker an old one. For nginx, each drain does that.
func (s *drainSite) reloadHAProxy(t *testing.T) {
	t.Helper()
	before := s.polls.Load()
	s.daemon.ReloadHAProxy(t)
	lbtest.Eventually(t, waitLimit, "lbsync sees the reload", func() bool {
		return s.workers() == 2 && s.polls.Load() > before && s.syncer.Stats().Targets[0].OldWorkers > 0 && s.status().IncompleteReason == ""
	})
}

func (s *drainSite) drain(key string, mark drain.Mark) {
	s.registry.Set(dirs.Drains, key, mark.Value())
}

// state returns whether a host is out of service, and whether lbsync says that it can be stopped.
func (s *drainSite) state(h *countingHost) (out, gone bool) {
	status := s.status()
	lines := slices.DeleteFunc(status.Servers, func(one lbsync.ServedStatus) bool { return one.Addr.String() != h.addr })
	out = !status.ServersUnknown && !slices.ContainsFunc(lines, func(one lbsync.ServedStatus) bool { return one.State == pool.Up && !one.Leaving })
	used := slices.ContainsFunc(lines, func(one lbsync.ServedStatus) bool { return one.Sessions > 0 || one.UnwantedTraffic != "" })
	return out, out && !used && status.IncompleteReason == ""
}

func (s *drainSite) awaitGone(t *testing.T, h *countingHost) {
	t.Helper()
	lbtest.Eventually(t, waitLimit, "the host is gone", func() bool { _, gone := s.state(h); return gone })
}

// mustHold fails the test if the host is called gone during some polls. It calls between while it waits.
func (s *drainSite) mustHold(t *testing.T, h *countingHost, between ...func()) {
	t.Helper()
	lbtest.Eventually(t, waitLimit, "the host is out of service", func() bool { out, _ := s.state(h); return out })
	last := s.polls.Load() + 8
	lbtest.Eventually(t, waitLimit, "lbsync polls", func() bool {
		if _, gone := s.state(h); gone {
			t.Fatalf("the host is called gone: %+v", s.status())
		}
		for _, f := range between {
			f()
		}
		return s.polls.Load() >= last
	})
}

func awaitCount(t *testing.T, what string, count *atomic.Int64, want int64) {
	t.Helper()
	lbtest.Eventually(t, waitLimit, what, func() bool { return count.Load() == want })
}

// A rawClient is one HTTP/1.1 connection.
type rawClient struct {
	net.Conn
	in *bufio.Reader
}

func (s *drainSite) connect(t *testing.T, text string) rawClient {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", "127.0.0.1:"+s.port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() }) // It may be closed already.
	c := rawClient{conn, bufio.NewReader(conn)}
	c.send(t, text)
	return c
}

func (c rawClient) send(t *testing.T, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

// await reads until a line begins with a text.
func (c rawClient) await(t *testing.T, text string) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(waitLimit)) // The read fails, too.
	for line, err := "", error(nil); !strings.HasPrefix(line, text); {
		if line, err = c.in.ReadString('\n'); err != nil {
			t.Fatalf("waiting for %q: %v", text, err)
		}
	}
}

func (c rawClient) ping(t *testing.T) {
	t.Helper()
	c.send(t, "ping\n")
	c.await(t, "ping")
}

func getOf(path string) string { return "GET " + path + " HTTP/1.1\r\nHost: x\r\n\r\n" }

func (s *drainSite) webSocket(t *testing.T, path string) rawClient {
	t.Helper()
	c := s.connect(t, "GET "+path+" HTTP/1.1\r\nHost: x\r\nUpgrade: echo\r\nConnection: Upgrade\r\n\r\n")
	c.await(t, "HTTP/1.1 101")
	return c
}

// http2 returns a function that starts a request on one HTTP/2 connection.
func (s *drainSite) http2(t *testing.T) func(method, path string, body io.Reader) {
	t.Helper()
	transport := &http.Transport{Protocols: new(http.Protocols), MaxConnsPerHost: 1}
	transport.Protocols.SetUnencryptedHTTP2(true)
	return func(method, path string, body io.Reader) {
		req, err := http.NewRequestWithContext(t.Context(), method, "http://127.0.0.5:"+s.port+path, body)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			if resp, err := transport.RoundTrip(req); err == nil { // The hosts' counts tell.
				_, _ = io.Copy(io.Discard, resp.Body)
				_ = resp.Body.Close()
			}
			transport.CloseIdleConnections()
		}()
	}
}
