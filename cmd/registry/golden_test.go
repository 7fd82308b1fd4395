package main

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
	"rollcall/internal/server/node"
)

// TestGolden compares what commands, Prometheus discovery and the page say about fixed keys with the files in testdata/golden.
// UPDATE_GOLDEN=1 rewrites the files.
func TestGolden(t *testing.T) {
	t.Parallel()
	for name, scenario := range map[string]func(*testing.T){
		"healthy": goldenHealthy, "silent": goldenSilent, "stopped": goldenStopped, "old": goldenOld, "unreadable": goldenUnreadable,
		"replicas": goldenReplicas, "secrets": goldenSecrets, "nested": goldenNested, "machines": goldenMachines, "hosts": goldenHosts,
		"routes": goldenRoutes, "retired": goldenRetired, "failures": goldenFailures,
		"certificates": goldenCertificates, "certificates-secret": goldenSecretCertificates,
		"service-set": goldenServiceSet, "service-wait": goldenServiceWait, "service-switch": goldenServiceSwitch,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // A scenario's clock is simulated, so it is always busy. All together would starve tests that run in real time.
			scenario(t)
		})
	}
}

const (
	goldenWeb = "/services/web"
	web1Up    = "web1 10.0.1.1:80 up"
	web2Up    = "web2 10.0.1.2:80 up"
)

// newGoldenWeb returns a registry with two hosts, which lb1 serves.
func newGoldenWeb(t *testing.T) *golden {
	t.Helper()
	g := newGolden(t, node.Config{})
	g.register(goldenWeb+"/web1", "10.0.1.1:80")
	g.register(goldenWeb+"/web2", `{"addr":"10.0.1.2:80","weight":5,"zone":"b"}`)
	g.follow(g.report("lb1", goldenWeb, web1Up, web2Up))
	return g
}

func goldenHealthy(t *testing.T) {
	t.Helper()
	g := newGoldenWeb(t)
	g.follow(g.report("lb2", goldenWeb, web1Up, web2Up))
	g.set("/settings/color", "blue")
	g.set("/services/unused/a", "10.0.2.1:80")
	g.count(map[string]traffic.Service{"web": counted(traffic.Answering, 600, 0, "10.0.1.1:80")})
	g.overview("web")
	g.pages(goldenWeb + "/web1")
	g.both("route ls", "why web1", "why http://shop.test/")
	g.run("hosts web", "hosts typo", "pool typo", "why typo", "why 10.0.1.2", "applied web1", "applied web/web1 --healthy",
		"applied web1 --gone --timeout 3s", "applied web1 --min 3 --timeout 3s", "applied /services/web/new --timeout 3s",
		"drain typo", "drain web/web1 --reason disk --wait 3s", "applied web1 --gone", "status", "hosts web",
		"drain web2 --min-healthy 1 --wait 3s", "undrain web/web1 --wait 3s", "undrain web1",
		"drain web2 --min-healthy 1 --wait 3s", "undrain web2 --json", "drain web2 --for 1h", "drain web2 --json", "why web1",
		"rm /services/web/web2", "rm /services/web/web1")
}

// lb2 is a member without reports, and lb3 an older lbsync that the nodes miss.
func goldenSilent(t *testing.T) {
	t.Helper()
	g := newGoldenWeb(t)
	g.enroll(g.report("lb2", goldenWeb))
	absence := reports.Absence{Name: "lb3", Config: goldenConfig, Prefixes: goldenWeb, Since: time.Now().Add(-time.Minute)}
	g.set(absence.Key(dirs.Reports), absence.Text())
	g.doubt()
	g.run("balancers --forget lb1", "balancers --forget lb2", "balancers --forget lb3", "applied web1 --gone", "status")
}

// The HAProxy of lb2 does not run, lb3 has ended for good, and lb4 has not been in sync for an hour.
func goldenStopped(t *testing.T) {
	t.Helper()
	g := newGoldenWeb(t)
	stopped := g.report("lb2", goldenWeb, "web1 10.0.1.1:80 file", "web2 10.0.1.2:80 file")
	stopped.Stopped = true
	g.follow(stopped)
	ended := g.report("lb3", goldenWeb)
	ended.Stopped, ended.Ended = true, true
	g.publish(ended)
	behind := g.report("lb4", goldenWeb, web1Up, web2Up)
	behind.InSync = false
	g.follow(behind)
	g.doubt()
}

// lb2 has the first lbsync that reported. lb3 cannot see all that it serves.
func goldenOld(t *testing.T) {
	t.Helper()
	g := newGoldenWeb(t)
	old := g.report("lb2", goldenWeb, web1Up, web2Up)
	old.Member, old.Complete, old.Checked = "", false, false
	g.follow(old)
	blind := g.report("lb3", goldenWeb, web1Up, web2Up)
	blind.Version, blind.Complete, blind.IncompleteReason = 2, false, "an old worker does not answer"
	g.follow(blind)
	g.doubt()
}

// The report of lb2 has a later version.
func goldenUnreadable(t *testing.T) {
	t.Helper()
	g := newGoldenWeb(t)
	later := g.report("lb2", goldenWeb, web1Up, web2Up)
	later.Version = 99
	g.publish(later)
	g.doubt()
}

// doubt records how a drained host looks beside a load balancer that is not well.
func (g *golden) doubt() {
	g.run("applied web2 --timeout 3s", "drain web/web1 --wait 3s", "applied web1 --gone --timeout 3s")
	g.overview("web")
	g.pages(goldenWeb + "/web1")
	g.run("why web1", "drain web2 --min-healthy 1 --wait 3s")
}

// Only db1 passes the check for the primary.
func goldenReplicas(t *testing.T) {
	t.Helper()
	g := newGolden(t, node.Config{})
	g.register("/services/db/db1", "10.0.3.1:5432")
	g.register("/services/db/db2", "10.0.3.2:5432")
	g.register("/services/db/db3", "10.0.3.3:5432")
	r := g.report("lb1", "/services/db", "db1 10.0.3.1:5432 up", "db2 10.0.3.2:5432 up", "db3 10.0.3.3:5432 up")
	r.Failing = addrPorts("10.0.3.2:5432", "10.0.3.3:5432")
	r.Replicas = r.Failing
	g.follow(r)
	g.overview("db")
	g.pages("/services/db/db1", "/services/db/db2")
	g.run("applied db2", "applied db2 --healthy --timeout 3s", "drain db2 --min-healthy 1 --wait 3s", "undrain db2 --wait 3s",
		"drain db1 --min-healthy 1 --wait 3s", "drain db1")
	g.both("status")
	g.run("hosts", "services")
	g.pages()
	g.run("undrain db1", "rm /services/db/db1")
}

// A reader may not see /app/creds, which a load balancer follows too.
func goldenSecrets(t *testing.T) {
	t.Helper()
	g := newGolden(t, node.Config{Access: writeGoldenRules(t), SecretPrefix: []string{"/app/creds"}})
	g.register("/app/web/web1", "10.0.1.1:80")
	g.register("/app/creds/db", "10.0.9.1:5432")
	g.register("/app/creds/old", "10.0.9.2:5432")
	g.follow(g.report("lb1", "/app/web", web1Up))
	g.follow(g.report("lb2", "/app/creds", "db 10.0.9.1:5432 up"))
	g.run("status")
	g.logIn("admin")
	g.run("rm /app/creds/old", "drain /app/creds/db --reason rotation", "status", "hosts", "pool creds", "why old")
	g.discover("/app/creds")
	g.pages("/app/creds/db")
	g.logIn("reader")
	g.overview("/app/web")
	g.pages("/app/creds/db")
	g.discover("/app/creds", "/app", "/")
	g.run("pool creds", "pool /app", "hosts creds", "why old", "why db", "why web1", "applied web1 --timeout 3s",
		"applied /app/creds/db --gone --timeout 3s", "drain web1", "route ls")
}

// lb1 follows /services/web with all below it, and lb2 only /services/web/canary. Two services have a host named web1.
func goldenNested(t *testing.T) {
	t.Helper()
	g := newGolden(t, node.Config{})
	g.register(goldenWeb+"/web1", "10.0.1.1:80")
	g.register(goldenWeb+"/canary/green1", "10.0.1.3:80")
	g.register("/services/api/eu/web1", "10.0.2.1:80")
	g.follow(g.report("lb1", goldenWeb, web1Up, "canary/green1 10.0.1.3:80 up"))
	g.follow(g.report("lb2", goldenWeb+"/canary", "green1 10.0.1.3:80 up"))
	g.follow(g.report("lb3", "/services/api", "eu/web1 10.0.2.1:80 up"))
	g.overview("web")
	g.pages(goldenWeb + "/canary/green1")
	g.run("pool canary", "pool /services", "hosts canary", "applied green1", "applied web1", "why web1", "why eu/web1",
		"drain green1 --min-healthy 1 --wait 3s", "drain /services/web/canary/green1 --wait 3s", "hosts", "status", "why green1",
		"undrain green1", "hosts canary", "undrain /services/web/canary/green1", "drain canary/green1", "undrain canary/green1",
		"rm /services/web/canary/green1", "rm -r /services/api")
}

// The machine i-1 is drained with --down, and one of its two hosts has a drain of its own too. The machine m3 has no instance ID.
func goldenMachines(t *testing.T) {
	t.Helper()
	g := newGolden(t, node.Config{})
	g.register(goldenWeb+"/web1", `{"addr":"10.0.1.1:80","instance_id":"i-1"}`)
	g.register(goldenWeb+"/web2", `{"addr":"10.0.1.2:80","instance_id":"i-2"}`)
	g.register(goldenWeb+"/m3", "10.0.1.3:80")
	g.register("/services/api/api1", `{"addr":"10.0.1.1:81","instance_id":"i-1"}`)
	g.register("/services/api/api2", `{"addr":"10.0.1.2:81","instance_id":"i-2"}`)
	g.set(drain.Key(goldenWeb+"/web1"), drain.Mark{ID: "own", By: "anna@admin1", Reason: "deploy"}.Value())
	g.set(drain.Key("i-1"), drain.Mark{ID: "machine", By: "bob@admin2", Reason: "kernel", Down: true}.Value())
	g.set(drain.Key("m3"), "by hand")
	g.follow(g.report("lb1", goldenWeb, web1Up, web2Up, "m3 10.0.1.3:80 up"))
	g.follow(g.report("lb2", "/services/api", "api1 10.0.1.1:81 up", "api2 10.0.1.2:81 up"))
	g.overview("web")
	g.pages(goldenWeb+"/web1", "/services/api/api1")
	g.run("why web1", "why i-1", "applied api1 --gone", "applied i-1 --gone --timeout 3s", "drain i-2 --min-healthy 1 --wait 3s",
		"undrain web/web1", "undrain api/api1", "undrain i-1", "undrain m3", "hosts", "drain 10.0.1.2 --down", "hosts", "undrain 10.0.1.2")
}

// Each host of the service is in another state.
func goldenHosts(t *testing.T) {
	t.Helper()
	g := newGolden(t, node.Config{})
	for _, host := range [][2]string{
		{"web1", "10.0.1.1:80"},
		{"twin", "10.0.1.1:80"},
		{"down", `{"addr":"10.0.1.2:80","state":"down"}`},
		{"failing", "10.0.1.3:80"},
		{"backup", `{"addr":"10.0.1.4:80","backup":true}`},
		{"denied", "192.0.2.1:80"},
		{"invalid", "{"},
		{"leaving", `{"addr":"10.0.1.5:80","state":"drain"}`},
		{"new", "10.0.1.6:80"},
	} {
		g.register(goldenWeb+"/"+host[0], host[1])
	}
	g.expire(map[string]string{goldenWeb + "/expired": "10.0.1.7:80", goldenWeb + "/held": "10.0.1.8:80"})
	time.Sleep(2 * time.Second) // Until then, a load balancer that has not followed a change is no problem.
	r := g.report("lb1", goldenWeb, web1Up, "down 10.0.1.2:80 down", "failing 10.0.1.3:80 up", "backup 10.0.1.4:80 up",
		"leaving 10.0.1.5:80 drain 2", "held 10.0.1.8:80 up")
	r.Failing, r.Standby = addrPorts("10.0.1.3:80"), addrPorts("10.0.1.4:80")
	r.Rejected = map[string]pool.Reason{"twin": pool.ReasonDuplicate, "denied": pool.ReasonAddress, "invalid": pool.ReasonJSON}
	r.Duplicates = map[string]netip.AddrPort{"twin": netip.MustParseAddrPort("10.0.1.1:80")}
	g.follow(r)
	web := counted(traffic.Answering, 600, 0, "10.0.1.1:80")
	web.Hosts[r.Failing[0]] = traffic.Host{Check: "Layer7 wrong status, code: 503"}
	g.count(map[string]traffic.Service{"web": web})
	g.overview("web")
	g.pages(goldenWeb+"/expired", goldenWeb+"/held", goldenWeb+"/failing", goldenWeb+"/denied")
	g.run("why expired", "why held", "why down", "why failing", "why denied", "applied denied --timeout 3s", "applied new --timeout 3s",
		"applied failing --healthy --timeout 3s", "applied down --gone", "applied expired --gone --timeout 3s",
		"applied held --gone --timeout 3s", "applied leaving --gone --timeout 3s", "applied twin --gone --timeout 3s", "rm /services/web/held")
}

// newGoldenSides returns a registry with the services blue and green, which get requests from lb1 only by routes.
func newGoldenSides(t *testing.T) (*golden, route.Report) {
	t.Helper()
	g := newGolden(t, node.Config{})
	g.register("/services/green/green1", "10.0.2.1:80")
	g.follow(g.report("lb1", "/services/green", "green1 10.0.2.1:80 up"))
	return g, route.Report{
		Name: "lb1", Kind: "haproxy", Config: goldenConfig, Member: goldenMember, Services: []string{"blue", "green"},
		RoutesOnly: true,
		Limits:     route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}},
	}
}

// One route is split, one is a host's, and one leads to a service that does not exist.
func goldenRoutes(t *testing.T) {
	t.Helper()
	g, routes := newGoldenSides(t)
	g.register("/services/blue/blue1", "10.0.1.1:80")
	g.follow(g.report("lb1", "/services/blue", "blue1 10.0.1.1:80 up"))
	g.set(route.Name("shop.test").Key(), "blue=90 green=10")
	g.set(route.Name("shop.test/api").HostKey(), "green")
	g.set(route.Name("typo.test").Key(), "bleu")
	routes.Limits = append(routes.Limits, route.Limit{Domains: []string{"shop.test"}, Services: []string{"*"}, FromHosts: true})
	routes.Problems = []route.State{{Name: "typo.test", Reason: route.UnknownService, Detail: "bleu"}}
	g.route(routes)
	g.count(map[string]traffic.Service{
		"blue": counted(traffic.Answering, 540, 0, "10.0.1.1:80"), "green": counted(traffic.Answering, 60, 0, "10.0.2.1:80"),
	})
	g.both("status", "route ls", "why http://shop.test/x")
	g.pages()
	g.run("services", "why https://shop.test/api/x", "why http://typo.test/", "why http://other.test/", "drain green1", "status", "route ls")
}

// The route has moved to green. One host of blue has left, and the other has expired.
func goldenRetired(t *testing.T) {
	t.Helper()
	g, routes := newGoldenSides(t)
	g.register("/services/blue/blue1", "10.0.1.1:80")
	g.set(route.Name("shop.test").Key(), "blue")
	g.set(route.Name("shop.test").Key(), "green")
	g.run("rm /services/blue/blue1")
	g.expire(map[string]string{"/services/blue/blue2": "10.0.1.2:80"})
	g.follow(g.report("lb1", "/services/blue"))
	routes.Unhealthy = []string{"blue"}
	g.route(routes)
	g.overview("blue")
	g.pages()
	g.run("route ls", "why http://shop.test/")
	routes.Direct = []string{"blue"}
	g.note("A rule of the operator's own leads to blue.")
	g.route(routes)
	g.run("status")
}

// The route has moved to green, whose host passes its check and fails all requests.
func goldenFailures(t *testing.T) {
	t.Helper()
	g, routes := newGoldenSides(t)
	g.register("/services/blue/blue1", "10.0.1.1:80")
	g.follow(g.report("lb1", "/services/blue", "blue1 10.0.1.1:80 up"))
	g.set(route.Name("shop.test").Key(), "blue")
	g.set(route.Name("shop.test").Key(), "green")
	g.route(routes)
	green := counted(traffic.Failing, 94, 94, "10.0.2.1:80")
	g.count(map[string]traffic.Service{"blue": {Verdict: traffic.Idle}, "green": green})
	g.both("status", "services", "route ls")
	g.pages("/services/green/green1")
	g.run("hosts", "why http://shop.test/")
	g.note("The route is rolled back, and no request has failed since.")
	g.set(route.Name("shop.test").Key(), "blue")
	green.Past = true
	g.count(map[string]traffic.Service{"blue": counted(traffic.Answering, 60, 0, "10.0.1.1:80"), "green": green})
	g.run("status")
	g.note("Some requests to blue fail.")
	g.count(map[string]traffic.Service{"blue": counted(traffic.Degraded, 600, 60, "10.0.1.1:80")})
	g.run("status")
}

func addrPorts(texts ...string) (all []netip.AddrPort) {
	for _, text := range texts {
		all = append(all, netip.MustParseAddrPort(text))
	}
	return all
}

// counted returns a minute's requests, all of which went to one host.
func counted(verdict traffic.Verdict, requests, failed int64, addr string) traffic.Service {
	counts := traffic.Counts{Requests: requests, Failed: failed}
	hosts := map[netip.AddrPort]traffic.Host{netip.MustParseAddrPort(addr): {Counts: counts}}
	return traffic.Service{Verdict: verdict, Counts: counts, Seconds: 60, Hosts: hosts}
}

// writeGoldenRules returns a file of access rules with the tokens admin and reader.
func writeGoldenRules(t *testing.T) string {
	t.Helper()
	rules := filepath.Join(t.TempDir(), "access.yaml")
	text := fmt.Sprintf(`{tokens: {a: "%x", r: "%x"}, rules: [{role: admin, token: a}, {role: reader, token: r}]}`,
		sha256.Sum256([]byte("admin")), sha256.Sum256([]byte("reader")))
	if err := os.WriteFile(rules, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return rules
}
