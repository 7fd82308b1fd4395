package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/server/node/nodetest"
	"rollcall/registry/client"
)

// What drain and undrain say, and what lies in the registry afterwards. Neither touches the host's own entry.
func TestDrainCommands(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
		nodetest.Set(t, f.Client, "/frontends/fe2", `{"addr":"10.0.1.2:8080","state":"down","instance_id":"i-2"}`)
		for _, tt := range []struct {
			args           string
			code           int
			stdout, stderr string // parts
		}{
			{"drain frontends/fe1", 0, "/frontends/fe1: drained until it is undrained\n", ""},
			{"drain /frontends/fe1 --for 2h", 0, "/frontends/fe1: drained until 20", ""},
			{"drain /frontends/fe9", 0, "/frontends/fe9: drained", "Warning:  nothing is registered at /frontends/fe9 now"},
			{"drain i-0abc", 0, "i-0abc: drained until it is undrained\n", "Warning:  nothing is registered for the machine i-0abc now"},
			{"undrain i-0abc", 0, "i-0abc: undrained\n", ""},
			{"drain i-0abc --wait 1s", 1, "", "nothing is registered for the machine i-0abc;"},
			{"drain 10.0.1.9", 1, "", "no host has the address 10.0.1.9"},
			{"drain 10.0.1.2 --reason disk", 0, "/frontends/fe2: drained until it is undrained\n", ""},
			{"undrain 10.0.1.2:8080 --reason deploy", 0, "/frontends/fe2: still drained by ", "its own entry still has state down"},
			{"undrain /frontends/fe2 --reason=", 1, "", "must not be empty"},
			{"undrain /frontends/fe2 --reason disk --all", 1, "", "--reason and --all are mutually exclusive"},
			{"undrain 10.0.1.2 --all", 0, "/frontends/fe2: undrained\n", "its own entry still has state down"},
			{"drain /frontends/fe2 --min-healthy 1", 1, "", "--min-healthy requires --wait"},
			{"drain /frontends/fe2 --min-healthy -1 --wait 1s", 1, "", "must not be negative"},
			{"drain /frontends/fe2 --min-healthy 1 --wait 1ms", 5, "", "was not drained within 1ms: no load balancer reports on /frontends"},
			{"drain /frontends", 1, "", "/frontends: is a directory; name one host"},
			{"drain /_lbsync/fe1", 1, "", "begins with an underscore"},
			{"drain /frontends/fe1 --for -2h", 1, "", "must be positive"},
			{"undrain /frontends/fe9", 0, "/frontends/fe9: undrained\n", "Warning:  nothing is registered"},
			{"undrain /frontends/fe9", 0, "/frontends/fe9: was not drained\n", "Warning:  nothing is registered"},
			{"undrain /frontends/fe2", 0, "/frontends/fe2: was not drained\n", "Warning:  its own entry still has state down"},
		} {
			got := f.registry(tt.args)
			if got.code != tt.code || !strings.HasPrefix(got.stdout, tt.stdout) || !strings.Contains(got.stderr, tt.stderr) || tt.stderr == "" && got.stderr != "" {
				t.Errorf("%s: %d\n%s%s", tt.args, got.code, got.stdout, got.stderr)
			}
		}
		resp, err := f.Get(t.Context(), drain.Key("/frontends/fe1"), client.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		m := drain.Parse(resp.Node.Value)
		if left := time.Until(m.Until); m.By == "" || m.At.IsZero() || left > 2*time.Hour || left < 2*time.Hour-time.Minute || resp.Node.TTL == 0 {
			t.Errorf("%+v, TTL %v", m, resp.Node.TTL)
		}
		if resp, err := f.Get(t.Context(), "/frontends/fe1", client.GetOptions{}); err != nil || resp.Node.Value != "10.0.1.1:8080" {
			t.Errorf("the entry is %+v, %v", resp, err)
		}
	})
}

// applied --gone takes a drained host for one that asks for no traffic, as soon as somebody drains it.
func TestAppliedOfDrainedHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
		f.report("lb1", "fe1 10.0.1.1:8080 drain 0 10.0.1.1:8080")
		if got := f.notApplied("/frontends/fe1", "--gone"); !strings.Contains(got, "still registered with state up") {
			t.Error(got)
		}
		nodetest.Set(t, f.Client, drain.Key("/frontends/fe1"), "")
		if got := runCommand(t.Context(), f.env([]string{"applied", "/frontends/fe1", "--gone"})); got.code != 0 {
			t.Errorf("%d: %s", got.code, got.stderr)
		}
		if got := f.notApplied("/frontends/fe1"); !strings.Contains(got, "an operator has drained it") {
			t.Error(got)
		}
	})
}

// Who takes the last host away is told so, and obeyed: balancers keep one that has gone by itself.
func TestTheLastHost(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	run := func(args string) string {
		t.Helper()
		got := runCommand(t.Context(), testEnv(append(strings.Fields(args), "--endpoints", f.url)))
		if got.code != 0 {
			t.Errorf("%s: %d\n%s", args, got.code, got.stderr)
		}
		return got.stderr
	}
	ordered := func(key string) bool {
		_, is, err := drain.Get(t.Context(), f.Client, key)
		return is && err == nil
	}
	const warning = "Warning:  /frontends has no other host: requests to it will now fail\n"
	for _, host := range []string{"fe1", "fe2", "a/fe3"} {
		nodetest.Set(t, f.Client, "/frontends/"+host, "10.0.1.1:8080")
	}
	f.report("lb1", "fe1 10.0.1.1:8080 up 0 10.0.1.1:8080")
	if got := run("rm /frontends/fe1"); got != "" || ordered("/frontends/fe1") {
		t.Errorf("with others: %q", got)
	}
	f.report("lb1", "fe2 10.0.1.1:8080 up 0 10.0.1.1:8080")
	if got := run("drain /frontends/fe2"); got != "" {
		t.Errorf("with another: %q", got)
	}
	f.report("lb1", "a/fe3 10.0.1.1:8080 up 0 10.0.1.1:8080")
	if got := run("drain /frontends/a/fe3"); got != warning {
		t.Errorf("drained as the last: %q", got)
	}
	run("undrain /frontends/a/fe3")
	if got := run("rm -r /frontends/a"); got != warning || !ordered("/frontends/a/fe3") {
		t.Errorf("removed as the last: %q", got)
	}
}
