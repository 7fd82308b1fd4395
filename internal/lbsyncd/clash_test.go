package lbsyncd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/lbsync/balancers"
)

// Which files and sections count as the operator's.
func TestClashes(t *testing.T) {
	t.Parallel()
	const (
		haproxy = `haproxy: [{config: DIR/own, services: [all], reload: [x], check: [x, -f, DIR/main, -f, DIR/unreadable, -f, DIR/other, -f, "{file}"] MORE},
  {config: DIR/other, services: [all], reload: [x], check: [x, "{file}"]}]`
		nginx = `nginx: [{config: DIR/own, services: [all], reload: [x], check: [nginx, -c, DIR/main] MORE},
  {config: DIR/other, services: [all], reload: [x], check: [x, "{file}"]}]`
		servers  = "{{range .Servers}}# {{.Address}}\n{{end}}"
		includes = "include link; include other; include unreadable;"
	)
	for name, c := range map[string]struct{ yaml, main, written, template, want string }{
		"listen":         {haproxy, "listen b\n", "backend a\n", "", "[a]"},
		"named":          {haproxy, "backend b\n", "", "", "[a]"},
		"other names":    {haproxy, "backend b\n", "", "{{range .Pools}}backend be_{{.Name}}\n" + servers + "{{end}}", "[a b]"},
		"template's own": {haproxy, "", "", "backend b\n{{range .Pools}}backend {{.Name}}\n" + servers + "{{end}}", "[a]"},
		"upstream":       {nginx, "http { upstream B {} " + includes + " }", "upstream a {}", "", "[a]"},
		"stream":         {nginx, "stream { upstream b {} } http { " + includes + " }", "", "", "[a b]"},
		"not included":   {nginx, "http { upstream b {} }", "", "", "[a b]"},
		"renamed":        {nginx, "http { upstream b {} " + includes + " }", "", "{{range .Pools}}upstream u{{.Name}} {\n" + servers + "}\n{{end}}", "[a b]"},
	} {
		dir, more := t.TempDir(), ""
		if c.template != "" {
			more = ", template: DIR/template"
		}
		services := "all: {prefix: /services/*}"
		if name == "named" {
			services += ", b: {prefix: /services/b, port: 80}"
		}
		yaml := "endpoints: [http://127.0.0.1:1]\nservices: {" + services + "}\n" + strings.Replace(c.yaml, " MORE", more, 1)
		for file, text := range map[string]string{"yaml": yaml, "main": c.main, "own": c.written, "other": c.written, "template": c.template} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for link, to := range map[string]string{"link": "own", "unreadable": "missing"} {
			if err := os.Symlink(to, filepath.Join(dir, link)); err != nil {
				t.Fatal(err)
			}
		}
		cfg, err := balancers.Load(filepath.Join(dir, "yaml"))
		if err != nil {
			t.Fatal(name, err)
		}
		cfg.Expand(func(string) []string { return []string{"a", "b"} })
		for i, want := range []string{c.want, "[a b]"} {
			_, template := cfg.Targets[i].Paths()
			if target, err := openTarget(t.Context(), cfg, cfg.Targets[i], template); err != nil || fmt.Sprint(target.Services) != want {
				t.Errorf("%s: target %d has %v, want %s: %v", name, i, target.Services, want, err)
			}
		}
	}
}
