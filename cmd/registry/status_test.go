package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

func TestStatusOfHosts(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.want("status", 0, "no host is registered yet", "1 ready (n1)")
	f.want("status --json", 0, `"balancers":[],"services":[],"problems":[]`)
	f.want("hosts --json", 0, "[]")
	f.want("hosts web", exitFailure, `service "web" not found`)
	f.want("status --endpoints http://127.0.0.1:1", exitUnavailable)

	nodetest.Set(t, f.Client, "/settings/color", "blue")
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	nodetest.Set(t, f.Client, "/frontends/fe2", "10.0.1.2:8080")
	f.want("status", 0, "no load balancer reports", "1 no balancer")
	f.report("lb1", servedFe1, otherHost)
	f.want("status", 0, "1 reporting (lb1)", "1 ok", "2 up")
	f.want("hosts x", 0, "/frontends/fe1  10.0.1.1:8080  up     lb1")

	f.want("drain fe2", 0)
	f.report("lb1", servedFe1)
	f.want("status", 0, "1 up, 1 drain")
	f.want("undrain fe2", 0)
	nodetest.Set(t, f.Client, "/frontends/fe2", `{"addr":"10.0.1.2:8080","state":"down"}`)
	f.want("status", exitDegraded, "DEGRADED  /frontends/fe2", "registry drain /frontends/fe2")
	f.want("services", 0, "degraded", "1 up, 1 down")

	failing := reports.Report{Version: 1, Complete: true, Name: "lb1", Config: "/etc/haproxy/haproxy.cfg", Prefix: "/frontends", Checked: true}
	failing.Hosts, failing.Failing = []reports.Host{lbtest.HostReport(t, servedFe1)}, []netip.AddrPort{netip.MustParseAddrPort("10.0.1.1:8080")}
	f.put("lb1", 0, failing)
	f.want("status", exitOutage, "OUTAGE", "1 unhealthy")
}

func TestStatusOfBalancers(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	f.report("lb1", servedFe1)
	other := reports.Report{Version: 1, Complete: true, Name: "lb2", Prefix: "/frontends", Stopped: true}
	f.put("lb2", 0, other)
	f.want("status", exitDegraded, "lb2: stopped", "Start HAProxy or nginx")
	other.Stopped, other.At, other.Hosts = false, time.Now().Add(-time.Minute), []reports.Host{lbtest.HostReport(t, servedFe1)}
	f.put("lb2", 0, other)
	f.want("status", exitDegraded, "latest configuration")
	other.Version = 99
	f.put("lb2", 0, other)
	f.want("status", exitUnknown, "same Rollcall version")
	nodetest.Remove(t, f.Client, reports.Dir(dirs.Reports, "/frontends")+"/lb2.0a1b2c3d")

	silent := reports.Member{ID: "0a1b2c3d", Name: "lb2", Prefixes: []string{"/frontends", "/empty"}}
	nodetest.Set(t, f.Client, silent.Key(dirs.Reports), silent.Text())
	f.want("status", exitUnknown, "unknown, 1 problem\n", "2 unknown", "1 of 2", "registry balancers --forget lb2.0a1b2c3d")

	counts := traffic.Summary{Name: "lb1", Config: "/etc/haproxy/haproxy.cfg", Services: map[string]traffic.Service{
		"x": {Verdict: traffic.Failing, Counts: traffic.Counts{Requests: 600, Failed: 540}, Seconds: 60},
	}}
	nodetest.Set(t, f.Client, traffic.Dir(dirs.Reports)+"/lb1", counts.Text())
	f.want("status", exitOutage, "10/s", "90%")
}

// A host whose heartbeats have stopped is in no listing. It is a problem until it is drained, or dismissed on the page.
func TestStatusOfMissingHost(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	f.report("lb1", servedFe1)
	if _, err := f.Set(t.Context(), "/frontends/fe2", "10.0.1.2:8080", client.SetOptions{TTL: time.Second}); err != nil {
		t.Fatal(err)
	}
	nodetest.Eventually(t, "true", func() string { return strconv.FormatBool(strings.Contains(f.registry("hosts").stdout, "missing")) })
	f.want("status", exitDegraded, "/frontends/fe2", "1 up, 1 missing")
	f.want("why fe2", 0, "expired")
	f.want("status", exitDegraded, "registry drain /frontends/fe2 --for 24h")
	f.want("drain /frontends/fe2 --for 24h", 0)
	f.want("status", 0)
	f.want("undrain /frontends/fe2", 0)
	f.want("status", exitDegraded)
	nodetest.Answer(t, "POST", f.url+"/ui/forget", "key=/frontends")
	f.want("status", 0)
}

func TestStatusFitsOnOneScreen(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	f := newFleet(t)
	const services = 50
	for i := range services {
		prefix := fmt.Sprintf("/services/s%02d", i)
		nodetest.Set(t, f.Client, prefix+"/a", `{"addr":"10.0.1.1:80","state":"down"}`)
		if i == services-1 {
			f.reportFor(prefix, 0, "lb1")
		}
	}
	screen := f.want("status", exitOutage, "HOSTS\ns49      outage", "\n\nOUTAGE", "registry status --all")
	if n := strings.Count(screen, "\n"); n > 23 {
		t.Errorf("%d lines:\n%s", n, screen)
	}
	for i := range services {
		if !strings.Contains(screen, fmt.Sprintf("s%02d", i)) {
			t.Errorf("the unwell service %d is hidden:\n%s", i, screen)
		}
	}
	f.want("status --all", exitOutage, "s48      degraded", "s48/a")
	var got status.Status
	err := json.Unmarshal([]byte(f.want("status --json", exitOutage)), &got)
	if err != nil || len(got.Services) != services || len(got.Problems) != services+1 {
		t.Errorf("%+v, %v", got, err)
	}
}

// A reader sees nothing of the secrets, and all else.
func TestStatusWithSecrets(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	rules := fmt.Sprintf(`{tokens: {a: "%x", r: "%x"}, rules: [{role: admin, token: a}, {role: reader, token: r}]}`,
		sha256.Sum256([]byte("admin")), sha256.Sum256([]byte("reader")))
	for name, text := range map[string]string{"access.yaml": rules, "admin": "admin", "reader": "reader"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n, _ := nodetest.Run(t, node.Config{Name: "n1", Access: filepath.Join(dir, "access.yaml"), SecretPrefix: []string{"/app/creds"}})
	f, admin, reader := fleet{t: t, url: n.URL()}, " --token-file "+filepath.Join(dir, "admin"), " --token-file "+filepath.Join(dir, "reader")
	for _, line := range []string{"set /app/web/fe1 10.0.1.1:80", "set /app/creds/db 10.0.9.9:5432", "set /app/creds/old 10.0.9.8:5432", "rm /app/creds/old"} {
		f.want(line+admin, 0)
	}
	f.want("status", exitRefused)
	f.want("status"+reader, 0, "/app/web", "no access to /app/creds")
	f.want("why fe1"+reader, 0, "registered as")
	f.want("why old"+admin, 0, "removed")
	f.want("why old"+reader, exitFailure, "no history found for old")
	if hosts := f.want("hosts"+reader, 0, "/app/web/fe1", "Warning:"); strings.Contains(hosts, "10.0.9.") {
		t.Error(hosts)
	}
	report := reports.Report{Version: 1, Complete: true, Name: "lb1", Prefix: "/app/creds", Stopped: true}
	f.want("set "+reports.Dir(dirs.Reports, report.Prefix)+"/lb1.0a1b2c3d "+report.Text()+admin, 0)
	f.want("status"+admin, exitOutage)
	f.want("status"+reader, exitUnknown, "/app/creds", "secrets: true")
}

func TestStatusOfNodes(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "[+]alive ok\n[-]synced failed: no peer yet\n[!]members: n4 is missing\n[!]tls: expired", http.StatusServiceUnavailable)
	}))
	defer other.Close()
	n1, err := url.Parse(newFleet(t).url)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(n1))
	mux.HandleFunc("/v2/members", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(client.Membership{Members: []client.Member{
			{Name: "n1"},
			{Name: "n2", ClientURLs: []string{other.URL}},
			{Name: "n3", ClientURLs: []string{"http://127.0.0.1:1"}},
			{Name: "n4", MissingSince: time.Now()},
		}})
	})
	front := httptest.NewServer(mux)
	defer front.Close()
	fleet{t: t, url: front.URL}.want("status", exitUnknown, "4 problems", "1 ready, 1 missing, 1 not ready, 1 unreachable",
		"n2 is not ready: synced failed: no peer yet", "n2: tls: expired", "registry members --forget n4")
}
