package nginxroutes_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxroutes"
)

func TestTargets(t *testing.T) {
	t.Parallel()
	const unknown = route.AnyService
	for text, want := range map[string]string{
		"if ($rollcall_route) { proxy_pass http://$rollcall_route; } proxy_pass_header blue; # proxy_pass http://blue;": "",

		"proxy_pass http://${rollcall_route}$request_uri;":           "",
		"proxy_pass https://Web/a/$1; proxy_pass $scheme://b$uri;":   "b web",
		"fastcgi_pass a; grpc_pass grpc://b; uwsgi_pass 'c';":        "a b c",
		"stream { server { proxy_pass db; } }":                       "db",
		"set $rollcall_route blue;":                                  "blue",
		"include *.none; proxy_pass http://web;":                     "web",
		"set $rollcall_route $arg_to;":                               unknown,
		"map $host $to { default blue; } proxy_pass http://$to;":     unknown,
		"set $to http://blue; proxy_pass $to/?from=http://web;":      unknown,
		"proxy_pass http://web$version; proxy_pass http://web$uris;": unknown,
		"proxy_pass http://$rollcall_route$suffix;":                  unknown,
		"include missing.conf;":                                      unknown,
		"include missing/*.conf;":                                    unknown,
		"include nginx.conf; include nginx.conf;":                    unknown,
		"proxy_pass http://$to; proxy_pass http://web;":              unknown + " web",
		"auth_request_set $rollcall_route $upstream_http_to;":        unknown,
		"rewrite_by_lua_file a.lua;":                                 unknown,
	} {
		path := filepath.Join(t.TempDir(), "nginx.conf")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		targets := nginxroutes.Targets(nginxconf.ReadSome(path, func(string) bool { return true }))
		if got := strings.Join(slices.Sorted(maps.Keys(targets)), " "); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
