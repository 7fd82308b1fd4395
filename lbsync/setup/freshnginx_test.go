package setup_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/setup"
	"rollcall/registry/client"
)

const (
	packagedNginx = `pid DIR/pid; error_log stderr; events {}
http {
    access_log off;
    client_body_temp_path DIR/body; proxy_temp_path DIR/body; fastcgi_temp_path DIR/body;
    uwsgi_temp_path DIR/body; scgi_temp_path DIR/body;
    include DIR/conf.d/*.conf;
    include DIR/sites-enabled/*;
}
`
	debianSample = `server {
    listen 80 default_server;
    root DIR/var/www/html;
    index index.html index.nginx-debian.html;
    server_name _;
    location / { try_files $uri $uri/ =404; }
}
`
	upstreamSample = `server {
    listen 80;
    server_name localhost;
    location / { root DIR/usr/share/nginx/html; index index.html; }
    error_page 500 502 503 504 /50x.html;
}
`
)

// newFreshNginx returns Debian's nginx in a directory of its own, with further files.
func newFreshNginx(t *testing.T, files map[string]string) (f setup.Fresh, dir string) {
	t.Helper()
	withBalancers(t)
	dir = lbtest.ShortDir(t)
	put := func(name, text string) { write(t, filepath.Join(dir, name), strings.ReplaceAll(text, "DIR", dir)) }
	put("nginx.conf", packagedNginx)
	put("sites-available/default", debianSample)
	put("var/www/html/index.nginx-debian.html", "Welcome")
	for name, text := range files {
		put(name, text)
	}
	enabled := dir + "/sites-enabled"
	if err := errors.Join(os.MkdirAll(enabled, 0o755), os.Symlink("../sites-available/default", enabled+"/default")); err != nil {
		t.Fatal(err)
	}
	return setup.Fresh{
		File: dir + "/nginx.conf", Config: dir + "/lbsync.yaml", StateDir: dir + "/state", Bind: "127.0.0.1:" + lbtest.FreePort(t),
		Endpoints: []string{"https://127.0.0.1:1"}, TLS: client.TLSFiles{CACert: dir + "/ca.pem"},
	}, dir
}

func TestOnlyAnNginxWithoutSitesIsFresh(t *testing.T) {
	t.Parallel()
	sample := func(old, replacement string) map[string]string {
		return map[string]string{"sites-available/default": strings.Replace(debianSample, old, replacement, 1)}
	}
	for name, c := range map[string]struct {
		files map[string]string
		why   string // empty if it is fresh
	}{
		"Debian":            {},
		"nginx.org":         {files: map[string]string{"sites-available/default": "", "conf.d/default.conf": upstreamSample}},
		"tuning":            {files: map[string]string{"conf.d/tuning.conf": "proxy_read_timeout 5m; client_max_body_size 5m;"}},
		"own page":          {map[string]string{"var/www/html/index.html": "Shop"}, "a site of its own in DIR/sites-enabled/default:1"},
		"own root":          {sample("var/www/html", "srv"), "a site of its own"},
		"own name":          {sample("_;", "example.com;"), "a site of its own"},
		"own port":          {sample("80", "8080"), "a site of its own"},
		"own location":      {sample("try_files $uri $uri/ =404", "proxy_pass http://127.0.0.1:1"), "a site of its own"},
		"another site":      {map[string]string{"conf.d/a.conf": "server { listen 80; return 204; }"}, "DIR/conf.d/a.conf:1"},
		"an upstream":       {map[string]string{"conf.d/a.conf": "upstream a { server 127.0.0.1:1; }"}, "a site of its own"},
		"the file's name":   {map[string]string{"conf.d/frontend.conf": "gzip on;"}, "already uses the name"},
		"no directory":      {map[string]string{"nginx.conf": "events {} http {}"}, "does not include DIR/conf.d/*.conf"},
		"other settings":    {map[string]string{"lbsync.yaml": "name: a"}, "already exists"},
		"a default to stay": {map[string]string{"conf.d/default.conf": debianSample}, `"default_server" in DIR/conf.d/default.conf:2`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, dir := newFreshNginx(t, c.files)
			_, err := f.PlanNginx(t.Context())
			if c.why == "" && err != nil {
				t.Fatal(err)
			}
			if c.why != "" && (!errors.Is(err, setup.ErrNotFresh) || !strings.Contains(err.Error(), strings.ReplaceAll(c.why, "DIR", dir))) {
				t.Errorf("got %v, want %q", err, c.why)
			}
		})
	}
}

// carryOutNginx makes the changes of a plan, and returns the names of the written files.
func carryOutNginx(t *testing.T, f setup.Fresh) (names []string) {
	t.Helper()
	plan, err := f.PlanNginx(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, link := range plan.Remove {
		if err := os.Remove(link); err != nil {
			t.Fatal(err)
		}
		names = append(names, "-"+filepath.Base(link))
	}
	for _, file := range plan.Files {
		write(t, file.Path, string(file.Content))
		names = append(names, filepath.Base(file.Path))
	}
	return names
}

// An image brings the frontend of another load balancer, and none of the files that it includes.
func TestFreshNginxKeepsItsFrontend(t *testing.T) {
	t.Parallel()
	f, dir := newFreshNginx(t, nil)
	all := strings.Fields("-default listen.conf server.conf http.conf pools.conf locations.conf features.conf frontend.conf lbsync.yaml")
	if d := cmp.Diff(all, carryOutNginx(t, f)); d != "" {
		t.Error(d)
	}
	if again := carryOutNginx(t, f); again != nil {
		t.Errorf("a second run changes %v", again)
	}

	for _, name := range []string{"https", "pools.conf", "locations.conf", "features.conf", "lbsync.yaml"} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	frontend := dir + "/conf.d/frontend.conf"
	sound := read(t, frontend)
	if strings.Contains(sound, "http2 on") || strings.Contains(sound, "keepalive_min_timeout") {
		t.Errorf("an older nginx rejects this frontend:\n%s", sound)
	}
	write(t, frontend, strings.Replace(sound, "\n", "\ntypo on;\n", 1))
	if _, err := f.PlanNginx(t.Context()); err == nil || !strings.Contains(err.Error(), frontend+", line 2: ") {
		t.Errorf("with a typo: %v", err)
	}
	write(t, frontend, sound)
	write(t, dir+"/conf.d/other.conf", "server { listen "+f.Bind+"; server_name other.example.com; return 204; }")
	missing := slices.DeleteFunc(all[1:], func(name string) bool { return name == "frontend.conf" })
	if d := cmp.Diff(missing, carryOutNginx(t, f)); d != "" {
		t.Error(d)
	}
}

// The flag replaces the lines of an earlier one, and "none" restores the file.
func TestFreshNginxChangesRealIP(t *testing.T) {
	t.Parallel()
	f, dir := newFreshNginx(t, nil)
	carryOutNginx(t, f)
	frontend := dir + "/conf.d/frontend.conf"
	plain := read(t, frontend)
	for _, value := range []string{"proxy-protocol=10.0.9.0/24", "Fly-Client-IP=192.0.2.0/24,2001:db8::/32", "none"} {
		f.RealIP = value
		if changed := carryOutNginx(t, f); !slices.Equal(changed, []string{"frontend.conf"}) {
			t.Errorf("%s changes %v", value, changed)
		}
		if again := carryOutNginx(t, f); again != nil {
			t.Errorf("%s changes %v again", value, again)
		}
		if text := read(t, frontend); strings.Contains(text, "proxy_protocol") != strings.HasPrefix(value, "proxy") {
			t.Errorf("%s gives:\n%s", value, text)
		}
	}
	if d := cmp.Diff(plain, read(t, frontend)); d != "" {
		t.Error(d)
	}
	write(t, frontend, strings.Replace(plain, "# Your rules", "set_real_ip_from 10.0.0.1;\n# Your rules", 1))
	if _, err := f.PlanNginx(t.Context()); err == nil || !strings.Contains(err.Error(), "your own set_real_ip_from") {
		t.Errorf("with a line of the operator's: %v", err)
	}
}

// The frontend adds the host to the lines of a package's access log, and leaves any other log alone.
func TestFreshNginxLogsTheHost(t *testing.T) {
	t.Parallel()
	const redHat = `log_format main '$remote_addr - $remote_user [$time_local] "$request" '
        '$status $body_bytes_sent "$http_referer" '
        '"$http_user_agent" "$http_x_forwarded_for"';`
	for name, c := range map[string]struct {
		lines string
		last  string // the last field before the added ones; empty if the log stays as it is
	}{
		"Debian":     {"access_log DIR/access.log;", "$http_user_agent"},
		"Red Hat":    {redHat + "access_log DIR/access.log main;", "$http_x_forwarded_for"},
		"off":        {"access_log off;", ""},
		"own format": {"log_format main '$status'; access_log DIR/access.log main;", ""},
		"options":    {"access_log DIR/access.log combined buffer=32k;", ""},
		"two logs":   {"access_log DIR/access.log; access_log DIR/other.log;", ""},
		"our name":   {"log_format rollcall '$status'; access_log DIR/access.log;", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, dir := newFreshNginx(t, map[string]string{"nginx.conf": strings.Replace(packagedNginx, "access_log off;", c.lines, 1)})
			carryOutNginx(t, f)
			frontend := read(t, dir+"/conf.d/frontend.conf")
			isExtended := strings.Contains(frontend, "access_log "+dir+"/access.log rollcall;")
			if isExtended != (c.last != "") || isExtended && !strings.Contains(frontend, c.last+"\" '\n") {
				t.Errorf("the frontend is:\n%s", frontend)
			}
			if again := carryOutNginx(t, f); again != nil {
				t.Errorf("a second run changes %v", again)
			}
		})
	}
}
