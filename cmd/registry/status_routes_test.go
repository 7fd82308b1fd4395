package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/internal/test/testenv"
)

// awaitStatus waits until the status has an exit code and some parts, in which any space stands for several.
func (f fleet) awaitStatus(code int, parts ...string) {
	f.t.Helper()
	want := fmt.Sprintf("exit code %d and %q", code, parts)
	nodetest.Eventually(f.t, want, func() string {
		got := f.registry("status")
		for _, part := range parts {
			if got.code != code || !strings.Contains(strings.Join(strings.Fields(got.stdout), " "), part) {
				return got.stdout + got.stderr
			}
		}
		return want
	})
}

// The status agrees with what a real load balancer answers.
func TestStatusOfRoutes(t *testing.T) {
	t.Parallel()
	for kind, start := range routetest.Kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t)
			b := start(t, "lb1", f.url, routetest.AllowAll)
			routetest.AddHost(t, f.Client, "blue", "one")
			routetest.AddHost(t, f.Client, "green", "one")
			lbsync, _, _ := nodetest.RunLbsync(t, b.LbsyncDir)
			f.awaitStatus(0, "1 reporting", "2 unused", "but no route or rule leads to any service")
			if got := f.want("status", 0) + f.want("status --json", 0); strings.Contains(strings.ToLower(got), "routes:") || strings.Contains(got, `"routes"`) {
				t.Errorf("without routes:\n%s", got)
			}

			routetest.Set(t, f.Client, "shop.test", "blue=100 green=0")
			b.Await(t, "shop.test/", "blue")
			f.awaitStatus(0, "Routes: 1 ok", "shop.test ok blue 100% 1 of 1", "shop.test ok green 0% 1 of 1")
			if kind == "nginx" {
				f.awaitStatus(0, "blue 100% 1 of 1 - - shop.test")
			}

			f.want("drain green/one", 0)
			routetest.Set(t, f.Client, "shop.test", "blue=1 green=99")
			f.awaitStatus(exitDegraded, "shop.test degraded green 99% 0 of 1", "the other service gets its share")
			b.Await(t, "shop.test/", "blue")

			routetest.Set(t, f.Client, "typo.test", "bleu")
			b.Await(t, "typo.test/", "503")
			f.awaitStatus(exitOutage, "NOTE typo.test outage bleu 100% - - -", "OUTAGE Requests to typo.test fail")
			nodetest.Eventually(t, "&{2 1 true}", func() string { return fmt.Sprint(lbsync.Stats().Targets[0].Routes) })
		})
	}
}

func (f fleet) reportRoutes(name string) {
	f.t.Helper()
	limits := route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}}
	r := route.Report{Name: name, Config: "/etc/haproxy/haproxy.cfg", Limits: limits, Services: []string{"x"}}
	nodetest.Set(f.t, f.Client, reports.Routes.Key(dirs.Reports, r.Header), r.Text())
}

func TestStatusOfManyRoutes(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	f := newFleet(t)
	const routes = 30
	for i := range routes {
		nodetest.Set(t, f.Client, fmt.Sprintf("/services/s%02d/a", i), "10.0.1.1:80")
		nodetest.Set(t, f.Client, fmt.Sprintf("/_routes/r%02d.test", i), fmt.Sprintf("x=50 s%02d=50", i))
	}
	f.want("status", 0, "30 no balancer", "r00.test  no balancer  s00      50%    1 of 1")
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	f.report("lb1", servedFe1)
	f.want("status", exitDegraded, "No load balancer takes routes")
	member := reports.Member{ID: "0a1b2c3d", Name: "lb1", Config: "/etc/haproxy/haproxy.cfg", Prefixes: []string{"/frontends"}, Routes: true}
	nodetest.Set(t, f.Client, member.Key(dirs.Reports), member.Text())
	f.want("status", exitUnknown, "1 problem\n", "lb1 does not report its routes")

	f.reportRoutes("lb1")
	member.Name = "lb2"
	nodetest.Set(t, f.Client, member.Key(dirs.Reports), member.Text())
	nodetest.Set(t, f.Client, "/_routes/z.test", "typo")
	screen := f.want("status", exitOutage, "32 problems", "NOTE\nz.test  outage", "\n/frontends",
		"also degraded: r00.test", "r19.test and 10 more\n\nSERVICE")
	if n := strings.Count(screen, "\n"); n > 23 {
		t.Errorf("%d lines:\n%s", n, screen)
	}
	f.want("status --all", exitOutage, "r29.test  degraded  x")
	text := f.want("status --json", exitOutage, `{"service":"x","share":50,"hosts":{"healthy":1,"all":1}}`)
	var got status.Status
	if err := json.Unmarshal([]byte(text), &got); err != nil || len(got.Routes) != routes+1 {
		t.Errorf("%+v, %v", got, err)
	}
}

// Routes and their reports are keys like others: a backup and the audit log have them, and no reader of hosts takes them for its own.
func TestRoutesAreOrdinaryKeys(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n, _ := nodetest.Run(t, node.Config{Name: "n1", AuditLog: filepath.Join(dir, "audit")})
	f := fleet{t: t, url: n.URL(), Client: nodetest.NewClient(t, n.URL())}
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	f.report("lb1", servedFe1)
	read := func() (all string) {
		var allSb119 strings.Builder
		for _, line := range []string{"services --json", "hosts --json", "balancers --json", "pool /", "pool x", "ls -r /"} {
			allSb119.WriteString(f.want(line, 0))
		}
		all += allSb119.String()
		return all
	}
	before := read()
	f.reportRoutes("lb1")
	f.reportRoutes("lb2")
	nodetest.Set(t, f.Client, route.Name("a.test/api").Key(), "x")
	nodetest.Set(t, f.Client, route.Name("b.test").HostKey(), "10.0.1.2:80")
	nodetest.Set(t, f.Client, route.Name("c.test").TombstoneKey(), "")
	if after := read(); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
	nodetest.Eventually(t, "true", func() string {
		log, _ := os.ReadFile(filepath.Join(dir, "audit"))
		return strconv.FormatBool(strings.Contains(string(log), `"action":"set","key":"/_routes/a.test:api","value":"x"`))
	})

	f.want("backup "+filepath.Join(dir, "backup"), 0)
	f.want("restore "+filepath.Join(dir, "backup")+" --data-dir "+filepath.Join(dir, "data"), 0)
	restored, _ := nodetest.Run(t, node.Config{Name: "n2", DataDir: filepath.Join(dir, "data")})
	f.url = restored.URL()
	f.want("ls -r /_routes", 0, "/_routes/a.test:api", "/_routes/from_hosts/b.test", "/_routes/c.test@removed")
}
