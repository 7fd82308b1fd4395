package lbsyncd_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync"
	"rollcall/lbsync/lbtest"
)

const wildcardBalancers = `endpoints: [URL]
listen: 127.0.0.1:0
state_dir: DIR/state
routes: [{domains: ["*"], services: ["*"]}]
services:
  all: {prefix: /services/*}
haproxy:
  - {config: DIR/pools.cfg, services: [all], runtime_socket: DIR/r, master_socket: DIR/m, check: [HAPROXY, -c, -f, DIR/main.cfg, -f, "{file}"]}
nginx:
  - {config: DIR/conf.d/up.conf, services: [all], check: [NGINX, -t, -c, DIR/nginx.conf], reload: [NGINX, -s, reload, -c, DIR/nginx.conf]}
`

// byHostHeader sends a request to the backend that its Host header names, or else to frontends.
const byHostHeader = `defaults
    mode http
    option idle-close-on-response
    timeout client 5s
    timeout server 5s
    timeout connect 5s
frontend http
    bind 127.0.0.1:PORT
    use_backend %[req.hdr(host)] if { req.hdr(host) -m reg ^[a-z]+$ }
    use_backend %[str(frontends)]
backend taken
    http-request return status 200 content-type text/plain string operator
`

// recordListings returns the URL of a proxy for a node, and a function that returns what was listed at and below /services.
func recordListings(t *testing.T, n *node.Node) (proxyURL string, listed func() []string) {
	t.Helper()
	to, err := url.Parse(n.URL())
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var paths []string
	proxy := httputil.NewSingleHostReverseProxy(to)
	proxy.FlushInterval, proxy.ErrorHandler = -1, func(http.ResponseWriter, *http.Request, error) {}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path := strings.TrimPrefix(r.URL.Path, "/v2/keys"); strings.HasPrefix(path, "/services") && !r.URL.Query().Has("wait") {
			mu.Lock()
			paths = append(paths, path)
			mu.Unlock()
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL, func() []string { mu.Lock(); defer mu.Unlock(); return slices.Clone(paths) }
}

// A new directory is served by the Syncer that runs. The other services notice nothing, and lbsync.yaml is not read.
func TestNewDirectoryAddsAService(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	endpoint, listed := recordListings(t, n)
	c := nodetest.NewClient(t, n.URL())
	register := func(service, host string) {
		nodetest.Set(t, c, "/services/"+service+"/"+host, lbtest.NewBackend(t, host, "127.0.0.2").Addr)
	}
	d, port := &nodetest.LbsyncDir{Path: lbtest.ShortDir(t)}, lbtest.FreePort(t)
	haproxy := lbtest.Program(t, "haproxy")
	fill := strings.NewReplacer("URL", endpoint, "DIR", d.Path, "PORT", port, "HAPROXY", haproxy, "NGINX", lbtest.Program(t, "nginx"))
	d.Write(t, "lbsync.yaml", fill.Replace(wildcardBalancers))
	d.Write(t, "main.cfg", fill.Replace(byHostHeader))
	d.Write(t, "pools.cfg", "")
	lbtest.Start(t, haproxy, "-W", "-db", "-S", d.File("m"), "-f", d.File("main.cfg"), "-f", d.File("pools.cfg"))
	lbtest.StartNginx(t, d.Path, "up.conf", lbtest.FreePort(t))
	d.Write(t, "conf.d/up.conf", "")
	wantAnswer := func(service, want string) {
		t.Helper()
		lbtest.Eventually(t, time.Minute, want+" answers", func() bool { got, _ := lbtest.Get(t.Context(), port, service); return got == want })
	}
	register("frontends", "web1")
	s, log, _ := nodetest.RunLbsync(t, d)
	syncer := s.Syncer()
	wantAnswer("frontends", "web1")
	lbtest.Eventually(t, time.Minute, "lbsync is ready", func() bool { return isReady(t, s) })
	d.Write(t, "lbsync.yaml", "half: [edited")

	load, before := lbtest.StartLoad(t, port, 30), len(listed())
	register("api", "api1") // It sorts first, so that each service moves.
	lbtest.Eventually(t, time.Minute, "api1 answers", func() bool {
		if _, known := s.Pools(); !known || !s.Stats().Registry.Reachable || len(s.Status().Targets) != 2 {
			t.Error("the feeds or the status were disturbed")
		}
		got, _ := lbtest.Get(t.Context(), port, "api")
		return got == "api1"
	})
	d.Has(t, "conf.d/up.conf", "upstream api ")
	if got := listed()[before:]; !slices.Equal(got, []string{"/services/api"}) {
		t.Errorf("listed %v", got)
	}

	register("taken", "squatter")
	lbtest.Eventually(t, time.Minute, "the clash is in the status", func() bool { return len(s.Status().Ignored) == 1 })
	wantAnswer("taken", "operator")
	register("api", "api2")
	wantAnswer("api", "api2")
	nodetest.Set(t, c, dirs.Routes+"/api.example", "api")
	lbtest.Eventually(t, time.Minute, "the feed has the route", func() bool { table, _ := s.Routes(); return table.Services()["api"] })
	key, value := drain.Question("/services/api", "question")
	nodetest.Set(t, c, key, value)
	lbtest.Eventually(t, time.Minute, "both load balancers report on api", func() bool {
		return strings.Count(nodetest.Answer(t, http.MethodGet, n.URL()+"/v2/keys"+dirs.Reports+"?recursive=true", ""), "question") == 2
	})
	if failed := load.Stop(); len(failed) > 0 || s.Syncer() != syncer || log.Has("level=ERROR") {
		t.Errorf("failed requests: %v; the Syncer is the same: %v", failed, s.Syncer() == syncer)
	}
}

// newWildcardDir has lbsync write the pools of /services/*, with further options of that service.
func newWildcardDir(t *testing.T, n *node.Node, options string) *nodetest.LbsyncDir {
	t.Helper()
	d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(n.URL())+"\nstate_dir: STATE")
	d.Write(t, "lbsync.yaml", strings.NewReplacer("STATE", d.Path, "/frontends", "/services/*"+options).Replace(d.YAML))
	d.Write(t, "haproxy.tmpl", "# file\n{{range .Pools}}# {{.Name}}:{{range .Servers}} {{.Address}}{{end}}\n{{end}}# end\n")
	return d
}

// A directory that has been gone for a day leaves, unless a rule or a route names it, or a held host still serves.
func TestRetiredServiceLeaves(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	c, d, port := nodetest.NewClient(t, n.URL()), &nodetest.LbsyncDir{Path: lbtest.ShortDir(t)}, lbtest.FreePort(t)
	haproxy := lbtest.Program(t, "haproxy")
	fill := strings.NewReplacer("URL", n.URL(), "DIR/state", d.Path, "DIR", d.Path, "PORT", port, "HAPROXY", haproxy, "PAST", `"2020-01-01T00:00:00Z"`)
	yaml, _, _ := strings.Cut(wildcardBalancers, "nginx:")
	d.Write(t, "lbsync.yaml", fill.Replace(yaml+"timing: {relist: 1s}\n"))
	d.Write(t, "main.cfg", fill.Replace(strings.Replace(byHostHeader, "use_backend %[str(frontends)]", "use_backend named if { path /x }\ndefault_backend frontends", 1)))
	d.Write(t, "services.json", fill.Replace(`{"/services": {"old": PAST, "named": PAST, "routed": PAST, "frontends": PAST}}`))
	nodetest.Set(t, c, dirs.Routes+"/shop.example", "routed")
	nodetest.Set(t, c, "/services/frontends/1", lbtest.NewBackend(t, "web1", "127.0.0.2").Addr)
	nodetest.Set(t, c, "/services/held/1", lbtest.NewBackend(t, "held1", "127.0.0.2").Addr)
	s, _, _ := nodetest.RunLbsync(t, d)
	d.Has(t, "pools.cfg", "backend old")
	lbtest.Start(t, haproxy, "-W", "-db", "-S", d.File("m"), "-f", d.File("main.cfg"), "-f", d.File("pools.cfg"))
	answer := func(service string) string { got, _ := lbtest.Get(t.Context(), port, service); return got }
	syncer := s.Syncer()
	lbtest.Eventually(t, 30*time.Second, "held1 answers", func() bool { return answer("held") == "held1" })
	nodetest.Remove(t, c, "/services/held/1")
	s.SkipADay("/services", "held")
	lbtest.Eventually(t, 30*time.Second, "old has no backend", func() bool { return answer("old") == "web1" })
	nodetest.Set(t, c, "/services/old/1", lbtest.NewBackend(t, "old1", "127.0.0.2").Addr)
	lbtest.Eventually(t, 30*time.Second, "old is back", func() bool { return answer("old") == "old1" && len(s.Status().Targets[0].Servers) == 3 })
	if answer("named") == "web1" || answer("routed") == "web1" || answer("held") != "held1" || s.Syncer() != syncer {
		t.Errorf("named: %q, routed: %q, held: %q; the Syncer is the same: %v", answer("named"), answer("routed"), answer("held"), s.Syncer() == syncer)
	}
}

// The first service with a second site needs a new Syncer, which reports there, too. Later ones do not.
func TestNewDirectoryWithASecondSite(t *testing.T) {
	t.Parallel()
	own, _ := nodetest.Run(t, node.Config{Name: "own"})
	second, _ := nodetest.Run(t, node.Config{Name: "second"})
	d := newWildcardDir(t, own, ", remote: {endpoints: ['"+second.URL()+"']}")
	s, _, _ := nodetest.RunLbsync(t, d)
	syncers := []*lbsync.Syncer{s.Syncer()}
	for _, name := range []string{"web", "api"} {
		nodetest.Set(t, nodetest.NewClient(t, second.URL()), "/services/"+name+"/2", "10.0.0.2")
		nodetest.Set(t, nodetest.NewClient(t, own.URL()), "/services/"+name+"/1", "10.0.0.1")
		d.Has(t, "haproxy.cfg", "# "+name+": 10.0.0.1:8080 10.0.0.2:8080\n")
		syncers = append(syncers, s.Syncer())
	}
	if syncers[0] == syncers[1] || syncers[1] != syncers[2] {
		t.Errorf("syncers: %p %p %p", syncers[0], syncers[1], syncers[2])
	}
}
