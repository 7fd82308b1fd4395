package balancers

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/base/yamlfile"
	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/nginx"
)

// issueExample is the file of the feature's description, to the letter.
const issueExample = `state_dir: /var/lib/rollcall/lbsync
listen: 127.0.0.1:4002
services:
  frontends: {prefix: /frontends, port: 8080, max_loss: 15%, loss_window: 30s, max_hold: 10m, on_empty: keep}
haproxy:
  - config: /etc/haproxy/haproxy.cfg
    services: [frontends]
    bind: ":80"
    runtime_socket: /run/haproxy/admin.sock
    master_socket: /run/haproxy-master.sock
    check: [haproxy, -c, -f, "{file}"]
`

func TestIssueExample(t *testing.T) {
	got, err := Parse("f.yaml", []byte(issueExample), config.DefaultEndpoints("http://127.0.0.1:4001"))
	if err != nil {
		t.Fatal(err)
	}
	want := &config.Config{
		Endpoints: []string{"http://127.0.0.1:4001"},
		StateDir:  "/var/lib/rollcall/lbsync",
		Listen:    "127.0.0.1:4002",
		Services: map[string]config.Service{"frontends": {
			Prefix: "/frontends", Port: 8080, MaxLoss: new(config.Percent(0.15)), LossWindow: config.Duration(30 * time.Second),
			MaxHold: new(config.Duration(10 * time.Minute)), OnEmpty: guard.OnEmptyKeep,
		}},
		Targets: []config.Target{&haproxy.Settings{
			Config: "/etc/haproxy/haproxy.cfg", Services: []string{"frontends"}, Bind: ":80",
			RuntimeSocket: "/run/haproxy/admin.sock", MasterSocket: "/run/haproxy-master.sock",
			Check: config.Command{"haproxy", "-c", "-f", "{file}"},
		}},
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("-want +got\n%s", d)
	}
	_, err = Parse("f.yaml", []byte(issueExample))
	if err == nil || err.Error() != "f.yaml:1:1: endpoints needs at least one URL of a registry node" {
		t.Errorf("without endpoints: %v", err)
	}
	got, err = Parse("f.yaml", []byte("endpoints: [http://10.0.0.1:4001]\n"+issueExample), config.DefaultEndpoints("http://127.0.0.1:4001"))
	if err != nil || !cmp.Equal(got.Endpoints, []string{"http://10.0.0.1:4001"}) {
		t.Errorf("the file's endpoints do not win: %v, %v", got, err)
	}
}

// full has every key. Lines and columns of the tests below are those of this text.
const full = `endpoints: [http://127.0.0.1:4001]
name: lb-1
listen: 127.0.0.1:4002
state_dir: /var/lib/rollcall/lbsync
report: /_lbsync
timing:
  quiet: 100ms
  max_delay: 300ms
  relist: 1m
  drift: 10s
services:
  web-1:
    prefix: /web
    port: 8080
    host_names: true
    max_loss: 15%
    loss_window: 30s
    max_hold: 0
    probe: tcp
    min_servers: 1
    max_unavailable: 30%
    on_empty: fallback
    fallback: [10.0.0.1, "[2001:db8::1]:80", '{"addr":"10.0.0.2"}']
    bad_grace: 1m
    damping: false
  api: {prefix: /api, mode: http, balance: leastconn, http_check: {path: /ok, host: a.example, status: 200}, tls: {name: a.example, ca: /ca.pem, verify: false}, cookie: SRV, extra: {haproxy: timeout server 2m}, remote: {endpoints: ["http://10.8.0.1:4001"], prefix: /far, below: 3}, max_servers: 1000, upstream: a.example, registry_nodes: true, fail_open: true, max_fails: 2, fail_timeout: 9s}
haproxy:
  - config: /etc/haproxy/haproxy.cfg
    bind: ":80"
    template: /etc/rollcall/haproxy.cfg.tmpl
    services: [web-1, api]
    runtime_socket: /run/haproxy/admin.sock
    master_socket: /run/haproxy/master.sock
    zone: eu-1a
    reloads:
      min_gap: 2s
      per_minute: 20
      jitter: 0s
    check: [haproxy, -c, -f, "{file}"]
    reload: [systemctl, reload, haproxy]
nginx:
  - config: /etc/nginx/conf.d/web.conf
    template: /etc/rollcall/nginx.conf.tmpl
    services: [web-1]
    verify: 127.0.0.1:8999
    zone: eu-1a
    reloads: {min_gap: 1s, per_minute: 30, jitter: 100ms}
    check: [nginx, -t]
    reload: [nginx, -s, reload]
tls: {cacert: ca.pem, cert: lb.pem, key: lb.key}
token_file: token
listen_tls: {cert: lb.pem, key: lb.key, client_ca: ca.pem}
`

func TestFullConfig(t *testing.T) {
	text := strings.Replace(routed, "    bind:", "    retry: true\n    outlier_detection: true\n    strict_probation: true\n    bind:", 1)
	text = strings.Replace(text, "mode: http,", "mode: http, protocol: http1, response_timeout: 90s, idle_timeout: 1h, retry_on: none,", 1)
	text = strings.Replace(text, "    bad_grace:", "    outlier_detection: false\n    bad_grace:", 1)
	text += "https: false\n"
	cfg, err := Parse("f.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Targets[0].(*haproxy.Settings).RetryOn = "excludes retry"
	cfg.Targets[1].(*nginx.Settings).Locations = "allows more keys of services"
	web := cfg.Services["web-1"]
	web.Covered = true
	web.LeftOut = "is no key"
	api := cfg.Services["api"]
	web.Balancing, web.Remote, web.MaxServers, web.RegistryNodes = api.Balancing, api.Remote, api.MaxServers, api.RegistryNodes
	web.FailOpen, web.Pattern = api.FailOpen, "is set by Expand"
	web.Verbatim, web.From = true, "exclude other keys"
	web.Generated = true
	cfg.Services = map[string]config.Service{"web-1": web}
	cfg.DefaultStateDir = "is no key"
	cfg.Wildcards = cfg.Services
	cfg.Unset = []yamlfile.Unset{{Key: "a", Warning: &config.Error{}}} // It is no key.
	for _, path := range emptyFields(reflect.ValueOf(*cfg), "") {
		t.Errorf("%s is not set", path)
	}
}

// emptyFields lists the fields that have no value.
func emptyFields(v reflect.Value, path string) []string {
	switch {
	case v.Kind() == reflect.Struct:
		var out []string
		for i := range v.NumField() {
			out = append(out, emptyFields(v.Field(i), path+"."+v.Type().Field(i).Name)...)
		}
		return out
	case v.IsZero():
		return []string{path}
	case v.Kind() == reflect.Map:
		return emptyFields(v.MapIndex(v.MapKeys()[0]), path)
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Interface:
		var out []string
		for i := range v.Len() {
			out = append(out, emptyFields(v.Index(i).Elem().Elem(), fmt.Sprintf("%s[%d]", path, i))...)
		}
		return out
	case v.Kind() == reflect.Slice:
		return emptyFields(v.Index(0), path)
	}
	return nil
}

var keyFaults = []configFault{
	{full, "", "cacert: ca.pem", `cacert: ""`, "f.yaml:50:15: cacert must be the path of a file"},
	{full, "", ", key: lb.key", "", "f.yaml:50:7: cert and key must be set together"},
	{full, "", "cert: lb.pem, ", "", "f.yaml:50:7: cert and key must be set together"},
	{full, "", "cacert: ca.pem", "ca: ca.pem", `f.yaml:50:7: unknown field "ca"`},
	{full, "", "name: lb-1", "name: lb 1", "f.yaml:2:7: name must start with"},
	{full, "", "name: lb-1", "name: _lb", "f.yaml:2:7: name must start with"},
	{full, "", "name: lb-1", "name: ..", "f.yaml:2:7: name must start with"},
	{full, "", "state_dir: /var/lib/rollcall/lbsync", `state_dir: ""`, "f.yaml:4:12: state_dir must be"},
	{full, "", "state_dir: /var/lib/rollcall/lbsync", `state_dir: "a\0b"`, "f.yaml:4:12: state_dir must be"},
	{full, "", "report: /_lbsync", "report: lbsync", "f.yaml:5:9: report must be"},
	{full, "", "report: /_lbsync", "report: /", "f.yaml:5:9: report must be"},
	{full, "", "report: /_lbsync", "report: /web/lb", `f.yaml:5:9: report /web/lb and the prefix /web of service "web-1" overlap`},
	{full, "", "prefix: /api", "prefix: /_lbsync/api/", `f.yaml:5:9: report /_lbsync and the prefix /_lbsync/api/ of service "api" overlap`},
	{full, "", "quiet: 100ms", "quiet: 100", "f.yaml:7:10: quiet must be a duration"},
	{full, "", "quiet: 100ms", "quiet: 0s", "f.yaml:7:10: quiet must be greater than 0"},
	{full, "", "quiet: 100ms", "quiet: 1s", "f.yaml:8:14: max_delay must not be shorter than quiet"},
	{full, "", "max_delay: 300ms", "max_delay: soon", "f.yaml:8:14: max_delay must be a duration"},
	{full, "", "relist: 1m", "relist: -1m", "f.yaml:9:11: relist must be a duration"},
	{full, "", "drift: 10s", "drift: [10s]", "f.yaml:10:10: drift must be a duration"},
	{full, "", "port: 8080", "port: 0", "f.yaml:14:11: port must be"},
	{full, "", "host_names: true", "host_names: maybe", "f.yaml:15:17: host_names must be true or false"},
	{full, "", "max_loss: 15%", "max_loss: 15", "f.yaml:16:15: max_loss must be a percentage"},
	{full, "", "max_loss: 15%", "max_loss: 101%", "f.yaml:16:15: max_loss must be a percentage"},
	{full, "", "max_loss: 15%", "max_loss: NaN%", "f.yaml:16:15: max_loss must be a percentage"},
	{full, "", "max_loss: 15%", "max_loss: -1%", "f.yaml:16:15: max_loss must be a percentage"},
	{full, "", "loss_window: 30s", "loss_window: 0", "f.yaml:17:18: loss_window must be greater than 0"},
	{full, "", "loss_window: 30s", "loss_window: 30 s", "f.yaml:17:18: loss_window must be a duration"},
	{full, "", "max_hold: 0", "max_hold: -1s", "f.yaml:18:15: max_hold must be a duration"},
	{full, "", "probe: tcp", "max_fails: -1", "f.yaml:19:16: max_fails must be a number, 0 or more"},
	{full, "", "probe: tcp", "fail_timeout: 10", "f.yaml:19:19: fail_timeout must be a duration of whole seconds"},
	{full, "", "probe: tcp", "probe: http", "f.yaml:19:12: probe must be tcp or none"},
	{full, "", "min_servers: 1", "min_servers: -1", "f.yaml:20:18: min_servers must be a number, 0 or more"},
	{full, "", "min_servers: 1", `min_servers: "1.5"`, "f.yaml:20:18: min_servers must be a number"},
	{full, "", "min_servers: 1", "min_servers: 1.5", "f.yaml:20:18: min_servers must be a number"},
	{full, "", "max_servers: 1000", "max_servers: 0", "f.yaml:26:296: max_servers must be a number, 1 or more"},
	{full, "", "on_empty: fallback", "on_empty: drop", "f.yaml:22:15: on_empty must be keep, fallback or empty"},
	{full, "", "on_empty: fallback", "on_empty: keep", "f.yaml:23:15: fallback has no effect"},
	{full, "", "fallback: [10", "# fallback: [10", "f.yaml:13:5: on_empty: fallback needs"},
	{full, "", "[10.0.0.1,", "[10.0.0.256,", "f.yaml:23:16: fallback server: entry rejected: bad_syntax"},
	{full, "", "[10.0.0.1,", "[backup.example,", "f.yaml:23:16: fallback server must be an IP address"},
	{full, "", "[10.0.0.1,", "['2001:db8::1'," + ` "[2001:db8::1]:8080",`, "f.yaml:23:31: duplicate fallback server [2001:db8::1]:8080"},
	{full, "", "port: 8080", "# no port", "f.yaml:23:16: fallback server: entry rejected: no_port"},
	{full, "", "bad_grace: 1m", "bad_grace: 1 min", "f.yaml:24:16: bad_grace must be a duration"},
	{full, "", "mode: http", "protocol: h2", "f.yaml:26:33: protocol must be one of http1, h2c"},
	{full, "", "mode: http", "protocol: h2c", "f.yaml:26:33: h2c is HTTP/2 without TLS"},
	{full, "", "mode: http", "retry_on: all", "f.yaml:26:33: retry_on must be one of"},
	{full, "", "mode: http", "idle_timeout: 0s", "f.yaml:26:37: idle_timeout must be a duration of whole seconds"},
	{full, "", "mode: http", "response_timeout: 90", "f.yaml:26:41: response_timeout must be a duration of whole seconds"},
	{full, "", "mode: http", "mode: udp", "f.yaml:26:29: mode must be one of http, tcp"},
	{full, "", "mode: http", "mode: tcp", `f.yaml:26:29: http_check and cookie need "mode: http"`},
	{full, "", "leastconn", "fastest", "f.yaml:26:44: balance must be one of"},
	{full, "", "path: /ok", "path: ok", "f.yaml:26:74: path must be"},
	{full, "", "path: /ok", `path: "/ok HTTP/1.0"`, "f.yaml:26:74: path must be"},
	{full, "", "host: a.example", `host: "a.example\nx"`, "f.yaml:26:85: host must be"},
	{full, "", "status: 200", "status: 600", "f.yaml:26:104: status must be"},
	{full, "", "status: 200", "status: 299-200", "f.yaml:26:104: status must be"},
	{full, "", "name: a.example", "name: a b", "f.yaml:26:122: name must be"},
	{full, "", "ca: /ca.pem", "ca: ca.pem", "f.yaml:26:137: ca must be"},
	{full, "", "cookie: SRV", "cookie: S V", "f.yaml:26:170: cookie must be"},
	{full, "", "upstream: a.example", "verbatim: true", "f.yaml:26:312: verbatim cannot be combined with balance"},
	{full, "", "upstream: a.example", "from: web", `f.yaml:26:308: from needs "verbatim: true"`},
	{full, "", "upstream: a.example", "upstream: a b", "f.yaml:26:312: upstream must be"},
	{full, "", "extra: {haproxy: timeout server 2m}", "extra: {haproxi: timeout server 2m}", `f.yaml:26:183: extra: unknown load balancer "haproxi"`},
	{full, "", "timeout server 2m", "backend other", "f.yaml:26:192: extra: \"backend\" would start a new section"},
	{full, "", `["http://10.8.0.1:4001"]`, "[]", "f.yaml:26:232: endpoints needs at least one"},
	{full, "", `endpoints: ["http://10.8.0.1:4001"], `, "", "f.yaml:26:221: endpoints needs at least one"},
	{full, "", "http://10.8.0.1:4001", "10.8.0.1:4001", "f.yaml:26:233: endpoint must be a URL"},
	{full, "", "prefix: /far", "prefix: far", "f.yaml:26:266: prefix must be an absolute registry path"},
	{full, "", "prefix: /far", "prefix: /far/*", "f.yaml:26:266: prefix must end in /* if"},
	{full, "", `"http://10.8.0.1:4001"`, "http://10.8.0.1:4001", "f.yaml:26:248: a string that contains a colon must be quoted here"},
	{full, "", "below: 3", "below: 0", "f.yaml:26:279: below must be a number, 1 or more"},
	{full, "", "below: 3", "above: 3", `f.yaml:26:272: unknown field "above"`},
	{full, "", "/run/haproxy/admin.sock", "run/admin.sock", "f.yaml:32:21: runtime_socket must be an absolute path"},
	{full, "", "/run/haproxy/admin.sock", `"/run/admin.sock level user"`, "f.yaml:32:21: runtime_socket must be an absolute path"},
	{full, "", "/run/haproxy/admin.sock", "/run/$X", "f.yaml:32:21: runtime_socket must be an absolute path"},
	{full, "", "/run/haproxy/admin.sock", "ipv4@0.0.0.0:80", "f.yaml:32:21: runtime_socket must be an absolute path"},
	{full, "", "/run/haproxy/admin.sock", "/run/" + strings.Repeat("a", 91), "f.yaml:32:21: runtime_socket is 96 bytes long"},
	{full, "", "/run/haproxy/master.sock", "/run/haproxy/../haproxy/admin.sock", "f.yaml:33:20: /run/haproxy/admin.sock is used twice"},
	{full, "", "/run/haproxy/master.sock", "abns@x", "f.yaml:33:20: master_socket must be"},
	{full, "", "zone: eu-1a", "zone: eu 1a", "f.yaml:34:11: zone must contain only"},
	{full, "", "min_gap: 2s", "min_gap: 2x", "f.yaml:36:16: min_gap must be a duration"},
	{full, "", "per_minute: 20", "per_minute: 0", "f.yaml:37:19: per_minute must be a number, 1 or more"},
	{full, "", "jitter: 0s", "jitter: 0.5", "f.yaml:38:15: jitter must be a duration"},
	{full, "", "reload: [systemctl, reload, haproxy]", "reload: []", "f.yaml:40:13: reload must be a command"},
	{full, "", "127.0.0.1:8999", "localhost:8999", "f.yaml:45:13: verify must be IP:PORT"},
	{full, "", "127.0.0.1:8999", "0.0.0.0:8999", "f.yaml:45:13: verify must be IP:PORT"},
	{full, "", "127.0.0.1:8999", "127.0.0.1", "f.yaml:45:13: verify must be IP:PORT"},
	{full, "", "{min_gap: 1s", "{gap: 1s", `f.yaml:47:15: unknown field "gap"`},
}

func TestFaultsOfTheKeys(t *testing.T) {
	for _, f := range keyFaults {
		t.Run(f.new, f.check)
	}
}

func TestTwoTargetsAtOnePlace(t *testing.T) {
	_, targets, _ := strings.Cut(full, "haproxy:\n")
	targets, last, _ := strings.Cut(targets, "tls:")
	haproxy, nginx, _ := strings.Cut(targets, "nginx:\n")
	second := strings.ReplaceAll(haproxy, ".cfg\n", "-2.cfg\n")
	text := strings.Replace(full, "nginx:\n", second+"nginx:\n", 1)
	text = strings.TrimSuffix(text, "tls:"+last) + strings.ReplaceAll(nginx, "web.conf", "web-2.conf") + "tls:" + last
	_, err := Parse("f.yaml", []byte(text))
	want := `f.yaml:45:21: /run/haproxy/admin.sock is used twice
f.yaml:46:20: /run/haproxy/master.sock is used twice
f.yaml:66:13: 127.0.0.1:8999 is used twice`
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}

// What is wrong in many places is reported in one go.
func TestFaultsOfTheKeysTogether(t *testing.T) {
	text := strings.NewReplacer("15%", "15", "30s", "30", "100ms", "soon", "eu-1a", "/", "/_lbsync", "x").Replace(full)
	_, err := Parse("f.yaml", []byte(text))
	if n := strings.Count(err.Error(), "f.yaml:"); n != 7 {
		t.Errorf("%d faults, want 7:\n%v", n, err)
	}
}

func TestReloadMayBeMissing(t *testing.T) {
	reload := "    reload: [systemctl, reload, haproxy]\n"
	if _, err := Parse("f.yaml", []byte(strings.Replace(full, reload, "", 1))); err != nil {
		t.Error(err)
	}
	master := "    master_socket: /run/haproxy/master.sock\n"
	_, err := Parse("f.yaml", []byte(strings.NewReplacer(reload, "", master, "").Replace(full)))
	if err == nil || !strings.Contains(err.Error(), "reload must be a command") {
		t.Error(err)
	}
}

func TestKeysThatBelongInALocationOfNginx(t *testing.T) {
	text := strings.Replace(full, "nginx.conf.tmpl\n    services: [web-1]", "nginx.conf.tmpl\n    services: [web-1, app]", 1)
	for keys, line := range map[string]string{
		"protocol: h2c":               "grpc_pass grpc://app;",
		"response_timeout: 90s":       "proxy_read_timeout 90s;",
		"mode: tcp, idle_timeout: 1h": "proxy_timeout 1h;",
		"retry_on: none":              "proxy_next_upstream off;",
	} {
		_, err := Parse("f.yaml", []byte(strings.Replace(text, "haproxy:\n", "  app: {prefix: /app, "+keys+"}\nhaproxy:\n", 1)))
		if err == nil || !strings.Contains(err.Error(), line) {
			t.Errorf("%s: got %v, want %q", keys, err, line)
		}
	}
}

// An upstream of nginx has no checks, TLS or cookies, and the http and the stream block want files of their own.
func TestWhatNginxCannotDo(t *testing.T) {
	text := strings.Replace(full, "nginx.conf.tmpl\n    services: [web-1]", "nginx.conf.tmpl\n    services: [web-1, api, dns]", 1)
	text = strings.Replace(text, "haproxy:\n", "  dns: {prefix: /dns, mode: tcp, extra: {nginx: \"keepalive 32;\\n} server {\"}}\nhaproxy:\n", 1)
	_, err := Parse("f.yaml", []byte(text))
	want := `f.yaml:26:68: http_check: nginx has no active health checks; remove it, and nginx avoids servers whose requests fail
f.yaml:26:116: tls: in nginx, write "proxy_pass https://a.example" in your own location instead
f.yaml:26:170: cookie: sticky sessions by cookie are not supported for nginx; use "balance: source" instead
f.yaml:27:29: mode must match that of service "web-1" in the same nginx file; otherwise use two files
f.yaml:27:49: extra: "} server {" must be a single upstream directive, like "keepalive 32;"`
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}

// nginx takes each name of an upstream once.
func TestUpstreamsOfOneName(t *testing.T) {
	text := strings.Replace(full, "nginx.conf.tmpl\n    services: [web-1]", "nginx.conf.tmpl\n    services: [web-1, shop, old, all]", 1)
	text = strings.Replace(text, "haproxy:\n", "  shop: {prefix: /shop, upstream: web-1}\n  old: {prefix: /old, upstream: Old}\n"+
		"  all: {prefix: /services/*, upstream: all.example}\nhaproxy:\n", 1)
	_, err := Parse("f.yaml", []byte(text))
	want := `f.yaml:27:35: upstream "web-1" is already used by service "web-1"
f.yaml:29:40: upstream applies to a single service, but each directory of /services is a service`
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}

func TestInvalidRetryOn(t *testing.T) {
	for keys, want := range map[string]string{"retry_on: always": "must be connect or unavailable", "retry_on: connect\n    retry: true": "remove one"} {
		_, err := Parse("f.yaml", []byte(strings.Replace(routed, "    bind:", "    "+keys+"\n    bind:", 1)))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", keys, err, want)
		}
	}
}
