package main

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/reports"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// pool runs `registry pool`.
func (f fleet) pool(args ...string) outcome {
	f.t.Helper()
	return runCommand(f.t.Context(), testEnv(append([]string{"pool", "--endpoints", f.url}, args...)))
}

// The table has all that the registry knows of each host, found by the directory or by the name in lbsync.yaml.
func TestPool(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	if got := f.pool("web"); got.code != 1 || !strings.Contains(got.stderr, "directory /web not found, and no lbsync reports on a service named web") {
		t.Errorf("%d: %s", got.code, got.stderr)
	}
	for key, value := range map[string]string{
		"fe1": "10.0.1.1:8080", "fe2": `{"addr":"10.0.1.2","weight":50}`, "fe3": "10.0.1.3:8080", "zone-b/fe4": "[::1]:80", "fe5": "10.0.1.5;", "fe6": "10.0.1.6:80",
	} {
		if _, err := f.Set(t.Context(), "/services/web/"+key, value, client.SetOptions{TTL: 2*time.Hour + time.Minute}); err != nil {
			t.Fatal(err)
		}
	}
	until := time.Now().Add(time.Hour).UTC().Truncate(time.Second)
	nodetest.Set(t, f.Client, drain.Key("/services/web/fe3"), drain.Mark{By: "anna@admin1", At: until.Add(-time.Hour), Until: until}.Value())
	nodetest.Set(t, f.Client, drain.Key("/services/web/fe8"), "")
	for _, name := range []string{"lb1", "lb2", "lb3", "lb4"} {
		hosts := []string{"fe1 10.0.1.1:8080 up 0 v", "fe2 10.0.1.2:8080 up 0 v", "fe7 10.0.1.7:8080 up 0 v", "(remote)/x 10.9.0.1:80 up 0 v", "- 10.0.1.10:80 up 0 -", "fe9 10.0.1.9:80 leaving 0 v"}
		if name == "lb4" {
			hosts = []string{"fe1 10.0.1.1:8080 up 0 v", "fe3 10.0.1.3:8080 drain 2 v"}
		}
		r := reports.Report{Version: 1, Complete: true, Name: name, Config: "/etc/haproxy.cfg", Service: "www", Prefix: "/services/web"}
		for _, h := range hosts {
			r.Hosts = append(r.Hosts, lbtest.HostReport(t, h))
		}
		f.put(name, 0, r)
	}
	times := strings.NewReplacer("UNTIL", until.Format(time.RFC3339), "SINCE", until.Add(-time.Hour).Format(time.RFC3339))
	want := times.Replace(`HOST        ADDRESS        STATE     WEIGHT  LEFT  SERVED BY               NOTE
fe1         10.0.1.1:8080  up        100     2h    all 4
fe2         10.0.1.2:8080  up        50      2h    all but lb4
fe3         10.0.1.3:8080  drain     100     2h    lb4 (still 2 sessions)  drained by anna@admin1 until UNTIL, since SINCE
fe5         -              rejected  -       2h    -                       bad_syntax
fe6         10.0.1.6:80    up        100     2h    -
fe7         10.0.1.7:8080  held      -       -     all but lb4
fe8         -              gone      -       -     -                       drained by an operator
zone-b/fe4  [::1]:80       up        100     2h    -
`)
	for _, name := range []string{"/services/web", "services/web", "www"} {
		if diff := cmp.Diff(want, f.pool(name).stdout); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// The table and the history of an entry understand what has one meaning, and name the cause for the rest.
func TestValuesAsTyped(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/web/a", "http://10.0.1.1 :8080/\n")
	nodetest.Set(t, f.Client, "/web/b", "10.0.1.2 172.17.0.1 :8080")
	const cause = "several_addresses: the value has several addresses"
	if got := f.pool("/web"); !strings.Contains(got.stdout, "10.0.1.1:8080  up") || !strings.HasPrefix(got.stderr, cause) {
		t.Errorf("%s%s", got.stdout, got.stderr)
	}
	for key, rejected := range map[string]bool{"/web/a": false, "/web/b": true} {
		got := runCommand(t.Context(), testEnv([]string{"why", "--endpoints", f.url, key}))
		if got.code != 0 || strings.Contains(got.stdout, cause) != rejected {
			t.Errorf("%s: %s%s", key, got.stdout, got.stderr)
		}
	}
}

// With --watch each change is a line, and a heartbeat is none.
func TestPoolWatch(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	set := func(key, value string, ttl time.Duration) {
		t.Helper()
		if _, err := f.Set(t.Context(), key, value, client.SetOptions{TTL: ttl}); err != nil {
			t.Fatal(err)
		}
	}
	set("/frontends/fe1", "10.0.1.1:8080", 2*time.Hour+time.Minute)
	set("/frontends/fe2", "10.0.1.2:8080", 0)
	p := start(t, testEnv([]string{"pool", "frontends", "--watch", "--endpoints", f.url}))
	p.want(t,
		"HOST  ADDRESS        STATE  WEIGHT  LEFT  SERVED BY  NOTE",
		"fe1   10.0.1.1:8080  up     100     2h    -",
		"fe2   10.0.1.2:8080  up     100     -     -")
	set("/frontends/fe1", "10.0.1.1:8080", 3*time.Hour)
	nodetest.Set(t, f.Client, drain.Key("/frontends/fe2"), "")
	p.want(t, "fe2   10.0.1.2:8080  drain  100     -     -          drained by an operator")
	nodetest.Remove(t, f.Client, "/frontends/fe1")
	p.want(t, "fe1   10.0.1.1:8080  gone   -       -     -")
	p.stop()
	if code := <-p.code; code != exitInterrupted {
		t.Errorf("exit code %d", code)
	}
}

// A pool is listed as it was at a time: its entries, and what balancers and operators did with them.
func TestPoolAt(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:80")
	f.report("lb1", "fe1 10.0.1.1:80 up 0 v")
	then := time.Now().Format(time.RFC3339Nano)
	nodetest.Set(t, f.Client, drain.Key("/frontends/fe1"), "")
	f.report("lb1")
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.2:80")
	nodetest.Set(t, f.Client, "/frontends/fe2", "10.0.1.3:80")
	const want = `HOST  ADDRESS      STATE  WEIGHT  LEFT  SERVED BY  NOTE
fe1   10.0.1.1:80  up     100     -     lb1
`
	if got := f.pool("frontends", "--at", then); got.stdout != want {
		t.Errorf("%s%s", got.stdout, got.stderr)
	}
	for args, want := range map[string]string{
		"/frontends --at 2020-01-02T03:04:05Z": "is not in the history",
		"/frontends --at noon":                 "must be in the past",
		"/frontends --at 2999-01-02T03:04:05Z": "must be in the past",
		"/frontend --at " + then:               "directory /frontend not found",
	} {
		if got := f.pool(strings.Fields(args)...); got.code == 0 || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: %d: %s", args, got.code, got.stderr)
		}
	}
}

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 6, time.FixedZone("", 3600))
	for text, want := range map[string]string{"02:04:05": "2026-01-02T02:04:05Z", "02:04:06": "2026-01-01T02:04:06Z", "2026-01-02T01:00:00+01:00": "2026-01-02T00:00:00Z"} {
		if got, err := parseTime(text, now); err != nil || got.UTC().Format(time.RFC3339) != want {
			t.Errorf("%s: %v, %v, want %s", text, got, err, want)
		}
	}
}
