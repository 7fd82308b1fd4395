package main

import (
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// The commands, the page and the node's endpoints say the same about one state of the keys.

// serves checks that the node's answer to a GET has some parts. The page may take a moment to look again.
func (f fleet) serves(path string, parts ...string) {
	f.t.Helper()
	for _, part := range parts {
		nodetest.Eventually(f.t, part, func() string {
			if got := nodetest.Answer(f.t, http.MethodGet, f.url+path, ""); !strings.Contains(got, part) {
				return got
			}
			return part
		})
	}
}

// wantAtDeadline is [fleet.want] for a wait that times out. Its clock stands still during requests, which a busy machine delays.
func (f fleet) wantAtDeadline(line string, code int, parts ...string) {
	f.t.Helper()
	now := time.Now()
	synctest.Test(f.t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		fleet{t: t, url: f.url, transport: silentWatches{&http.Transport{DisableKeepAlives: true}}}.want(line, code, parts...)
	})
}

func (f fleet) isDrained(name string) bool {
	_, is, err := drain.Get(f.t.Context(), f.Client, name)
	return is && err == nil
}

func TestUnreadableReportReleasesNoHost(t *testing.T) {
	t.Parallel()
	const page, safe = "/ui/host?key=/frontends/fe1", "You can stop it now"
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	nodetest.Set(t, f.Client, drain.Key("/frontends/fe1"), "")
	f.report("lb1", otherHost)
	f.serves(page, safe)
	f.put("lb2", 0, reports.Report{Version: 99, Prefix: "/frontends"})
	f.wantAtDeadline("applied /frontends/fe1 --gone --timeout 3s", exitUnknown, "its report cannot be read")
	f.serves(page, "Do not stop it yet")
	f.serves("/ui", "its report cannot be read")
}

func TestOuterServiceKeepsAHost(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/frontends/a/fe1", "10.0.1.1:8080")
	nodetest.Set(t, f.Client, drain.Key("/frontends/a/fe1"), "")
	f.reportFor("/frontends/a", 0, "lb1")
	f.report("lb2", "a/fe1 10.0.1.1:8080 drain 1 10.0.1.1:8080")
	f.wantAtDeadline("applied /frontends/a/fe1 --gone --timeout 1s", exitTimeout, "still 1 session")
	f.serves("/ui/host?key=/frontends/a/fe1", "Do not stop it yet")
}

func TestReplicaIsNoOtherHost(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	nodetest.Set(t, f.Client, "/frontends/fe2", "10.0.1.2:8080")
	nodetest.Set(t, f.Client, route.Name("a.test").Key(), "x")
	replica := []netip.AddrPort{netip.MustParseAddrPort("10.0.1.2:8080")}
	f.put("lb1", 0, reports.Report{
		Version: 1, Complete: true, Name: "lb1", Config: "/etc/haproxy/haproxy.cfg", Service: "x", Prefix: "/frontends", Checked: true, Failing: replica, Replicas: replica,
		Hosts: []reports.Host{lbtest.HostReport(t, servedFe1), lbtest.HostReport(t, otherHost)},
	})
	f.reportRoutes("lb1")
	f.want("status", 0, "1 of 2")
	f.serves("/ui/host?key=/frontends/fe1", "This is the last healthy host")
	for _, name := range []string{"/frontends/fe1", "fe1", "10.0.1.1"} {
		f.want("drain "+name, 0, "/frontends has no other host")
		f.want("undrain "+name, 0)
	}
	if got := f.want("drain fe2", 0); strings.Contains(got, "Warning") {
		t.Error(got)
	}
}

func TestMachineIsDownBesideOwnDrain(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	nodetest.Set(t, f.Client, "/frontends/fe2", `{"addr":"10.0.1.2:8080","state":"drain"}`)
	for _, line := range []string{"drain /frontends/fe1", "drain fe1 --down", "drain fe2 --down"} {
		f.want(line, 0)
	}
	f.want("services", 0, "2 down")
	f.want("pool frontends", 0, "10.0.1.1:8080  down")
	f.serves("/ui", "2 down")
	if got := nodetest.Answer(t, http.MethodGet, f.url+"/v1/sd/prometheus?prefix=/frontends", ""); strings.Contains(got, `"drain"`) {
		t.Error(got)
	}
}

func TestPoolHasMissingHosts(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/web/stray", "10.0.9.9:80")
	nodetest.Set(t, f.Client, "/services/web/fe1", "10.0.1.1:8080")
	f.reportFor("/services/web", 0, "lb1", servedFe1)
	for _, n := range []string{"2", "3"} {
		if _, err := f.Set(t.Context(), "/services/web/fe"+n, "10.0.1."+n+":8080", client.SetOptions{TTL: time.Second}); err != nil {
			t.Fatal(err)
		}
	}
	nodetest.Eventually(t, "2", func() string { return strconv.Itoa(strings.Count(f.registry("hosts").stdout, "missing")) })
	for _, line := range []string{"hosts web", "pool web", "pool /services/web", "pool /"} {
		f.want(line, 0, "10.0.1.2:8080  missing")
	}
	f.want("pool /web", 0, "stray")
	f.want("status", exitDegraded, "/services/web/fe2, /services/web/fe3: no heartbeat")
	nodetest.Set(t, f.Client, "/services/web/fe4", "10.0.1.4:8080")
	f.reportFor("/services/web", 0, "lb1", servedFe1, "fe4 10.0.1.4:8080 up 0 10.0.1.4:8080")
	f.want("status", 0, "2 up, 2 missing") // One is replaced, and two hosts can spare the other.
}

func TestCauseOfAFailedCheck(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	nodetest.Set(t, f.Client, "/frontends/fe1", `{"addr":"10.0.1.1:8080","state":"down","check":"HTTP 503 <b>\u001b[2J"}`)
	for line, code := range map[string]int{"hosts": 0, "pool frontends": 0, "why fe1": 0, "status": exitDegraded} {
		if got := f.want(line, code, "HTTP 503 <b>"); strings.Contains(got, "\x1b") {
			t.Errorf("%s: %q", line, got)
		}
	}
	f.serves("/ui", "HTTP 503 &lt;b&gt;")
}

func TestUndrainByAnotherName(t *testing.T) {
	t.Parallel()
	const key = "/canary/green1"
	f := newFleet(t)
	nodetest.Set(t, f.Client, key, "10.0.1.1:8080")
	nodetest.Set(t, f.Client, "/other/green1", `{"addr":"10.0.1.2:8080","instance_id":"i-2"}`)
	f.reportFor("/canary", 0, "lb1")
	f.reportFor("/other", 0, "lb2")
	f.want("drain /other/green1", 0)
	for _, tt := range []struct {
		before    string
		undrain   string
		code      int
		isDrained bool
	}{
		{"drain " + key, "green1", 0, false},
		{"drain 10.0.1.1", "green1", 0, false},
		{"drain " + key + " --reason deploy", "green1 --reason deploy", 0, true}, // It is another script's.
		{"drain green1", "green1", exitFailure, true},
		{"drain green1", "green1 --all", 0, false},
		{"drain green1", key, exitFailure, false},
		{"drain " + key, "green1 --all", 0, false},
	} {
		f.want(tt.before, 0)
		if f.want("undrain "+tt.undrain, tt.code); f.isDrained(key) != tt.isDrained {
			t.Errorf("%+v", tt)
		}
	}
	nodetest.Set(t, f.Client, "/canary/green1:api", `{"addr":"10.0.1.1:8081","instance_id":"green1"}`)
	nodetest.Set(t, f.Client, drain.Key("/canary/green1:api"), drain.Mark{By: "anna", Reason: "corrupt data"}.Value())
	f.want("drain "+key, 0)
	if f.want("undrain green1", exitFailure, "drained by anna (corrupt data)"); f.isDrained(key) || !f.isDrained("/canary/green1:api") {
		t.Error("of the drains of several keys, only the operator's own one is to end")
	}
	f.want("undrain green1 --all", 0)
	nodetest.Remove(t, f.Client, "/canary/green1:api")
	nodetest.Set(t, f.Client, drain.Key(key), drain.Mark{Reason: "deploy", Turn: time.Now().Add(time.Hour)}.Value())
	f.want("undrain green1", exitFailure, "stays out of service")
	nodetest.Set(t, f.Client, drain.Key(key), "")
	nodetest.Remove(t, f.Client, key)
	f.want("undrain /other/green1", 0)
	nodetest.Remove(t, f.Client, "/other/green1")
	if f.want("undrain green1", 0); f.isDrained(key) {
		t.Error("a host without an entry stays drained")
	}
}

// The node finds a load balancer that reports in another directory. Commands are told.
func TestReportsElsewhere(t *testing.T) {
	t.Parallel()
	const root = "/site/_reports"
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	member := reports.Member{ID: "0a1b2c3d", Name: "lb9", Config: "/haproxy.cfg", Prefixes: []string{"/frontends"}}
	report := reports.Report{Version: 1, Complete: true, Name: member.Name, Config: member.Config, Prefix: "/frontends"}
	report.Hosts = []reports.Host{lbtest.HostReport(t, "fe1 10.0.1.1:8080 drain 1 10.0.1.1:8080")}
	nodetest.Set(t, f.Client, member.Key(root), member.Text())
	nodetest.Set(t, f.Client, reports.Dir(root, "/frontends")+"/lb9.1", report.Text())
	f.serves("/ui", ">lb9<")
	f.wantAtDeadline("drain fe1 --wait 1s --report "+root, exitTimeout, "lb9: still 1 session")
	f.want("undrain fe1", 0)
	if got := nodetest.Answer(t, http.MethodPost, f.url+"/v1/hosts/fe1/drain", "timeout=1s"); !strings.Contains(got, `"state":"timeout"`) || !strings.Contains(got, "lb9") {
		t.Error(got)
	}
}

// The advice for a route that fails names its previous target, which only the node's history has.
func TestStatusKnowsThePreviousTarget(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	for _, name := range []string{"blue", "green"} {
		nodetest.Set(t, f.Client, "/services/"+name+"/fe1", "10.0.1.1:8080")
		f.put("lb1", 0, reports.Report{
			Version: 1, Complete: true, Name: "lb1", Config: "h.cfg", Service: name, Prefix: "/services/" + name, Hosts: []reports.Host{lbtest.HostReport(t, servedFe1)},
		})
	}
	r := route.Report{
		Name: "lb1", Config: "h.cfg",
		Limits: route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}}, Services: []string{"blue", "green"},
	}
	counts := traffic.Summary{Name: "lb1", Config: "h.cfg", Services: map[string]traffic.Service{"green": {Verdict: traffic.Failing}}}
	nodetest.Set(t, f.Client, reports.Routes.Key(dirs.Reports, r.Header), r.Text())
	nodetest.Set(t, f.Client, counts.Key(dirs.Reports), counts.Text())
	for _, target := range []string{"blue", "green", "green"} {
		nodetest.Set(t, f.Client, route.Name("a.test").Key(), target)
	}
	f.want("status", exitOutage, "a.test  outage", `Roll back with "registry route set a.test blue".`)
	f.serves("/ui", "most requests to service green fail")
}
