package setup_test

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/base/child/childtest"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/setup"
)

// An upstream that would behave differently stays, with the reason. Another one beside it is taken over.
func TestUpstreamsThatStay(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for body, why := range map[string]string{
		"ip_hash; server 127.0.0.12:80; server 127.0.0.11:80;":                     `with "ip_hash;", clients would move to other servers, because lbsync lists them as 127.0.0.11:80 weight=1, 127.0.0.12:80 weight=1`,
		"hash $uri; server 127.0.0.11:80 weight=5; server 127.0.0.12:80 weight=5;": `with "hash $uri;", clients would move to other servers`,
		"hash $uri consistent; server 127.0.0.11; server 127.0.0.12;":              `with "hash $uri consistent;", clients would move to other servers`,
		"server 127.0.0.11:80 max_fails=2; server 127.0.0.12:80;":                  `"server 127.0.0.11:80 max_fails=2;" and "server 127.0.0.12:80;" differ in max_fails`,
		"server 127.0.0.11:80; server 127.0.0.11;":                                 `the registry cannot represent "server 127.0.0.11;": 127.0.0.11:80 is listed twice`,
		"server 127.0.0.11:80; server unix:/run/app.sock;":                         `the registry cannot represent "server unix:/run/app.sock;": it is a Unix socket`,
		"server 127.0.0.11:80 down;":                                               "all its servers are down",
		"server 127.0.0.11:80 weight=1000; server 127.0.0.12:80;":                  "its weights do not fit",
		"server 127.0.0.11:80; hash \"a\nb\";":                                     "lbsync.yaml cannot contain the line",
		"server 127.0.0.11:80; hash \"a;b\";":                                      "the changed configuration would be invalid",
		"zone others 1m; server 127.0.0.11:80;":                                    "the upstream sockets has the same zone",
	} {
		t.Run(body, func(t *testing.T) {
			t.Parallel()
			dir, upstream := lbtest.ShortDir(t), "upstream app { "+body+" }\n"
			write(t, filepath.Join(dir, "nginx.conf"), nginxHead(dir)+"http {\n"+upstream+"upstream other { server 127.0.0.13; }\nupstream sockets { zone others 1m; server unix:/a; }\n}\n")
			checkResult(t, dir, "nginx.conf", []string{"the upstream app is not migrated: " + why, "\nupstream other {\n"}, []string{"\nupstream app {\n"})
			if changed := read(t, filepath.Join(dir, ".nginx.conf.with-lbsync")); !strings.Contains(changed, upstream) {
				t.Errorf("the upstream has changed:\n%s", changed)
			}
		})
	}
}

// nginx accepts the real files after the change, wherever the upstreams and their uses are.
func TestNginxLayouts(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	const app, both = "upstream app { server 127.0.0.11:80; }\n", "location / { proxy_pass http://app; } location /a { proxy_pass https://APP/; }"
	for name, tt := range map[string]struct{ text, site, want string }{
		"http and https":         {"http { map_hash_bucket_size 64; include app.site; }", app + "server { listen 127.0.0.1:8080; " + both + " }", "64; include /DIR/pools.conf; include app.site;"},
		"the size of maps, last": {"http {\n" + app + "include app.site;\n}", "map_hash_bucket_size 128;", "include app.site;\n    include /DIR/pools.conf;\n}"},
		"http in another file":   {"include app.site;", "http {\n" + app + "}", "http {\n    include /DIR/pools.conf;\n}"},
		"one file in two blocks": {"http { include app.site; upstream b { server 127.0.0.12; } } stream { include ./app.site; }", app, "app is not migrated: both http and stream include its file"},
		"a pattern for pools":    {"http { include p*.conf; include app.site; }", app, "include /DIR/pools.lbsync;"},
		"a brace in a word":      {"http { server { listen 127.0.0.1:8080; return 200 a}b; } include app.site; }", app, "include app.site; include /DIR/pools.conf; }"},
		"UDP":                    {"stream { include app.site; server { listen 127.0.0.1:5353 udp; proxy_pass app; } }", app, "probe: none"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			write(t, filepath.Join(dir, "app.site"), tt.site)
			write(t, filepath.Join(dir, "nginx.conf"), nginxHead(dir)+tt.text+"\n")
			said, err := run(t, dir, "nginx.conf", func(o *setup.Options) { o.Yes = true })
			if err != nil {
				t.Fatal(err)
			}
			do(t, dir, said, "Send requests")
			if out, err := exec.CommandContext(t.Context(), "nginx", "-t", "-c", filepath.Join(dir, "nginx.conf")).CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, out)
			}
			said += strings.ReplaceAll(strings.Join(slices.Collect(maps.Values(tree(t, dir))), "\n"), dir, "/DIR")
			if !strings.Contains(said, tt.want) {
				t.Errorf("no %q in\n%s", tt.want, said)
			}
		})
	}
}

func TestNginxIncludeLoop(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	dir := t.TempDir()
	write(t, filepath.Join(dir, "nginx.conf"), nginxHead(dir)+"http { include a; }\n")
	write(t, filepath.Join(dir, "a"), "include b;\n")
	write(t, filepath.Join(dir, "b"), "include a;\n")
	want := strings.ReplaceAll("include loop: DIR/a includes DIR/b, which includes DIR/a", "DIR", dir)
	if _, err := run(t, dir, "nginx.conf", nil); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

// withMinTimeout puts an nginx into the path that has keepalive_min_timeout or lacks it, whatever the version of the real one. It has the real
// one check the file with another directive in that place: one that is valid once in a block, or an unknown one.
func withMinTimeout(t *testing.T, has bool) {
	t.Helper()
	other, dir := map[bool]string{true: "lingering_timeout", false: "unknown_timeout"}[has], t.TempDir()
	childtest.WriteScript(t, filepath.Join(dir, "nginx"), `#!/bin/sh
for file; do :; done
trap 'rm "$file.other"' EXIT
sed s/keepalive_min_timeout/`+other+`/g "$file" >"$file.other"
`+lbtest.Program(t, "nginx")+` -t -c "$file.other"
`)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

func TestKeepaliveMinTimeout(t *testing.T) {
	const added, price, recipe = "+    keepalive_min_timeout 5s;", "The cost: old workers", `"nginx in front of a local HAProxy"`
	for name, tt := range map[string]struct {
		has       bool
		own, want string
	}{
		"an old nginx":          {false, "", recipe},
		"a new nginx":           {true, "", added + price},
		"the operator's own":    {true, "keepalive_min_timeout 9s;", ""},
		"the own one of a site": {true, "server { listen 127.0.0.1:8081; keepalive_min_timeout 9s; }", added + price},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			write(t, filepath.Join(dir, "nginx.conf"), nginxHead(dir)+"http {\nupstream app { server 127.0.0.11; }\nserver { listen 127.0.0.1:8080; }\n"+tt.own+"\n}\n")
			withMinTimeout(t, tt.has)
			said, err := run(t, dir, "nginx.conf", nil)
			if err != nil {
				t.Fatal(err)
			}
			for _, text := range []string{added, price, recipe} {
				if strings.Contains(said, text) != strings.Contains(tt.want, text) {
					t.Errorf("%q: want only %q in\n%s", text, tt.want, said)
				}
			}
		})
	}
}
