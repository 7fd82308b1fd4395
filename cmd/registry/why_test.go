package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/server/node/nodetest"
	"rollcall/registry/client"
)

// why runs `registry why`.
func (f fleet) why(key string) outcome {
	f.t.Helper()
	return runCommand(f.t.Context(), testEnv([]string{"why", "--endpoints", f.url, key}))
}

// The nodes together know what has happened to a host, by whom, and what the balancers did.
func TestWhy(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	set := func(value string) {
		t.Helper()
		if _, err := f.Set(t.Context(), "/frontends/fe1", value, client.SetOptions{TTL: time.Minute}); err != nil {
			t.Fatal(err)
		}
	}
	set("10.0.1.1:80")
	set("10.0.1.1:80")
	f.report("lb1", "fe11 10.0.1.9:80 up 0 v", "fe1 10.0.1.1:80 up 0 v")
	f.report("lb1", "fe1 10.0.1.1:80 up 0 v")
	nodetest.Set(t, f.Client, drain.Key("/frontends/fe1"), drain.Mark{By: "anna@admin1"}.Value())
	f.report("lb1", "fe1 10.0.1.1:80 drain 2 v")
	nodetest.Remove(t, f.Client, drain.Key("/frontends/fe1"))
	set("10.0.1.1:81")
	set(`{"addr":"10.0.1.1:81","state":"down","instance_id":"i-1"}`)
	f.report("lb1", "fe1 10.0.1.1:81 up 0 v")
	nodetest.Set(t, f.Client, drain.Key("i-1"), drain.Mark{By: "the group web"}.Value())
	nodetest.Set(t, f.Client, drain.Key("i-1"), drain.Mark{By: "the group web", Removed: true}.Value())
	nodetest.Remove(t, f.Client, "/frontends/fe1")
	got := f.why("/frontends/fe1")
	var texts []string
	for line := range strings.Lines(got.stdout) {
		_, text, _ := strings.Cut(line, "Z  ")
		texts = append(texts, text)
	}
	const want = `registered as 10.0.1.1:80, TTL 1m0s (127.0.0.1)
lb1 sends it requests
drained by anna@admin1 (127.0.0.1)
lb1 sends it no new requests
undrained (127.0.0.1)
value changed to 10.0.1.1:81 (127.0.0.1)
its entry has state down (127.0.0.1)
lb1 sends it requests
drained by the group web (127.0.0.1)
removed (127.0.0.1)
lb1 still sends it requests
`
	if text := strings.Join(texts, ""); text != want {
		t.Errorf("%s%s", text, got.stderr)
	}
	if got := f.why("/frontends/fe2"); got.code != exitFailure || !strings.Contains(got.stderr, "no history found for /frontends/fe2") {
		t.Errorf("%d: %s", got.code, got.stderr)
	}
}

func TestWhyKnowsTheNamesInAccessLogs(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	values := map[string]string{
		"web/vm4": "10.0.0.4:8000",
		"api/vm4": `{"addr":"10.0.0.4:8000","weight":50}`,
		"web/vm5": "[fd00::5]:8000",
		"web/vm6": `{"addr":"10.0.0.6:8000","loopback":"127.0.0.1"}`,
		"web/vm7": "10.0.0.4:8001",
	}
	for host, value := range values {
		nodetest.Set(t, f.Client, "/services/"+host, value)
	}
	for name, hosts := range map[string][]string{
		"web/s_10.0.0.4_8000": {"web/vm4"},
		"api/s_10.0.0.4_8000": {"api/vm4"},
		"s_10.0.0.4_8001":     {"web/vm7"},
		"web/s_fd00::5_8000":  {"web/vm5"},
		"[fd00::5]:8000":      {"web/vm5"},
		"s_10.0.0.6_8000":     {"web/vm6"},
		"127.0.0.1:8000":      {"web/vm6"},
		"s_10.0.0.4_8000":     {"api/vm4", "web/vm4"},
		"10.0.0.4:8000":       {"api/vm4", "web/vm4"},
		"vm4":                 {"api/vm4", "web/vm4"},
	} {
		got := f.want("why "+name, 0)
		for host, value := range values {
			if strings.Contains(got, "registered as "+value) != slices.Contains(hosts, host) {
				t.Errorf("why %s should show %v:\n%s", name, hosts, got)
			}
		}
	}
	for _, name := range []string{"s_10.0.0.4_9", "s_10.0.0.4_0", "s_10.0.0.4", "api/s_10.0.0.4_8001", "127.0.0.1:9"} {
		f.want("why "+name, exitFailure, "no history found for "+name)
	}
	f.want("drain api/s_10.0.0.4_8000", 0)
	if !f.isDrained("/services/api/vm4") || f.isDrained("/services/web/vm4") {
		t.Error("the drain is not that of the named service")
	}
}

func TestWhyOfSeveralServices(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/services/web/vm4", "10.0.0.4:8000")
	nodetest.Set(t, f.Client, "/services/api/vm4", "10.0.0.4:9000")
	const note = `\[\{"time":"[^"]+","text":"registered as 10.0.0.4:\d+[^"]*","from":"[^"]+"\}\]`
	for command, want := range map[string]string{
		"why vm4":            `\S*api/vm4:\n.* registered as 10.0.0.4:9000.*\n\n\S*web/vm4:\n.* registered as 10.0.0.4:8000.*`,
		"why web/vm4 --json": `\{"notes":NOTE\}`,
		"why vm4 --json": `\{"notes":\[\],"hosts":\[\{"key":"/services/api/vm4","notes":NOTE\},` +
			`\{"key":"/services/web/vm4","notes":NOTE\}\]\}`,
	} {
		got := f.want(command, 0)
		if !regexp.MustCompile("^" + strings.ReplaceAll(want, "NOTE", note) + "\n$").MatchString(got) {
			t.Errorf("%s prints:\n%s", command, got)
		}
	}
}
