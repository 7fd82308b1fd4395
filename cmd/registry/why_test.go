package main

import (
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
lb1 haproxy.cfg sends it requests
drained by anna@admin1 (127.0.0.1)
lb1 haproxy.cfg sends it no new requests
undrained (127.0.0.1)
value changed to 10.0.1.1:81 (127.0.0.1)
its entry has state down (127.0.0.1)
lb1 haproxy.cfg sends it requests
drained by the group web (127.0.0.1)
removed (127.0.0.1)
lb1 haproxy.cfg still sends it requests
`
	if text := strings.Join(texts, ""); text != want {
		t.Errorf("%s%s", text, got.stderr)
	}
	if got := f.why("/frontends/fe2"); got.code != exitFailure || !strings.Contains(got.stderr, "no history found for /frontends/fe2") {
		t.Errorf("%d: %s", got.code, got.stderr)
	}
}
