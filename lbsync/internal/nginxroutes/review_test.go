package nginxroutes_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/route"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxroutes"
	"rollcall/lbsync/lbtest"
)

// review returns the fault of a route in the directives of an http block. RULES stands for the route rules.
func review(t *testing.T, http string, name route.Name, target string) route.Fault {
	t.Helper()
	path := filepath.Join(t.TempDir(), "nginx.conf")
	text := "http {\n" + strings.ReplaceAll(http, "RULES", "if ($rollcall_route) { proxy_pass http://$rollcall_route; }") + "}"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := nginxconf.Read(path)
	to, badTarget := route.ParseTarget(target)
	if err != nil || badTarget != nil {
		t.Fatal(err, badTarget)
	}
	table := route.Table{{Name: name, Target: to, To: to}}
	return nginxroutes.Review(c.Main, table, map[string]string{"web": "Web", "green": "green"})[name]
}

const (
	routed = "server { listen PORT default_server; location / { RULES } } "
	other  = " location / { return 200 other; } } "
	// within begins a server block whose last location has the rules.
	within, root = "server { listen PORT; ", " location / { RULES } }"
)

// A route is shadowed if and only if the real nginx brings none of its requests to the rules.
func TestShadowedAsNginxHasIt(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name route.Name
		http string
	}{
		{"a.test", routed},
		{"a.test", routed + "server { listen PORT; server_name A.test;" + other},
		{"a.test", routed + "server { listen PORT; server_name b.test *.a.test;" + other},
		{"a.test", routed + "server { listen PORT; server_name .a.test;" + other},
		{"a.test", routed + "server { listen PORT; server_name a.*;" + other},
		{"a.test", routed + `server { listen PORT; server_name ~^(?<x>[a-c])\.test$;` + other},
		{"a.test", routed + `server { listen PORT; server_name ~^(?!a);` + other},
		{"a.test", routed + "server { listen 127.0.0.2:NUMBER; server_name a.test;" + other},
		{"a.test", "server { listen PORT;" + other + within + "server_name b.test;" + root},
		{"a.test", "server { listen PORT; server_name *.test;" + other + within + "server_name a.test;" + root},
		{"*.test", routed + "server { listen PORT; server_name a.test;" + other},
		{"*.test", routed + "server { listen PORT; server_name *.test;" + other},
		{"*.test", "server { listen PORT;" + other + within + "server_name b.test;" + root},
		{"*.test", "server { listen PORT;" + other + within + "server_name b.*;" + root},
		{"*.test", "server { listen PORT;" + other + within + "server_name ~^b;" + root},
		{"a.test", within + "return 404;" + root},
		{"a.test", within + "if ($host = a.test) { return 404; }" + root},
		{"a.test", within + "if ($host = b.test) { return 404; }" + root},
		{"a.test", within + "location /api { return 404; }" + root},
		{"a.test", within + "location /api { RULES }" + other},
		{"a.test/web", within + "location /api { RULES }" + other},
		{"a.test/api", within + "location /ap { return 404; }" + root},
		{"a.test/api", within + "location = /api { return 404; }" + root},
		{"a.test/api", within + "location /api/ { return 404; }" + root},
		{"a.test/api", within + "location /api/ { proxy_pass http://127.0.0.1:1; }" + root},
		{"a.test/api", within + "location /api { return 404; } location /api/x { RULES }" + root},
		{"a.test/api", within + "location /api { return 404; } location ~ x$ { RULES }" + root},
		{"a.test/api", within + "location /api { rewrite ^ /x last; }" + root},
		{"a.test/api", within + "location /api { try_files /none @app; } location @app { RULES }" + other},
		{"a.test/api", within + "rewrite ^/api /x; location /api { return 404; }" + root},
		{"a.test/api", within + `location ~* "^/api(/|$)" { return 404; }` + root},
		{"a.test/api", within + "location ~ ^/api/x { return 404; }" + root},
		{"a.test/api", within + "location ~ ^/api { return 404; } location ^~ / { RULES } }"},
		{"a.test", "map $rollcall_route $to { default $rollcall_route; } server { listen PORT; location / { return 200 $to; } }"},
	}
	dir, ports, all := lbtest.ShortDir(t), []string{}, `map "" $rollcall_route { default routed; }`
	for i := range cases {
		port := lbtest.FreePort(t)
		cases[i].http = strings.NewReplacer("PORT", "127.0.0.1:"+port, "NUMBER", port).Replace(cases[i].http)
		ports, all = append(ports, port), all+strings.ReplaceAll(cases[i].http, "RULES", "return 200 $rollcall_route;")+"\n"
	}
	last := routetest.Balancer{Port: lbtest.FreePort(t)}
	conf := filepath.Join(dir, "nginx.conf")
	text := strings.NewReplacer("    server {", all+"server {", "proxy_pass http://frontends;", "return 200 up;").Replace(lbtest.NginxConf(dir, last.Port))
	if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	lbtest.Start(t, lbtest.Program(t, "nginx"), "-c", conf)
	lbtest.Eventually(t, 20*time.Second, "nginx answers", func() bool { return last.Get(t.Context(), "a.test/") == "up" })
	for i, tt := range cases {
		b, isReached := routetest.Balancer{Port: ports[i]}, false
		for _, label := range []string{"a", "b", "z"} {
			for _, rest := range []string{"", "/", "/x", "/api"} {
				isReached = isReached || b.Get(t.Context(), strings.Replace(string(tt.name), "*", label, 1)+rest) == "routed"
			}
		}
		if fault := review(t, tt.http, tt.name, "web"); (fault.Reason == route.Shadowed || fault.Reason == route.Answered) == isReached {
			t.Errorf("%s in %s: reached is %v, and the fault %q", tt.name, tt.http, isReached, fault)
		}
	}
}

func TestOtherFindings(t *testing.T) {
	t.Parallel()
	const own, shares = "server { location / { proxy_pass http://web; RULES ", "green=10 web=90"
	for _, tt := range []struct {
		http, target string
		want         route.Reason
	}{
		{"server { listen 80; listen unix:/s;" + root, shares, route.SharesIgnored},
		{"server { listen unix:/s;" + root, "green=0 web=100", ""},
		{"set_real_ip_from unix:; server { listen unix:/s;" + root, shares, ""},
		{routed + "server { listen unix:/s;" + other, shares, ""},

		{within + "if ($http_host = a.test) { return 403; }" + root, "web", route.UnsafeRule},
		{within + `location / { if ( $http_host ~* "^A\.(test|x)" ) { return 444; } RULES } }`, "web", route.UnsafeRule},
		{within + "if ($http_host != b.test) { return 403; }" + root, "web", route.UnsafeRule},
		{within + `if ($http_host = a.test) { set $no A; } if ($outside) { set $no "${no}B"; } if ($no = AB) { return 403; }` + root, "web", route.UnsafeRule},
		{"map $http_host $no { a.test $outside; }" + within + "if ($no) { return 403; }" + root, "web", route.UnsafeRule},
		{"map $http_host $realm { default off; ~^a Staff; }" + within + "auth_basic $realm;" + root, "web", route.UnsafeRule},
		{"map $http_host $no { default 1; a.test 0; }" + within + "if ($no) { return 403; }" + root, "web", ""},
		{within + "if ($host = a.test) { return 403; }" + root, "web", route.Answered},
		{within + "if ($host ~ ^a) { rewrite ^ https://b.test permanent; }" + root, "web", route.Answered},
		{within + `if ($rollcall_route = "") { set $rollcall_route web; } if ($host = a.test) { return 301 //b; }` + root, "web", route.Answered},
		{within + "if ($host = a.test) { return 301 https://$host$request_uri; }" + root, "web", route.Shadowed},
		{within + "return 503;" + root, "web", route.Shadowed},
		{within + "if ($host != b.test) { return 403; }" + root, "web", ""},
		{within + "if ($http_host = b.test) { return 403; }" + root, "web", ""},
		{within + "if ($http_host = a.test) { return 301 https://b.test; }" + root, "web", ""},
		{within + "if ($http_host = a.test) { set $ok 1; } if ($ok != 1) { return 403; }" + root, "web", ""},

		{own + "} }", shares, route.NameLeaks},
		{own + "} }", "web", ""},
		{"proxy_set_header Host $host;" + own + "} }", "green", ""},
		{"proxy_set_header Host $host;" + own + "proxy_set_header X y; } }", "green", route.NameLeaks},
		{own + "proxy_redirect off; } }", "green", ""},
		{own + "proxy_redirect default; proxy_redirect http://$rollcall_route/ /; } }", "green", ""},

		{"map; listen; server { listen; server_name; if; location; location / { if { set; return; } proxy_pass; RULES } }", "web", ""},
	} {
		fault := review(t, tt.http, "a.test", tt.target)
		if fault.Reason != tt.want || tt.want != "" && !strings.Contains(fault.Detail, "nginx.conf:2") {
			t.Errorf("%s in %s: got %q, want %q", tt.target, tt.http, fault, tt.want)
		}
	}
}
