package lbsyncd_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/lbsyncd"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/lbtest"
)

const templateYAML = `endpoints: ["http://127.0.0.1:1"]
services: {web: {prefix: /web}, api: {prefix: /api}}
`

const haproxyYAML = templateYAML + `haproxy:
  - {config: DIR/pools.cfg, template: DIR/template, services: [web, api], runtime_socket: DIR/admin.sock, check: [PROGRAM, -c, -f, "{file}"], reload: ["true"]}
`

const nginxYAML = templateYAML + `nginx:
  - {config: DIR/pools.conf, template: DIR/template, services: [web, api], check: [PROGRAM, -t], reload: ["true"]}
`

var haproxyTemplate = lbtest.HAProxy{Global: []string{"set-var proc.rollcall_gen str({{.Generation}})"}, Bind: "127.0.0.1:8080", Backend: "web"}.Text() + `
{{range .Pools}}
backend {{.Name}}
{{range .Servers}}    server {{.Line}} check # {{.Key}} {{.Tags.team}}
{{end}}{{end}}`

const nginxTemplate = `{{range .Pools}}
upstream {{.Name}} {
{{range .Servers}}    server {{.Address}}{{if .Backup}} backup{{end}}{{if .Down}} down{{end}}; # {{.Key}} {{.Tags.team}}
{{end}}{{if .Placeholder}}    server 127.0.0.1:1 down;
{{end}}}
{{end}}`

// A template with which lbsync works badly later is an error for --check-config, which names the line that helps. lbsync itself
// starts with it, as former versions did, and warns.
func TestFaultsOfTemplates(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		program, old, new string
		want              []string // nil: the template is good
	}{
		"haproxy: good": {program: "haproxy"},
		"haproxy: no generation": {
			"haproxy", "    set-var proc.rollcall_gen str({{.Generation}})\n", "",
			[]string{"does not set its generation", `add the line "set-var proc.rollcall_gen str({{.Generation}})"`},
		},
		"haproxy: drained as live": {
			"haproxy", "{{.Line}}", "{{.Name}} {{.Address}}",
			[]string{`web: a server with "state":"drain" has the same line as one that is up`, "write server {{.Line}} check"},
		},
		"haproxy: down as live": {
			"haproxy", "{{.Line}}", "{{.Name}} {{.Address}} weight {{.Weight}}",
			[]string{`web: a server with "state":"down" has the same line as one that is up`},
		},
		"haproxy: a service is missing": {
			"haproxy", "{{range .Pools}}\nbackend {{.Name}}\n{{range .Servers}}", "{{with .Service \"web\"}}\nbackend {{.Name}}\n{{range .Servers}}",
			[]string{"rendered file has none of the 5 servers of api"},
		},
		"haproxy: refused": {
			"haproxy", "check #", "chek #", []string{"haproxy rejects the template's output for servers of all kinds", "'chek'"},
		},
		"nginx: good": {program: "nginx"},
		"nginx: drained as live": {
			"nginx", "{{if .Down}} down{{end}}", "", []string{`"state":"drain" has the same line`, "{{if .Down}} down{{end}};"},
		},
		"nginx: no server": {
			"nginx", "{{if .Placeholder}}    server 127.0.0.1:1 down;\n{{end}}", "",
			[]string{"services without servers; write {{if .Placeholder}}server 127.0.0.1:1 down;{{end}}"},
		},
		"nginx: ip_hash with a backup": {
			"nginx", "upstream {{.Name}} {\n", "upstream {{.Name}} {\n    ip_hash;\n",
			[]string{"servers of all kinds; leave {{if .Backup}} backup{{end}} out of the server's line"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			text, yaml := haproxyTemplate, haproxyYAML
			if tt.program == "nginx" {
				text, yaml = nginxTemplate, nginxYAML
			}
			if !strings.Contains(text, tt.old) {
				t.Fatalf("the template has no %q", tt.old)
			}
			path := writeTemplate(t, strings.Replace(text, tt.old, tt.new, 1), yaml, lbtest.Program(t, tt.program))
			log, logger := lbtest.NewLog(t)
			err := lbsyncd.Check(path, logger)
			if (err == nil) != (tt.want == nil) {
				t.Fatalf("error: %v", err)
			}
			for _, want := range tt.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%q is not in: %v", want, err)
				}
			}
			cfg, err := balancers.Load(path)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := lbsyncd.NewSyncer(t.Context(), cfg, lbsync.Options{Logger: logger}); err != nil {
				t.Errorf("lbsync does not start: %v", err)
			}
			if log.Has("level=WARN", "template check failed") != (tt.want != nil) {
				t.Error("the log is wrong")
			}
			if left, err := filepath.Glob(filepath.Join(filepath.Dir(path), ".*")); err != nil || len(left) > 0 {
				t.Errorf("%q are left, %v", left, err)
			}
		})
	}
}

// Where the balancer is not installed, the rest is checked, and the log says so.
func TestTemplateWithoutBalancer(t *testing.T) {
	t.Parallel()
	log, logger := lbtest.NewLog(t)
	if err := lbsyncd.Check(writeTemplate(t, haproxyTemplate, haproxyYAML, "/none/haproxy"), logger); err != nil {
		t.Error(err)
	}
	if !log.Has("level=WARN", "load balancer not installed") {
		t.Error("the log is silent")
	}
	if err := lbsyncd.Check(writeTemplate(t, strings.ReplaceAll(haproxyTemplate, ".Line", ".Name"), haproxyYAML, "/none/haproxy"), logger); err == nil {
		t.Error("a faulty template is good")
	}
}

// The check asks for the name that certificates must have.
func TestCheckAsksForTheNameOfCertificates(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]bool{
		"tls: {}": true, "tls: {name: shop.example}": false, "tls: {verify: false}": false,
		"tls: {}, extra: {haproxy: default-server sni req.hdr(host)}": false,
	} {
		path := filepath.Join(t.TempDir(), "lbsync.yaml")
		yaml := "endpoints: [http://127.0.0.1:1]\nservices: {web: {prefix: /web, " + options + "}}\n" +
			"haproxy: [{config: " + path + ".cfg, services: [web], check: [\"true\", \"{file}\"], reload: [\"true\"]}]\n"
		if err := os.WriteFile(path, []byte(yaml), 0o600); err != nil {
			t.Fatal(err)
		}
		log, logger := lbtest.NewLog(t)
		if err := lbsyncd.Check(path, logger); err != nil {
			t.Error(err)
		}
		if got := log.Has("level=WARN", "tls.name is not set"); got != want {
			t.Errorf("%s: warning %v", options, got)
		}
	}
}

// writeTemplate writes a template and an lbsync.yaml with it, and returns the path of that.
func writeTemplate(t *testing.T, template, yaml, program string) string {
	t.Helper()
	dir := t.TempDir()
	yaml = strings.NewReplacer("DIR", dir, "PROGRAM", program).Replace(yaml)
	for name, text := range map[string]string{"template": template, "lbsync.yaml": yaml} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "lbsync.yaml")
}
