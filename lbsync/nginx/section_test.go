package nginx

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// balanced gives the rig's service options.
func (r *rig) balanced(b config.Balancing) {
	r.services = map[string]config.Service{"frontends": {Balancing: b}}
}

func backup(addr string) string {
	host, port, _ := strings.Cut(addr, ":")
	return `{"addr":"` + host + `","port":` + port + `,"backup":true}`
}

func drained(addr string) string {
	return strings.Replace(backup(addr), `"backup":true`, `"state":"drain"`, 1)
}

// While one server works on a request, all others go to the other server. Round robin would give it every second one.
func TestLeastConn(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.balanced(config.Balancing{Balance: config.LeastConn})
	release, arrived := make(chan struct{}), make(chan struct{}, 100)
	slow := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		arrived <- struct{}{}
		<-release
	}))
	t.Cleanup(slow.Close)
	r.registry.Set(prefix, "slow", slow.Listener.Addr().String())
	r.start(t)
	lbtest.Eventually(t, waitLimit, "the slow one is applied", func() bool { return r.applied() == 1 })
	r.registry.Set(prefix, "quick", lbtest.NewBackend(t, "quick", "127.0.0.2").Addr)
	lbtest.Eventually(t, waitLimit, "the quick one is applied", func() bool { return r.applied() == 2 })
	done := make(chan struct{})
	go func() {
		defer close(done)
		for len(arrived) == 0 {
			<-lbtest.StartGet(t, r.port)
		}
	}()
	lbtest.Eventually(t, waitLimit, "the slow one has a request", func() bool { return len(arrived) == 1 })
	if !r.only(t, "quick") {
		t.Error("a busy server gets as much as an idle one")
	}
	close(release)
	<-done
}

// All requests of an address go to one server; a backup gets them when no other is up.
func TestSourceWithABackup(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.balanced(config.Balancing{Balance: config.Source})
	for name, ip := range map[string]string{"one": "127.0.0.2", "two": "127.0.0.3"} {
		r.registry.Set(prefix, name, lbtest.NewBackend(t, name, ip).Addr)
	}
	r.registry.Set(prefix, "spare", backup(lbtest.NewBackend(t, "spare", "127.0.0.4").Addr))
	r.start(t)
	lbtest.Eventually(t, waitLimit, "one of the two gets all", func() bool { return r.only(t, "one") || r.only(t, "two") })
	r.registry.Delete(prefix, "one")
	lbtest.Eventually(t, waitLimit, "the other one gets all", func() bool { return r.only(t, "two") })
	r.registry.Delete(prefix, "two")
	lbtest.Eventually(t, waitLimit, "the backup gets all", func() bool { return r.only(t, "spare") })
}

// What the operator writes replaces the template's own line of that kind.
func TestExtraLines(t *testing.T) {
	t.Parallel()
	main := t.TempDir() + "/nginx.conf"
	writeFile(t, main, lbtest.NginxStreamConf(t.TempDir(), "1"))
	for name, tt := range map[string]struct {
		b    config.Balancing
		want string
	}{
		"none":       {config.Balancing{}, "zone; server; server backup; keepalive 16; keepalive_timeout 4s"},
		"keepalive":  {config.Balancing{Extra: map[string]string{"nginx": "keepalive 32;\n"}}, "zone; keepalive 32; server; server backup; keepalive_timeout 4s"},
		"other":      {config.Balancing{Extra: map[string]string{"nginx": "\n keepalive_timeout 9s;\n"}}, "zone; keepalive_timeout 9s; server; server backup; keepalive 16"},
		"keep none":  {config.Balancing{Extra: map[string]string{"nginx": "keepalive_timeout 0;"}}, "zone; keepalive_timeout 0; server; server backup"},
		"method":     {config.Balancing{Balance: config.LeastConn, Extra: map[string]string{"nginx": "random two;"}}, "zone; random two; server; server down; keepalive 16; keepalive_timeout 4s"},
		"both":       {config.Balancing{Balance: config.LeastConn, Extra: map[string]string{"nginx": "keepalive 32;"}}, "zone; least_conn; keepalive 32; server; server backup; keepalive_timeout 4s"},
		"a stream":   {config.Balancing{Mode: config.ModeTCP, Balance: config.Source}, "zone; hash $remote_addr consistent; server; server down"},
		"verbatim":   {config.Balancing{Verbatim: true}, "server; server backup"},
		"of HAProxy": {config.Balancing{Extra: map[string]string{"haproxy": "retries 1"}}, "zone; server; server backup; keepalive 16; keepalive_timeout 4s"},
	} {
		t.Run(name, func(t *testing.T) {
			services := map[string]config.Service{"frontends": {Balancing: tt.b}}
			conf := Settings{
				Config: "/etc/nginx/frontends.conf", Services: []string{"frontends"},
				Check: config.Command{lbtest.Program(t, "nginx"), "-t", "-c", main}, Verify: "127.0.0.1:9913",
			}
			d := newTargetFor(t, conf, services).Driver
			text, err := d.Render(newPools(t))
			if err != nil {
				t.Fatal(err)
			}
			if got := summary(string(text)); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
			path := t.TempDir() + "/candidate"
			writeFile(t, path, string(text))
			if err := d.CheckCandidate(t.Context(), path); err != nil {
				t.Error(err)
			}
		})
	}
}

// The zone of a verbatim service is the operator's for as long as the servers fit into it.
func TestVerbatimZoneGrows(t *testing.T) {
	t.Parallel()
	const zone = "zone own 64k;"
	conf := Settings{Config: "/etc/nginx/frontends.conf", Services: []string{"frontends"}, Check: config.Command{lbtest.Program(t, "nginx"), "-t"}}
	b := config.Balancing{Verbatim: true, Extra: map[string]string{"nginx": zone}}
	d := newTargetFor(t, conf, map[string]config.Service{"frontends": {Balancing: b}}).Driver
	for servers, stays := range map[int]bool{17: true, 200: false} {
		var values []string
		for i := range servers {
			values = append(values, fmt.Sprintf("2001:db8::%x", i+1))
		}
		text, err := d.Render([]pool.Pool{newPoolOf(t, "frontends", values...)})
		if err != nil {
			t.Fatal(err)
		}
		path := t.TempDir() + "/candidate"
		writeFile(t, path, string(text))
		if err := d.CheckCandidate(t.Context(), path); err != nil || strings.Contains(string(text), zone) != stays || strings.Count(string(text), "zone ") != 1 {
			t.Errorf("%d servers: %v\n%s", servers, err, text)
		}
	}
}

// The operator's files may have a zone with the name of the service, and the variables of extra lines.
func TestNamesOfTheOperator(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	writeFile(t, filepath.Join(r.dir, "conf.d", "operator.conf"),
		"limit_conn_zone $binary_remote_addr zone=frontends:1m;\nmap $uri $part { default a; }\nmap $uri $backend { default b; }\n")
	r.balanced(config.Balancing{Extra: map[string]string{"nginx": "hash $part$backend;"}})
	r.registry.Set(prefix, "fe1", lbtest.NewBackend(t, "one", "127.0.0.2").Addr)
	r.start(t)
	lbtest.Eventually(t, waitLimit, "one gets traffic", func() bool { return r.only(t, "one") })
}

// The candidate is checked with the operator's modules for its block.
func TestModules(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, dir+"/nginx.conf", "user www; include *.load;\nhttp {}\n")
	writeFile(t, dir+"/a.load", "load_module modules/ngx_http_fair_module.so;\n# load_module modules/ngx_http_old_module.so;\n")
	writeFile(t, dir+"/b.load", "load_module modules/ngx_stream_module.so;\n")
	for stream, want := range map[bool]string{false: "load_module modules/ngx_http_fair_module.so;", true: "load_module modules/ngx_stream_module.so;"} {
		if got := loadModules(readWithout(dir+"/nginx.conf"), stream); got != want {
			t.Errorf("stream %v: %q", stream, got)
		}
	}
}

// nginx keeps a connection, and closes it by the template's timeout, not after its own minute. TestExtraLines has the value.
func TestIdleConnectionsEndEarly(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	port := lbtest.FreePort(t)
	writeFile(t, filepath.Join(r.dir, "conf.d", "operator.conf"), "server { listen 127.0.0.1:"+port+
		"; location / { proxy_pass http://frontends; proxy_http_version 1.1; proxy_set_header Connection \"\"; } }\n")
	var idle, closed atomic.Bool
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateIdle:
			idle.Store(true)
		case http.StateClosed:
			closed.Store(true)
		default:
		}
	}
	server.Start()
	t.Cleanup(server.Close)
	r.put(t, newPoolOf(t, "frontends", server.Listener.Addr().String()))
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	<-lbtest.StartGet(t, port)
	lbtest.Eventually(t, waitLimit, "nginx closes the connection", closed.Load)
	if kept := time.Since(began); !idle.Load() || kept < time.Second {
		t.Errorf("kept for %v", kept)
	}
}

// When all servers have failed, nginx does not leave them out for long: requests reach them when they work again.
func TestAllServersFail(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		balancing config.Balancing
		value     func(addr string) string // of the second server
		atOnce    bool
	}{
		"roundrobin": {config.Balancing{}, strings.Clone, false},
		"leastconn":  {config.Balancing{Balance: config.LeastConn}, strings.Clone, false},
		"one is up":  {config.Balancing{}, drained, true},
		"source":     {config.Balancing{Balance: config.Source}, strings.Clone, false},
		"backup":     {config.Balancing{}, backup, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.balanced(tt.balancing)
			addrs := []string{"127.0.0.2:" + lbtest.FreePort(t), "127.0.0.3:" + lbtest.FreePort(t)}
			r.put(t, newPoolOf(t, "frontends", addrs[0], tt.value(addrs[1])))
			if err := r.reload(t); err != nil {
				t.Fatal(err)
			}
			works := func() bool { _, trouble := lbtest.Get(t.Context(), r.port); return trouble == "" }
			for range 20 {
				if works() {
					t.Fatal("an answer although no server works")
				}
			}
			for _, addr := range addrs {
				lbtest.Serve(t, addr, func(http.ResponseWriter, *http.Request) {})
			}
			if works() {
				return
			}
			if tt.atOnce {
				t.Fatal("the first request fails although a server works")
			}
			lbtest.Eventually(t, waitLimit, "an answer", works)
			if file := readFile(t, r.config); !strings.Contains(file, "fail_timeout=1s") {
				t.Errorf("the servers are left out for longer than a second:\n%s", file)
			}
		})
	}
}

// A request that times out runs once on each server, as with a static upstream.
func TestTimedOutRequestRunsOncePerServer(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	writeFile(t, filepath.Join(r.dir, "conf.d", "operator.conf"), "proxy_read_timeout 100ms;\n")
	var runs [3]atomic.Int32
	var addrs []string
	for i := range runs {
		addrs = append(addrs, lbtest.Serve(t, "127.0.0.2:0", func(_ http.ResponseWriter, req *http.Request) {
			runs[i].Add(1)
			<-req.Context().Done()
		}))
	}
	r.put(t, newPoolOf(t, "frontends", addrs...))
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	if trouble := <-lbtest.StartGet(t, r.port); !strings.HasPrefix(trouble, "504") {
		t.Errorf("got %q, want 504", trouble)
	}
	for i := range runs {
		lbtest.Eventually(t, waitLimit, "the server has the request", func() bool { return runs[i].Load() > 0 })
		if got := runs[i].Load(); got != 1 {
			t.Errorf("server %d ran the request %d times", i, got)
		}
	}
}

func TestStream(t *testing.T) {
	t.Parallel()
	r := newRigOf(t, lbtest.NginxStreamConf, func(port string) bool {
		conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", "127.0.0.1:"+port)
		return err == nil && conn.Close() == nil
	})
	r.balanced(config.Balancing{Mode: config.ModeTCP})
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r.registry.Set(prefix, "fe1", one.Addr)
	r.registry.Set(prefix, "fe2", two.Addr)
	r.start(t)
	lbtest.Eventually(t, waitLimit, "both get traffic", func() bool { return r.only(t, "one", "two") })
	lbtest.Eventually(t, waitLimit, "the change is applied", func() bool { return r.applied() == 1 })
	driver := newTargetFor(t, r.conf, r.services).Driver
	live, err := driver.Sync(t.Context(), []byte(readFile(t, r.config)))
	if err != nil || !live.Running || live.FileUnknown || live.ReloadReason != "" {
		t.Errorf("nginx tells %+v, %v", live, err)
	}
	r.registry.Delete(prefix, "fe1")
	lbtest.Eventually(t, waitLimit, "the removal is applied", func() bool { return r.applied() == 2 })
	if !r.only(t, "two") || r.failures(lbsync.StepVerify)+r.failures(lbsync.StepCheck) > 0 {
		t.Error("a removed server gets traffic, or something had to be tried again")
	}
}

func newPools(t *testing.T) []pool.Pool {
	t.Helper()
	return []pool.Pool{newPoolOf(t, "frontends", "127.0.0.2:80", backup("127.0.0.3:80"))}
}

// summary lists the directives of the first upstream, without what is the same in all of these tests.
func summary(text string) string {
	_, text, _ = strings.Cut(text, "upstream frontends {\n")
	text, _, _ = strings.Cut(text, "\n}")
	var lines []string
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(strings.TrimSpace(line), ";")
		words := strings.Fields(line)
		switch last := words[len(words)-1]; {
		case words[0] == "server" && (last == "backup" || last == "down"):
			line = "server " + last
		case words[0] == "server", words[0] == "zone":
			line = words[0]
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}
