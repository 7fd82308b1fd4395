package balancers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/lbsync/config"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/nginx"
)

// valid is a configuration in the form of the documentation; tests change one thing in it.
const valid = `endpoints: [http://127.0.0.1:4001]
services:
  frontends: {prefix: /frontends, port: 8080}
` + targets

const targets = `haproxy:
  - config: /etc/haproxy/haproxy.cfg
    bind: ":80"
    services: [frontends]
    check: [haproxy, -c, -f, "{file}"]
    reload: [systemctl, reload, haproxy]
nginx:
  - config: conf.d/frontends.conf
    services: [frontends]
    check: [nginx, -t]
    reload: [nginx, -s, reload]
`

func TestLoadConfig(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lbsync.yaml")
	if err := os.WriteFile(path, []byte(valid), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := Load(path)
	if err != nil {
		t.Fatal(err)
	}
	want := &config.Config{
		Endpoints: []string{"http://127.0.0.1:4001"},
		Services:  map[string]config.Service{"frontends": {Prefix: "/frontends", Port: 8080}},
		Targets: []config.Target{&haproxy.Settings{
			Config: "/etc/haproxy/haproxy.cfg", Bind: ":80", Services: []string{"frontends"},
			Check: config.Command{"haproxy", "-c", "-f", "{file}"}, Reload: config.Command{"systemctl", "reload", "haproxy"},
		}, &nginx.Settings{
			Config: "conf.d/frontends.conf", Services: []string{"frontends"},
			Check: config.Command{"nginx", "-t"}, Reload: config.Command{"nginx", "-s", "reload"},
		}},
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("-want +got\n%s", d)
	}
	if _, err := Load(path + ".none"); err == nil {
		t.Error("a missing file is accepted")
	}
}

// A number may be in quotes.
func TestNumberInQuotes(t *testing.T) {
	c, err := Parse("f.yaml", []byte(strings.Replace(valid, "port: 8080", `port: "8080", min_servers: '1'`, 1)))
	if err != nil {
		t.Fatal(err)
	}
	if s := c.Services["frontends"]; s.Port != 8080 || s.MinServers != 1 {
		t.Errorf("got %+v", s)
	}
}

// A file with empty keys keeps working, with a warning for each that is not a heading.
func TestKeysWithoutValues(t *testing.T) {
	withKeys := func(keys string) []byte {
		return []byte(strings.Replace(valid, " {prefix: /frontends, port: 8080}", "\n    prefix: /frontends\n    "+keys, 1))
	}
	for keys, warnings := range map[string]int{"fallback:\n    extra:\ntls:\ntiming:": 0, "http_check:\n    mode:\nlisten:": 3, "tls: null\n    damping: ~": 2} {
		if c, err := Parse("f.yaml", withKeys(keys)); err != nil || len(c.Unset) != warnings {
			t.Errorf("%q: %+v, %v", keys, c, err)
		}
	}
	for _, keys := range []string{"tls:", "fail_open:", "damping:", "host_names:", "registry_nodes:"} {
		if c, err := Parse("f.yaml", withKeys(keys)); err != nil || len(c.Unset) != 1 {
			t.Errorf("%q must start with a warning: %v", keys, err)
		}
	}
}

func TestAnchors(t *testing.T) {
	services := "  a: &a {prefix: /a, max_hold: &hold 5m}\n  b: {<<: *a, port: &port 81}\n  c: *a\n  frontends: {prefix: /f, port: *port, max_hold: *hold}\n"
	c, err := Parse("f.yaml", []byte("endpoints: [http://127.0.0.1:4001]\nservices:\n"+services+targets))
	if err != nil {
		t.Fatal(err)
	}
	for name, port := range map[string]uint16{"a": 0, "b": 81, "c": 0, "frontends": 81} {
		if s := c.Services[name]; s.Port != port || s.Policy().MaxHold != 5*time.Minute {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

func TestExampleIsValid(t *testing.T) {
	if _, err := Load(filepath.Join("..", "..", "docs", "examples", "lbsync.yaml")); err != nil {
		t.Error(err)
	}
}

// A configFault is one change of a right configuration and the error that it must make.
type configFault struct {
	base, name, old, new string
	want                 string // How the error begins.
}

func (f configFault) text() string { return strings.Replace(f.base, f.old, f.new, 1) }

func (f configFault) check(t *testing.T) {
	text := f.text()
	if text == f.base {
		t.Fatal("the test changes nothing")
	}
	_, err := Parse("f.yaml", []byte(text))
	if err == nil || !strings.HasPrefix(err.Error(), f.want) {
		t.Errorf("got %v, want %s", err, f.want)
	}
}

var configFaults = []configFault{
	{valid, "unknown key", "    bind:", "    bnd:", `f.yaml:6:5: unknown field "bnd"`},
	{valid, "unknown key at the top", "nginx:", "ngnix:", `f.yaml:10:1: unknown field "ngnix"`},
	{valid, "repeated key", "services:\n  front", "endpoints: []\nservices:\n  front", `f.yaml:2:1: mapping key "endpoints" already defined at [1:1]`},
	{valid, "repeated service", "haproxy:\n", "  frontends: {prefix: /x}\nhaproxy:\n", `f.yaml:4:3: mapping key "frontends" already defined at [3:3]`},
	{valid, "text for a list", "[nginx, -t]", "nginx -t", "f.yaml:13:12: check must be a list"},
	{valid, "syntax", "[http://127.0.0.1:4001]", "[http://127.0.0.1:4001", "f.yaml:2:1: "},
	{valid, "text for a port", "port: 8080", "port: web", "f.yaml:3:41: port must be a whole number"},
	{valid, "port too large", "port: 8080", "port: 65536", "f.yaml:3:41: port must be a whole number up to 65535"},
	{valid, "port 0", "port: 8080", "port: 0", "f.yaml:3:41: port must be a number from 1 to 65535"},
	{valid, "port in quotes with a fraction", "port: 8080", `port: "80.5"`, "f.yaml:3:41: port must be"},
	{valid, "no-break space", "port: 8080", "port:\u00a08080", "f.yaml:3:40: found a no-break space"},
	{valid, "port with a fraction", "port: 8080", "port: 80.5", "f.yaml:3:41: port must be"},
	{valid, "no endpoints", "[http://127.0.0.1:4001]", "[]", "f.yaml:1:12: endpoints needs at least one"},
	{valid, "endpoint without a scheme", "http://127.0.0.1:4001", "127.0.0.1:4001", "f.yaml:1:13: endpoint must be a URL"},
	{valid, "endpoint with a password", "http://127", "http://a:b@127", "f.yaml:1:13: endpoint must be a URL"},
	{valid, "endpoint with a path", "4001]", "4001/v2/keys]", "f.yaml:1:13: endpoint must be a URL"},
	{valid, "listen", "services:\n  f", "listen: here\nservices:\n  f", "f.yaml:2:9: listen must be HOST:PORT"},
	{valid, "listen_tls without a key", "services:\n  f", "listen: :1\nlisten_tls: {cert: a}\nservices:\n  f", "f.yaml:3:14: cert and key must be set together"},
	{valid, "listen_tls without a certificate", "services:\n  f", "listen: :1\nlisten_tls: {client_ca: a}\nservices:\n  f", "f.yaml:3:25: client_ca needs cert and key"},
	{valid, "listen_tls without listen", "services:\n  f", "listen_tls: {cert: a, key: b}\nservices:\n  f", "f.yaml:2:14: listen_tls has no effect without listen"},
	{valid, "listen_tls with an empty path", "services:\n  f", "listen: :1\nlisten_tls: {cert: '', key: b}\nservices:\n  f", "f.yaml:3:20: cert must be the path of a file"},
	{valid, "service name", "  frontends:", "  Frontends:", `f.yaml:3:3: service name "Frontends"`},
	{valid, "service name that ends a line", "  frontends:", `  "a\nb":`, `f.yaml:3:3: service name "a\nb"`},
	{valid, "prefix", "prefix: /frontends", "prefix: frontends", "f.yaml:3:23: prefix must be"},
	{valid, "prefix that climbs", "prefix: /frontends", "prefix: /a/../b", "f.yaml:3:23: prefix must be"},
	{valid, "prefix missing", "{prefix: /frontends, port: 8080}", "{port: 8080}", "f.yaml:3:15: prefix must be"},
	{valid, "unknown service", "    services: [frontends]\n    check: [nginx", "    services: [frontends, api]\n    check: [nginx", `f.yaml:12:27: unknown service "api"`},
	{valid, "service twice", "[frontends]\n    check: [hap", "[frontends, frontends]\n    check: [hap", `f.yaml:7:27: duplicate service "frontends"`},
	{valid, "no service", "[frontends]\n    check: [hap", "[]\n    check: [hap", "f.yaml:7:15: services needs at least one"},
	{valid, "bind", `":80"`, `":80000"`, "f.yaml:6:11: bind must be"},
	{valid, "bind that injects", `":80"`, `":80\n  x"`, "f.yaml:6:11: bind must be"},
	{valid, "check without a file", `[haproxy, -c, -f, "{file}"]`, "[haproxy, -c]", `f.yaml:8:12: check must contain "{file}"`},
	{valid, "check without nginx", "[nginx, -t]", "[/bin/true]", `f.yaml:13:12: check must call nginx`},
	{valid, "empty check", "[nginx, -t]", "[]", "f.yaml:13:12: check must be a command"},
	{valid, "empty argument", "[nginx, -t]", `[nginx, ""]`, "f.yaml:13:12: check must be a command"},
	{valid, "empty reload", "[nginx, -s, reload]", "[]", "f.yaml:14:13: reload must be a command"},
	{valid, "reload missing", "    reload: [nginx, -s, reload]\n", "", "f.yaml:11:5: reload must be a command"},
	{valid, "config missing", "config: conf.d/frontends.conf\n    services", "services", "f.yaml:11:5: config must be the path"},
	{valid, "one file for two", "conf.d/frontends.conf", "/etc/haproxy/../haproxy/haproxy.cfg", "f.yaml:11:13: two targets write"},
	{valid, "template for a target", "config: conf.d/frontends.conf\n", "config: a\n    template: ./a\n", "f.yaml:12:15: template must not be"},
	{valid, "no targets", targets, "", "f.yaml:1:1: no load balancer is configured: neither haproxy nor nginx"},
	{valid, "two documents", "nginx:", "---\nnginx:", "f.yaml:11:6: more than one YAML document"},
}

func TestConfigErrorsHaveAPlace(t *testing.T) {
	for _, f := range configFaults {
		t.Run(f.name, f.check)
	}
}

func TestAllFaultsAreReported(t *testing.T) {
	_, err := Parse("f.yaml", nil)
	if n := strings.Count(err.Error(), "f.yaml: "); n != 3 {
		t.Errorf("%d faults: %v", n, err)
	}
}
