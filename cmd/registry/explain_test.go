package main

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"rollcall/internal/cli/explain"
	"rollcall/internal/lbsyncd"
	"rollcall/internal/model/pool"
	"rollcall/lbsync"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
)

// fakeState is an lbsync with a status from the test.
type fakeState struct {
	stats  lbsync.Stats
	status lbsync.Status
	pools  []pool.Pool
	known  bool
	held   map[string]int // by service
}

func (f fakeState) Stats() lbsync.Stats { return f.stats }

func (f fakeState) Status() lbsync.Status { return f.status }

func (f fakeState) Pools() ([]pool.Pool, bool) { return f.pools, f.known }

func (f fakeState) Release(s string) (int, error) {
	n, ok := f.held[s]
	if !ok {
		return 0, errors.New("no such service")
	}
	return n, nil
}

// startLbsync serves the state as lbsync does.
func startLbsync(t *testing.T, state lbsyncd.State) string {
	t.Helper()
	server := httptest.NewServer(lbsyncd.Handler(state, "v1"))
	t.Cleanup(server.Close)
	return server.URL
}

// oneHost is the status of an lbsync with one host, which drains at its HAProxy.
func oneHost() lbsync.Status {
	addr := netip.MustParseAddrPort("10.0.1.2:8080")
	return lbsync.Status{
		Services: []follow.ServiceStatus{{Name: "frontends", Prefix: "/frontends", Hosts: []guard.HostStatus{
			{Key: "zone-b/fe2", Addr: addr, Verdict: guard.VerdictDraining, Reason: "its entry has state drain"},
		}}},
		Targets: []lbsync.TargetStatus{{Config: "a.cfg", Kind: "haproxy", Services: []string{"frontends"}, Servers: []lbsync.ServedStatus{
			{Service: "frontends", Addr: addr, State: pool.Drain, Sessions: 1},
		}}},
	}
}

func TestExplainJSON(t *testing.T) {
	t.Parallel()
	url := startLbsync(t, fakeState{status: oneHost()})
	got := runCommand(t.Context(), testEnv([]string{"lbsync", "explain", "zone-b/fe2", "--output", "json"}, "ROLLCALL_STATUS="+url))
	var found []explain.Explanation
	if err := json.Unmarshal([]byte(got.stdout), &found); err != nil || len(found) != 1 {
		t.Fatalf("%v: %+v", err, got)
	}
	e := found[0]
	if e.Key != "/frontends/zone-b/fe2" || e.Verdict != guard.VerdictDraining || len(e.Balancers) != 1 || e.Balancers[0].Server.Sessions != 1 {
		t.Errorf("%+v", e)
	}
}

func TestExplainByAnyName(t *testing.T) {
	t.Parallel()
	status := oneHost()
	status.Services[0].Hosts[0].InstanceID = "i-2"
	url := startLbsync(t, fakeState{status: status})
	for _, name := range []string{"fe2", "frontends/zone-b/fe2", "/frontends/zone-b/fe2", "10.0.1.2:8080", "i-2"} {
		got := runCommand(t.Context(), testEnv([]string{"lbsync", "explain", name, "--json", "--status", url}))
		if got.code != 0 || !strings.Contains(got.stdout, `"key":"/frontends/zone-b/fe2"`) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestExplainText(t *testing.T) {
	t.Parallel()
	url := startLbsync(t, fakeState{status: oneHost()})
	for command, want := range map[string]string{"explain 10.0.1.2": "10.0.1.2:8080 in frontends: drain\n", "status": "SERVICE "} {
		got := runCommand(t.Context(), testEnv(append([]string{"lbsync"}, strings.Fields(command+" --status "+url)...)))
		if got.code != 0 || !strings.HasPrefix(got.stdout, want) {
			t.Errorf("%s: %+v", command, got)
		}
	}
}

func TestExplainFails(t *testing.T) {
	t.Parallel()
	url := startLbsync(t, fakeState{status: oneHost()})
	other := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(other.Close)
	for name, tt := range map[string]struct {
		args   []string
		code   int
		stderr string
	}{
		"unknown":        {[]string{"explain", "10.9.9.9", "--status", url}, exitFailure, "10.9.9.9: host not found in any service or load balancer of this lbsync"},
		"no host":        {[]string{"explain"}, exitFailure, "host required"},
		"two hosts":      {[]string{"explain", "a", "b"}, exitFailure, `unexpected argument "b"`},
		"no such format": {[]string{"explain", "a", "--output", "xml", "--status", url}, exitFailure, "must be text or json"},
		"nobody listens": {[]string{"explain", "a", "--status", "127.0.0.1:1"}, exitUnavailable, "failed to reach lbsync at http://127.0.0.1:1: "},
		"another server": {[]string{"status", "--status", other.URL}, exitRefused, "404 page not found"},
		"status args":    {[]string{"status", "x"}, exitFailure, `unexpected argument "x"`},
	} {
		t.Run(name, func(t *testing.T) {
			got := runCommand(t.Context(), testEnv(append([]string{"lbsync"}, tt.args...)))
			if got.code != tt.code || !strings.Contains(got.stderr, tt.stderr) || got.stdout != "" {
				t.Errorf("%+v", got)
			}
		})
	}
}

func TestRelease(t *testing.T) {
	t.Parallel()
	url := startLbsync(t, fakeState{held: map[string]int{"frontends": 3, "api": 1}})
	for name, tt := range map[string]struct {
		args []string
		want outcome
	}{
		"three":   {[]string{"frontends"}, outcome{stdout: "frontends: 3 hosts released\n"}},
		"one":     {[]string{"api"}, outcome{stdout: "api: 1 host released\n"}},
		"unknown": {[]string{"no/ne"}, outcome{code: exitRefused, stderr: "Error:  lbsync at " + url + ": release \"no/ne\": no such service\n"}},
		"none":    {nil, outcome{code: exitFailure, stderr: "Error:  service required\nRun 'registry lbsync release --help' for usage.\n"}},
	} {
		t.Run(name, func(t *testing.T) {
			got := runCommand(t.Context(), testEnv(append([]string{"lbsync", "release", "--status", url}, tt.args...)))
			if got != tt.want {
				t.Errorf("%+v, want %+v", got, tt.want)
			}
		})
	}
}

// Subcommands take nothing from `registry lbsync` itself.
func TestLbsyncKeepsItsFlags(t *testing.T) {
	t.Parallel()
	got := runCommand(t.Context(), testEnv([]string{"lbsync", "--config", "/none/lbsync.yaml"}))
	if got.code != exitFailure || !strings.Contains(got.stderr, "/none/lbsync.yaml") {
		t.Errorf("%+v", got)
	}
	got = runCommand(t.Context(), testEnv([]string{"lbsync", "explane"}))
	if got.code != exitFailure || !strings.Contains(got.stderr, `unexpected argument "explane"`) {
		t.Errorf("%+v", got)
	}
}
