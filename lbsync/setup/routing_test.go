package setup_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/model/route/haproxyrules"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/setup"
	"rollcall/registry/client"
)

// A routedSite is a load balancer in a directory, with a registry.
type routedSite struct {
	routetest.Balancer
	registry  *client.Client
	url, main string
}

func newRoutedSite(t *testing.T, kind, dir string) *routedSite {
	t.Helper()
	n, _ := nodetest.Run(t, node.Config{Name: "one"})
	b := routetest.Balancer{LbsyncDir: &nodetest.LbsyncDir{Path: dir}, Kind: kind, Port: lbtest.FreePort(t)}
	return &routedSite{b, nodetest.NewClient(t, n.URL()), n.URL(), map[string]string{"haproxy": "haproxy.cfg", "nginx": "nginx.conf"}[kind]}
}

// replace edits a file as its operator does.
func (s *routedSite) replace(t *testing.T, name, old, next string) {
	t.Helper()
	text := read(t, s.File(name))
	if !strings.Contains(text, old) {
		t.Fatalf("%s has no %q:\n%s", name, old, text)
	}
	write(t, s.File(name), strings.Replace(text, old, next, 1))
}

func (s *routedSite) init(t *testing.T, routes bool) string {
	t.Helper()
	said, err := run(t, s.Path, s.main, func(o *setup.Options) { o.Yes, o.Joined, o.Routes, o.Endpoints = true, true, routes, []string{s.url} })
	if err != nil {
		t.Fatal(err)
	}
	t.Log(said)
	return said
}

func (s *routedSite) runLbsync(t *testing.T) (hangUp func()) {
	t.Helper()
	s.replace(t, "lbsync.yaml", "127.0.0.1:4002", "127.0.0.1:0")
	_, _, hangUp = nodetest.RunLbsync(t, s.LbsyncDir)
	return hangUp
}

// wantRoutes publishes a new service, and checks who answers. Web is the answer to a request without a route.
func (s *routedSite) wantRoutes(t *testing.T, web string) {
	t.Helper()
	routetest.AddHost(t, s.registry, "api", "a")
	nodetest.Set(t, s.registry, "/_routes/from_hosts/claimed.test", "api")
	routetest.Set(t, s.registry, "gone.test", "missing")
	routetest.Set(t, s.registry, "api.test", "api")
	s.Await(t, "api.test/", "api")
	s.Await(t, "gone.test/", "503")
	for request, want := range map[string]string{"api.test/own": routetest.Own, "api.test/admin": "403", "shop.test/": web, "claimed.test/": web} {
		s.Await(t, request, want)
	}
}

// wantDenied checks that no spelling of api.test passes the operator's rule for a path.
func (s *routedSite) wantDenied(t *testing.T, path string) {
	t.Helper()
	for _, host := range []string{"api.test", "api.test.", "api.test:80", "API.test:1"} {
		if got := s.Get(t.Context(), host+path); got != "403" {
			t.Errorf("%s gets %q", host+path, got)
		}
	}
}

// wantNoWarning has HAProxy check files.
func wantNoWarning(t *testing.T, paths ...string) {
	t.Helper()
	args := []string{"-c", "-dW"}
	for _, path := range paths {
		args = append(args, "-f", path)
	}
	if out, _ := exec.CommandContext(t.Context(), "haproxy", args...).CombinedOutput(); regexp.MustCompile(`\[ALERT\]|\[WARNING\].*\.cfg|timeouts`).Match(out) {
		t.Errorf("%s", out)
	}
}

const ownBackend = "backend own\n    http-request return status 200 content-type text/plain string own\n"

// A fresh HAProxy follows routes. The operator's rules work at the places that the file names.
func TestFreshRoutes(t *testing.T) {
	t.Parallel()
	f, dir := newFresh(t, "EXTRAOPTS=\"-S DIR/master.sock\"\n")
	s := newRoutedSite(t, "haproxy", dir)
	f.Endpoints, f.Bind = []string{s.url}, "127.0.0.1:"+s.Port
	const mine = "a.test mine\n"
	s.Write(t, "routes.map", mine)
	_, command := carryOut(t, f)
	s.replace(t, "frontend.cfg", "# Your http-request rules go here.", "http-request deny if { hdr(host) -i api.test } { path_beg /admin }")
	s.replace(t, "frontend.cfg", "# use_backend api if { path_beg /api/ }", "use_backend own if { path_beg /own }")
	s.Write(t, "frontend.cfg", read(t, s.File("frontend.cfg"))+ownBackend)
	wantNoWarning(t, f.File, s.File("frontend.cfg"), s.File("pools.cfg"))
	lbtest.Start(t, command...)
	s.Await(t, "shop.test/own", routetest.Own)
	routetest.AddHost(t, s.registry, "web", "a")
	s.runLbsync(t)
	s.wantRoutes(t, "web")
	s.wantDenied(t, "/admin")
	if read(t, s.File("routes.map")) != mine {
		t.Error("the operator's own routes.map has changed")
	}
}

// An HAProxy before 2.6 gets no routes. Nor does a file that is written again beside one from that time.
func TestFreshWithoutRoutes(t *testing.T) {
	f, dir := newFresh(t, "")
	old := filepath.Join(t.TempDir(), "haproxy")
	write(t, old, "#!/bin/sh\n[ \"$1\" != -cc ] && exec "+lbtest.Program(t, "haproxy")+" \"$@\"\n")
	if err := os.Chmod(old, 0o700); err != nil {
		t.Fatal(err)
	}
	path := os.Getenv("PATH")
	t.Setenv("PATH", filepath.Dir(old)+":"+path)
	if _, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) { o.Routes = true }); err == nil || !strings.Contains(err.Error(), "HAProxy 2.6") {
		t.Errorf("--routes: %v", err)
	}
	carryOut(t, f)
	want := tree(t, dir)
	if all := fmt.Sprint(want); strings.Contains(all, "routes") {
		t.Errorf("the files have routes: %s", all)
	}
	t.Setenv("PATH", path)
	for _, name := range []string{"frontend.cfg", "lbsync.yaml"} {
		write(t, filepath.Join(dir, name), "")
		carryOut(t, f)
		if d := cmp.Diff(want, tree(t, dir)); d != "" {
			t.Errorf("%s: %s", name, d)
		}
	}
}

// routedHAProxy has an allow rule, after which no http-request rule runs, and a last defaults section that suits no HTTP backend.
var routedHAProxy = lbtest.HAProxy{Socket: "DIR/admin.sock", Bind: "127.0.0.1:PORT"}.Text() + `
    http-request set-header Host api.test if { hdr(host) alias.test }
    acl twice req.hdr_cnt(host) gt 1
    http-request deny if twice
    http-request deny if { hdr(host) -i api.test } { path /private }
    http-request allow if !{ path_beg /admin }
    http-request deny
    redirect location / if { path /moved }
    use_backend own if { path_beg /own }
    default_backend web
backend web
    http-request deny if { path /secret }
    server web1 OLD
` + ownBackend + `defaults
    mode tcp
    timeout connect 1s
    timeout server 1ms
`

const routedLocations = `if ($host = alias.test) { return 200 api; }
        location /own { return 200 own; }
        location / {
            if ($uri ~ ^/(admin|secret)) { return 403; }
            proxy_pass http://web;
        }`

// newOwnSite returns a load balancer with the operator's own files, whose host has registered. It does not run yet.
func newOwnSite(t *testing.T, kind string) *routedSite {
	t.Helper()
	s := newRoutedSite(t, kind, lbtest.ShortDir(t))
	old := routetest.AddHost(t, s.registry, "web", "web1")
	if kind == "nginx" {
		write(t, s.File("conf.d/own.conf"), "upstream web { server "+old.Addr+"; }\nupstream own { server unix:/none; }\n")
		s.Write(t, s.main, strings.Replace(lbtest.NginxConf(s.Path, s.Port), "location / { proxy_pass http://frontends; }", routedLocations, 1))
		return s
	}
	s.Write(t, s.main, strings.NewReplacer("DIR", s.Path, "PORT", s.Port, "OLD", old.Addr).Replace(routedHAProxy))
	s.Write(t, "default", "CONFIG="+s.File(s.main)+"\nEXTRAOPTS=\"-S "+s.File("master.sock")+"\"\n")
	return s
}

// wantOwnRoutes is wantRoutes for a site of newOwnSite.
func (s *routedSite) wantOwnRoutes(t *testing.T) {
	t.Helper()
	routetest.Set(t, s.registry, "twin.test", "web")
	nodetest.Set(t, s.registry, "/services/own/a", lbtest.NewBackend(t, "namesake", "127.0.0.2").Addr) // A second backend "own" would be invalid.
	s.wantRoutes(t, "web")
	s.Await(t, "alias.test/", "api")
	if got := s.Get(t.Context(), "twin.test/secret"); got == "web" {
		t.Error("a route reaches the hosts of web without its access rule")
	}
	if s.Kind == "haproxy" {
		s.wantDenied(t, "/private")
		s.Await(t, "api.test:8080/", "api")
		wantNoWarning(t, s.File(s.main), s.File("pools.cfg"))
	}
}

func TestInitWithRoutes(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for kind := range routetest.Kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := newOwnSite(t, kind)
			said := s.init(t, true)
			do(t, s.Path, said, "Send requests")
			s.Start(t)
			s.runLbsync(t)
			s.wantOwnRoutes(t)
			if again := s.init(t, true); !strings.HasPrefix(again, "Routes are already on.") || !strings.Contains(said, setup.RouteExample) {
				t.Errorf("the first run has no command, or the second has steps: %s", again)
			}
		})
	}
}

// between returns a part of the printed steps, without its indentation.
func between(said, from, to string) string {
	_, text, _ := strings.Cut(said, from)
	text, _, _ = strings.Cut(text, to)
	return strings.ReplaceAll(text, "\n    ", "\n")
}

// addRouteKeys does the first of the steps that turn routes on later.
func (s *routedSite) addRouteKeys(t *testing.T, said string) {
	t.Helper()
	s.replace(t, "lbsync.yaml", "\nservices:", between(said, "lbsync.yaml:\n", `# Below "services":`)+"services:"+between(said, `# Below "services":`, "# Below"))
	s.replace(t, "lbsync.yaml", "]\n    ", ", others]"+between(said, "Append others to its list of services.", "  2. ")+"    ")
}

// applyChanges does the step that changes the load balancer's files.
func (s *routedSite) applyChanges(t *testing.T, said string) {
	t.Helper()
	diff := between(said, "Make these changes:\n", ". Reload the load balancer")
	patch := exec.CommandContext(t.Context(), lbtest.Program(t, "git"), "apply", "--unsafe-paths", "-p"+strconv.Itoa(strings.Count(s.Path, "/")+1))
	patch.Dir, patch.Stdin = s.Path, strings.NewReader(diff[:strings.LastIndexByte(diff, '\n')])
	if out, err := patch.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// The operator of a running lbsync follows the printed steps.
func TestRoutesLater(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for kind := range routetest.Kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := newOwnSite(t, kind)
			do(t, s.Path, s.init(t, false), "Send requests")
			before := tree(t, s.Path)
			said := strings.ReplaceAll(s.init(t, true), "/DIR", s.Path)
			if d := cmp.Diff(before, tree(t, s.Path)); d != "" {
				t.Errorf("files have changed: %s", d)
			}
			s.Start(t)
			hangUp := s.runLbsync(t)
			s.addRouteKeys(t, said)
			hangUp()
			s.Has(t, map[string]string{"haproxy": "routes.map", "nginx": "pools.conf"}[kind], map[string]string{"haproxy": "#", "nginx": "$rollcall_route"}[kind])
			s.applyChanges(t, said)
			reload(t, s.Path)
			s.wantOwnRoutes(t)
		})
	}
}

// Rules for routes that the operator has added compute names of backends, and keep none from moving.
func TestRulesBeforeInit(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	dir := t.TempDir()
	lookups, choices := haproxy.RouteRules(dir + "/mine.map")
	rules := strings.Join(append(lookups, choices...), "\n") + "\n"
	write(t, dir+"/mine.map", haproxy.MapHeader)
	write(t, dir+"/haproxy.cfg", strings.Replace(small, "    default_backend", rules+"    default_backend", 1)+"backend "+haproxy.Unavailable+"\n")
	if _, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) { o.Yes, o.Routes = true, true }); err != nil {
		t.Fatal(err)
	}
	after := read(t, dir+"/.haproxy.cfg.with-lbsync")
	if !strings.Contains(after, rules+"    default_backend web-hosts") || strings.Count(after, lookups[0]) != 1 ||
		!strings.Contains(read(t, dir+"/lbsync.yaml"), dir+"/mine.map") {
		t.Error(after, read(t, dir+"/lbsync.yaml"))
	}
}

// A frontend that has only the lookups and choices gets the lines around its access rules, once.
func TestCopiedRulesAreCompleted(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	s := newOwnSite(t, "haproxy")
	do(t, s.Path, s.init(t, true), "Send requests")
	complete := read(t, s.File(s.main))
	s.Write(t, s.main, regexp.MustCompile(`(?m)^.*(?:plain name.*(?:\n.*){7}|rc_host.*)\n`).ReplaceAllString(complete, ""))
	said := s.init(t, true)
	for _, line := range append(haproxyrules.Open("/DIR/routes.map"), haproxyrules.Close) {
		if !strings.Contains(said, "+    "+line) {
			t.Errorf("the changes lack %s", line)
		}
	}
}

// Only the frontends for visitors get routes, and HAProxy has no warning for them.
func TestFrontendsForRoutes(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	const app, internal, noBackend = "\ndefault_backend web", "its address looks internal", "it sends no requests to a backend"
	frontends := map[string]string{ // The text after the name, and why it gets no routes.
		"bind :80\nredirect location / if { path /a }\nstats enable" + app:                         "",
		"bind :443\ntcp-request content accept\nhttp-request set-path /a\nuse_backend web if TRUE": "",
		"bind 10.9.0.1:9200" + app: internal,
		"bind 127.0.0.1:80" + app:  internal,
		"bind :8404\nstats enable": noBackend,
		"bind 10.9.0.2:80\nhttp-request redirect scheme https unless { ssl_fc }": noBackend,
		"bind 10.9.0.3:80\nredirect scheme https" + app:                          "takes all its requests",
		"bind 10.9.0.4:80\nhttp-request use-service prometheus-exporter" + app:   "takes all its requests",
		"bind 10.9.0.5:80\nuse_backend web":                                      "takes all its requests",
		"bind 10.9.0.6:80\nmode tcp" + app:                                       "its mode is not http",
	}
	dir, text, want := t.TempDir(), small+"listen both\nbind 10.9.0.7:80\nserver a 10.9.1.1:80\n", []string{"listen both gets routes"}
	for lines, why := range frontends {
		name := fmt.Sprint("frontend f", len(want))
		text, want = text+name+"\n"+lines+"\n", append(want, name+map[bool]string{true: " gets routes", false: " gets no routes: .*" + why}[why == ""])
	}
	write(t, dir+"/haproxy.cfg", text)
	said, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) { o.Yes, o.Routes = true, true })
	if err != nil {
		t.Fatal(err)
	}
	for _, note := range want {
		if !regexp.MustCompile(note).MatchString(said) {
			t.Errorf("no note %q in %s", note, said)
		}
	}
	if got := strings.Count(read(t, dir+"/.haproxy.cfg.with-lbsync"), "use_backend "+haproxy.Unavailable); got != 3 {
		t.Errorf("%d frontends have the rules", got)
	}
	wantNoWarning(t, dir+"/.haproxy.cfg.with-lbsync", dir+"/pools.cfg")
}

// A location in which a routed request could get another application's response gets no routes.
func TestLocationsWithoutRoutes(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	const pass = " proxy_pass http://frontends;"
	for lines, why := range map[string]string{
		"return 301 https://$host$request_uri;":       "has no proxy_pass",
		"proxy_pass http://frontends/app/;":           "has no proxy_pass",
		"rewrite ^/a /b break;" + pass:                "conflicts",
		"limit_except GET { allow all; }" + pass:      "conflicts",
		"if ($arg_beta) {" + pass + " }" + pass:       "conflicts",
		"proxy_cache_key $scheme$request_uri;" + pass: "share cached responses",
	} {
		dir := lbtest.ShortDir(t)
		write(t, dir+"/conf.d/own.conf", "upstream frontends { server 127.0.0.2:80; }\n")
		write(t, dir+"/nginx.conf", strings.Replace(lbtest.NginxConf(dir, lbtest.FreePort(t)), pass, " "+lines, 1))
		if _, err := run(t, dir, "nginx.conf", func(o *setup.Options) { o.Routes = true }); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: %v, want %q", lines, err, why)
		}
	}
}
