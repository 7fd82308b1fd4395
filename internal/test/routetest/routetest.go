// Package routetest runs real load balancers that follow routes, for tests.
package routetest

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/route"
	"rollcall/internal/model/route/haproxyrules"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/nginx"
	"rollcall/registry/client"
)

// Answers of the operator's own configuration.
const (
	// Default is that of the application for requests without a route.
	Default = "default"
	// Own is that of the operator's own rule, for paths below /own.
	Own = "own"
)

// OwnRules marks the place for the operator's http-request rules in haproxy.cfg.
const OwnRules = "# Your http-request rules go here."

// AllowAll are limits that let the operator publish everything.
const AllowAll = `[{domains: ["*"], services: ["*"]}]`

// A Balancer is a running HAProxy or nginx with the operator's lines for routes, and the files of its lbsync. That is not started. It follows
// the services in /services/*.
type Balancer struct {
	*nodetest.LbsyncDir
	Daemon lbtest.Daemon
	// Kind is "haproxy" or "nginx". Port is on 127.0.0.1.
	Kind, Port string
}

// Kinds start a load balancer of each kind.
var Kinds = map[string]func(t *testing.T, name, endpoint, limits string) *Balancer{"haproxy": HAProxy, "nginx": Nginx}

const commonYAML = `endpoints: [ENDPOINT]
name: NAME
state_dir: DIR/state
routes: LIMITS
services:
  all: {prefix: /services/*, http_check: {path: /health}}
`

const haproxyYAML = commonYAML + `haproxy:
  - config: DIR/pools.cfg
    services: [all]
    routes_map: DIR/routes.map
    runtime_socket: DIR/admin.sock
    master_socket: DIR/master.sock
    reloads: {min_gap: 100ms, per_minute: 600, jitter: 0s}
    check: [PROGRAM, -c, -f, DIR/haproxy.cfg, -f, "{file}"]
`

var haproxyConf = lbtest.HAProxy{Socket: "DIR/admin.sock", Defaults: []string{"option idle-close-on-response"}, Bind: "127.0.0.1:PORT"}.Text() + `
    OPEN
    ` + OwnRules + `
    ` + haproxyrules.Close + `
    LOOKUPS
    use_backend own.app if { path_beg /own }
    CHOICES
    default_backend default.app
backend ` + haproxy.Unavailable + `
    ` + haproxyrules.Retry + `
backend own.app
    http-request return status 200 content-type text/plain string ` + Own + `
backend default.app
    http-request return status 200 content-type text/plain string ` + Default + `
`

// HAProxy starts one. Name is that of its lbsync, endpoint the URL of a node, and limits the value of routes in lbsync.yaml.
func HAProxy(t *testing.T, name, endpoint, limits string) *Balancer {
	t.Helper()
	b, fill := newBalancer(t, "haproxy", name, endpoint, limits, haproxyYAML)
	lookups, choices := haproxy.RouteRules(b.File("routes.map"))
	join := func(lines []string) string { return strings.Join(lines, "\n    ") }
	rules := strings.NewReplacer("OPEN", join(haproxyrules.Open(b.File("routes.map"))), "LOOKUPS", join(lookups), "CHOICES", join(choices))
	b.Write(t, "haproxy.cfg", rules.Replace(fill(haproxyConf)))
	b.Write(t, "routes.map", haproxy.MapHeader)
	b.Write(t, "pools.cfg", "")
	b.Start(t)
	return b
}

var nginxYAML = strings.Replace(commonYAML, ", http_check: {path: /health}", "", 1) + `nginx:
  - config: DIR/conf.d/pools.conf
    services: [all]
    routes: true
    check: [PROGRAM, -t, -c, DIR/nginx.conf]
    reload: [PROGRAM, -s, reload, -c, DIR/nginx.conf]
`

// Nginx is [HAProxy] for nginx.
func Nginx(t *testing.T, name, endpoint, limits string) *Balancer {
	t.Helper()
	b, _ := newBalancer(t, "nginx", name, endpoint, limits, nginxYAML)
	fallback := lbtest.NewBackend(t, Default, "127.0.0.1")
	locations := "location /own { return 200 " + Own + "; }\nlocation / {\n" + strings.Join(nginx.RouteRules, "\n") + "\nproxy_pass http://" + fallback.Addr + ";\n}"
	b.Write(t, "nginx.conf", strings.Replace(lbtest.NginxConf(b.Path, b.Port), "location / { proxy_pass http://frontends; }", locations, 1))
	if err := os.Mkdir(b.File("conf.d"), 0o755); err != nil {
		t.Fatal(err)
	}
	b.Write(t, "conf.d/pools.conf", nginx.WithoutRoutes+`map "" $rollcall_gen_00000000 { default "0000000000000000"; }`+"\n")
	b.Start(t)
	return b
}

func newBalancer(t *testing.T, kind, name, endpoint, limits, yaml string) (b *Balancer, fill func(string) string) {
	t.Helper()
	b = &Balancer{LbsyncDir: &nodetest.LbsyncDir{Path: lbtest.ShortDir(t)}, Kind: kind, Port: lbtest.FreePort(t)}
	fill = strings.NewReplacer("ENDPOINT", endpoint, "NAME", name, "DIR", b.Path, "LIMITS", limits, "PROGRAM", lbtest.Program(t, kind), "PORT", b.Port).Replace
	b.YAML = fill(yaml)
	b.Write(t, "lbsync.yaml", b.YAML)
	return b, fill
}

// Start starts the load balancer with its files as they are, and waits until it answers.
func (b *Balancer) Start(t *testing.T) {
	t.Helper()
	flags := []string{"-c", b.File("nginx.conf")}
	if b.Kind == "haproxy" {
		flags = []string{"-W", "-S", b.File("master.sock"), "-f", b.File("haproxy.cfg"), "-f", b.File("pools.cfg")}
	}
	b.Daemon = lbtest.Start(t, append([]string{lbtest.Program(t, b.Kind)}, flags...)...)
	b.Await(t, "any.test/own", Own)
}

// Get requests a host name with a path, such as a.test/api, on a new connection. It returns the body, or the status code or error.
func (b *Balancer) Get(ctx context.Context, hostAndPath string) string {
	return b.GetFrom(ctx, "127.0.0.1", hostAndPath)
}

// GetFrom is Get from a client with an IP of 127.0.0.0/8.
func (b *Balancer) GetFrom(ctx context.Context, ip, hostAndPath string) string {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
	return b.GetWith(ctx, &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}, hostAndPath)
}

// GetWith is Get with the connections of a transport.
func (b *Balancer) GetWith(ctx context.Context, transport http.RoundTripper, hostAndPath string) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	host, path, _ := strings.Cut(hostAndPath, "/")
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:"+b.Port+"/"+path, http.NoBody)
	if err != nil {
		return err.Error()
	}
	req.Host = host
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return resp.Status[:3]
	}
	return string(body)
}

// Await waits until a request gets an answer.
func (b *Balancer) Await(t *testing.T, hostAndPath, want string) {
	t.Helper()
	deadline := time.Now().Add(40 * time.Second)
	for got := b.Get(t.Context(), hostAndPath); got != want; got = b.Get(t.Context(), hostAndPath) {
		if time.Now().After(deadline) {
			t.Fatalf("%s answers %s with %q, want %q", b.Kind, hostAndPath, got, want)
		}
		time.Sleep(25 * time.Millisecond)
	}
}

// AddHost starts a host that answers with the name of its service, and registers it.
func AddHost(t *testing.T, c *client.Client, service, name string) *lbtest.Backend {
	t.Helper()
	host := lbtest.NewBackend(t, service, "127.0.0.2")
	nodetest.Set(t, c, filepath.Join("/services", service, name), host.Addr)
	return host
}

// Set writes the operator's route.
func Set(t *testing.T, c *client.Client, name route.Name, target string) {
	t.Helper()
	nodetest.Set(t, c, name.Key(), target)
}
