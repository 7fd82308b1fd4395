package lbsyncd_test

import (
	"net/http"
	"path"
	"regexp"
	"strings"
	"testing"
	"time"

	"rollcall/internal/cli/explain"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// With a prefix such as /services/*, a directory that appears is a service, also after a restart without the registry.
func TestServicesAppear(t *testing.T) {
	t.Parallel()
	n, stopNode := nodetest.Run(t, node.Config{Name: "dot"})
	d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(n.URL())+"\nstate_dir: STATE")
	d.YAML = strings.NewReplacer("STATE", t.TempDir(), "/frontends", "/services/*", "[frontends]", "[frontends]").Replace(d.YAML)
	d.Write(t, "lbsync.yaml", d.YAML)
	d.Write(t, "haproxy.tmpl", "# file\n{{range .Pools}}# {{.Name}}:{{range .Servers}} {{.Address}}{{end}}\n{{end}}")
	register := func(key, value string) {
		nodetest.Answer(t, http.MethodPut, n.URL()+"/v2/keys/services/"+key, "value="+value)
	}
	t.Run("a registry that answers", func(t *testing.T) {
		s, _, _ := nodetest.RunLbsync(t, d)
		register("web/1", "10.0.0.1")
		d.Has(t, "haproxy.cfg", "# web: 10.0.0.1:8080\n")
		register("web/2", "10.0.0.2")
		register("Not-a-service/1", "10.0.0.9")
		register("api/1", "10.0.1.1")
		d.Has(t, "haproxy.cfg", "# api: 10.0.1.1:8080\n# web: 10.0.0.1:8080 10.0.0.2:8080\n")
		nodetest.Answer(t, http.MethodDelete, n.URL()+"/v2/keys/services/api/1", "")
		lbtest.Eventually(t, time.Minute, "only web has metrics", func() bool { return len(s.Stats().Services) == 1 })
	})
	if err := stopNode(); err != nil {
		t.Fatal(err)
	}
	d.Write(t, "haproxy.tmpl", "# other file\n{{range .Pools}}# {{.Name}}:{{range .Servers}} {{.Address}}{{end}}\n{{end}}")
	t.Run("without the registry", func(t *testing.T) {
		nodetest.RunLbsync(t, d)
		d.Has(t, "haproxy.cfg", "# other file\n# api: 10.0.1.1:8080\n# web: 10.0.0.1:8080 10.0.0.2:8080\n")
	})
}

// What /services/* does not serve is in the log once, and in the status as long as it exists. A service of its own serves it.
func TestIgnoredDirectories(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "dot"})
	d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(n.URL()))
	d.YAML = strings.NewReplacer("/frontends", "/services/*", "services:\n", "services:\n  db: {prefix: /db}\n").Replace(d.YAML)
	d.Write(t, "lbsync.yaml", d.YAML)
	request := func(method string, keys ...string) {
		for _, key := range keys {
			nodetest.Answer(t, method, n.URL()+"/v2/keys/services/"+key+"?value=10.0.0.9", "")
		}
	}
	request(http.MethodPut, "Billing/1", "Billing/2", "db/1")
	s, log, reload := nodetest.RunLbsync(t, d)
	wantIgnored := func(want string) {
		t.Helper()
		lbtest.Eventually(t, time.Minute, "ignored are "+want, func() bool {
			var names []string
			for _, one := range s.Status().Ignored {
				names = append(names, path.Base(one.Path))
			}
			return strings.Join(names, " ") == want
		})
	}
	wantIgnored("Billing db")
	request(http.MethodPut, "shop.example/1", "3d-view/1", "3d-view/1", "loose")
	wantIgnored("3d-view Billing db loose shop.example")
	var printed strings.Builder
	if err := explain.PrintStatus(&printed, s.Status()); err != nil {
		t.Fatal(err)
	}
	for name, cause := range map[string]string{"3d-view": "must start with a letter", "Billing": "only a-z", "db": "prefix /db already has this name", "loose": "not a directory"} {
		if !log.Has("WARN", "/services/"+name, cause) || !regexp.MustCompile("/services/"+name+" .*"+cause).MatchString(printed.String()) {
			t.Errorf("the log or the status lacks %q for %s:\n%s", cause, name, &printed)
		}
	}
	request(http.MethodDelete, "Billing/2", "3d-view/1", "loose")
	wantIgnored("Billing db shop.example")

	own := strings.NewReplacer("services:\n", "services:\n  shop: {prefix: /services/shop.example, port: 81}\n", "[frontends]", "[frontends, shop]")
	d.Write(t, "lbsync.yaml", own.Replace(d.YAML))
	reload()
	d.Has(t, "haproxy.cfg", "# 10.0.0.9:81\n")
	wantIgnored("Billing db")
}
