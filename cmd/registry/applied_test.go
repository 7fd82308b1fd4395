package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
	"rollcall/registry/httpapi/difftest"
)

// A fleet is a node and balancers whose reports the test writes by hand.
type fleet struct {
	t         *testing.T
	url       string
	transport http.RoundTripper // nil means the network
	*client.Client
}

func newFleet(t *testing.T) fleet {
	t.Helper()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	return fleet{t: t, url: n.URL(), Client: nodetest.NewClient(t, n.URL())}
}

// newMemoryFleet is for a synctest bubble.
func newMemoryFleet(t *testing.T) fleet {
	t.Helper()
	c, transport := nodetest.InMemory(t)
	return fleet{t: t, url: nodetest.MemoryURL, transport: transport, Client: c}
}

// env is the environment of a command that asks the node.
func (f fleet) env(args []string) environment {
	env := testEnv(args, "ROLLCALL_ENDPOINTS="+f.url)
	env.transport = f.transport
	return env
}

// report writes the report of a balancer for /frontends.
func (f fleet) report(name string, hosts ...string) {
	f.t.Helper()
	f.reportFor("/frontends", 0, name, hosts...)
}

// reportFor writes the report of a balancer for a prefix. With a ttl of 0 it does not expire.
func (f fleet) reportFor(prefix string, ttl time.Duration, name string, hosts ...string) {
	f.t.Helper()
	r := reports.Report{Version: 1, Complete: true, Name: name, Kind: "haproxy", Config: "/etc/haproxy/haproxy.cfg", Service: "x", Prefix: prefix}
	for _, h := range hosts {
		r.Hosts = append(r.Hosts, lbtest.HostReport(f.t, h))
	}
	f.put(name, ttl, r)
}

func (f fleet) put(name string, ttl time.Duration, r reports.Report) {
	f.t.Helper()
	value, err := json.Marshal(r)
	if err != nil {
		f.t.Fatal(err)
	}
	key := reports.Dir(dirs.Reports, r.Prefix) + "/" + name + ".0a1b2c3d"
	if _, err := f.Set(f.t.Context(), key, string(value), client.SetOptions{TTL: ttl}); err != nil {
		f.t.Fatal(err)
	}
}

// applied starts `registry applied`.
func (f fleet) applied(args ...string) process {
	f.t.Helper()
	return start(f.t, f.env(append([]string{"applied"}, args...)))
}

// notApplied runs it until its time is over, and returns the error.
func (f fleet) notApplied(args ...string) string {
	f.t.Helper()
	got := runCommand(f.t.Context(), f.env(append([]string{"applied", "--timeout", "300ms"}, args...)))
	if got.code != exitTimeout {
		f.t.Errorf("exit code %d, want %d: %s", got.code, exitTimeout, got.stderr)
	}
	return strings.TrimSuffix(strings.TrimPrefix(got.stderr, "Error:  "), "\n")
}

const (
	servedFe1 = "fe1 10.0.1.1:8080 up 2 10.0.1.1:8080"
	otherHost = "fe2 10.0.1.2:8080 up 5 10.0.1.2:8080"
)

func TestAppliedAtOnce(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	f.report("lb1", servedFe1, otherHost)
	f.report("lb2", servedFe1)
	p := f.applied("/frontends/fe1")
	p.want(t, "lb1: serves it", "lb2: serves it")
	p.wantCode(t, 0)
	quiet := runCommand(t.Context(), testEnv([]string{"applied", "frontends/fe1", "--quiet", "--endpoints", f.url}))
	if quiet != (outcome{}) {
		t.Errorf("%+v", quiet)
	}
}

// The balancers come to serve the host one by one, and the entry comes late, too.
func TestAppliedWaits(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.report("lb1", otherHost)
	f.report("lb2", otherHost)
	p := f.applied("/frontends/fe1")
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	f.report("lb1", servedFe1, otherHost)
	p.want(t, "lb1: serves it")
	f.report("lb2", servedFe1, otherHost)
	p.want(t, "lb2: serves it")
	p.wantCode(t, 0)
}

// A value that changes while one waits is the value to wait for.
func TestAppliedFollowsTheValue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
		f.report("lb1", servedFe1)
		f.report("lb2")
		p := f.applied("/frontends/fe1")
		p.want(t, "lb1: serves it")
		nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:9090")
		f.report("lb2", "fe1 10.0.1.1:9090 up 0 10.0.1.1:9090", "fe1 10.0.1.1:8080 leaving 3 10.0.1.1:8080")
		p.want(t, "lb2: serves it")
		f.report("lb1", "fe1 10.0.1.1:9090 up 0 10.0.1.1:9090")
		p.want(t, "lb1: serves it")
		p.wantCode(t, 0)
	})
}

// A balancer that is gone takes its report along, and nobody waits for it any more.
func TestAppliedForgetsTheDead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
		f.report("lb1", servedFe1)
		f.reportFor("/frontends", time.Second, "lb2")
		p := f.applied("/frontends/fe1")
		p.want(t, "lb1: serves it")
		p.wantCode(t, 0)
	})
}

// With --min, balancers that are still to come are waited for.
func TestAppliedWaitsForMore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
		f.report("lb1", servedFe1)
		if got := f.notApplied("/frontends/fe1", "--min", "2"); got != "/frontends/fe1 is not served everywhere within 300ms: 1 of 2 load balancers report" {
			t.Error(got)
		}
		p := f.applied("/frontends/fe1", "--min", "2")
		p.want(t, "lb1: serves it")
		f.report("lb2", servedFe1)
		p.want(t, "lb2: serves it")
		p.wantCode(t, 0)
	})
}

// A prefix may be any directory above the key; all that have a balancer count.
func TestAppliedFindsPrefixes(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/prod/frontends/zone-b/fe1", "10.0.1.1:8080")
	f.reportFor("/prod/frontends/zone-b", 0, "lb1", servedFe1)
	f.reportFor("/prod", 0, "lb2", "frontends/zone-b/fe1 10.0.1.1:8080 up 0 10.0.1.1:8080")
	f.reportFor("/prod:frontends", 0, "lb3") // In the directory of /prod/frontends, and not about it.
	p := f.applied("/prod/frontends/zone-b/fe1", "--min", "2")
	p.want(t, "lb1: serves it", "lb2: serves it")
	p.wantCode(t, 0)
}

func TestGone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
		f.report("lb1", servedFe1, otherHost)
		f.report("lb2", servedFe1)
		p := f.applied("/frontends/fe1", "--gone")
		nodetest.Remove(t, f.Client, "/frontends/fe1")
		f.report("lb1", "fe1 10.0.1.1:8080 leaving 2 10.0.1.1:8080", otherHost)
		f.report("lb2", otherHost)
		p.want(t, "lb2: does not have it")
		f.report("lb1", "fe1 10.0.1.1:8080 leaving 0 10.0.1.1:8080", otherHost)
		p.want(t, "lb1: has no session with it")
		p.wantCode(t, 0)
	})
}

// An entry that asks for drain need not be removed.
func TestGoneByDrain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		const drain = `{"addr":"10.0.1.1","port":8080,"state":"drain"}`
		nodetest.Set(t, f.Client, "/frontends/fe1", drain)
		f.report("lb1", "fe1 10.0.1.1:8080 drain 4 "+drain)
		p := f.applied("/frontends/fe1", "--gone")
		f.report("lb1", "fe1 10.0.1.1:8080 drain 0 "+drain)
		p.want(t, "lb1: has no session with it")
		p.wantCode(t, 0)
	})
}

// A lbsync that has restarted holds the host by its address alone.
func TestGoneByAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		nodetest.Set(t, f.Client, "/frontends/fe1", "fe1.example")
		f.report("lb1", "fe1 10.0.1.1:8080 up 1 fe1.example")
		p := f.applied("/frontends/fe1", "--gone")
		f.report("lb2", "- 10.0.1.1:8080 leaving 0 -") // What it prints shows that the first look is over.
		p.want(t, "lb2: has no session with it")
		nodetest.Remove(t, f.Client, "/frontends/fe1")
		f.report("lb1", "- 10.0.1.1:8080 up 1 -", "- 10.0.1.2:8080 up 7 -", "fe3 10.0.1.1:8080 up 7 x")
		f.report("lb1", "- 10.0.1.1:8080 leaving 0 -", "- 10.0.1.2:8080 up 7 -")
		p.want(t, "lb1: has no session with it")
		p.wantCode(t, 0)
	})
}

// At the time-out the message says which balancer is missing and why. The bubble ends only if no watch is left.
func TestAppliedTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		const (
			fe1 = "/frontends/fe1 is not served everywhere within 300ms: "
			no  = "/frontends/fe1 is not gone everywhere within 300ms: "
		)
		steps := []struct {
			name string
			do   func()
			args []string
			want string
		}{
			{"no entry", func() {}, nil, fe1 + "entry not found"},
			{"no report", func() { nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080") }, nil, fe1 + "no load balancer reports on /frontends"},
			{"no report, deeper", func() { nodetest.Set(t, f.Client, "/a/b/c", "10.0.1.1:8080") }, []string{"/a/b/c"}, "/a/b/c is not served everywhere within 300ms: no load balancer reports on /a/b or /a"},
			{"not in the pool", func() { f.report("lb1", otherHost); f.report("lb2", servedFe1) }, nil, fe1 + "lb1: does not have it"},
			{"older", func() { f.report("lb1", "fe1 10.0.1.1:8080 up 0 10.0.1.1:8081") }, nil, fe1 + "lb1: serves an older value"},
			{
				"two", func() { f.report("lb2", "fe1 10.0.1.1:8080 drain 0 10.0.1.1:8080") }, nil,
				fe1 + "lb1: serves an older value; lb2: has no session with it",
			},
			{"not gone", func() {}, []string{"--gone"}, no + "the entry is still registered with state up; lb1: serves an older value"},
			{"sessions", func() {
				nodetest.Remove(t, f.Client, "/frontends/fe1")
				f.report("lb1", "fe1 10.0.1.1:8080 leaving 3 x")
			}, []string{"--gone"}, no + "lb1: still 3 sessions"},
			{
				"unusable", func() { nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:0"); f.report("lb1"); f.report("lb2") }, nil,
				fe1 + "invalid entry: bad_port; lb1: does not have it; lb2: does not have it",
			},
			{"drain", func() {
				nodetest.Set(t, f.Client, "/frontends/fe1", `{"addr":"10.0.1.1","port":1,"weight":0}`)
				f.report("lb2", `fe1 10.0.1.1:1 drain 0 {"addr":"10.0.1.1","port":1,"weight":0}`)
				nodetest.Remove(t, f.Client, "/_lbsync/frontends/lb1.0a1b2c3d")
			}, nil, fe1 + "the entry has state drain; lb2: has no session with it"},
			{"broken", func() { nodetest.Set(t, f.Client, "/_lbsync/frontends/lb2.0a1b2c3d", "{") }, nil, fe1 + "the entry has state drain; lb2.0a1b2c3d: its report cannot be read"},
		}
		for _, step := range steps {
			step.do()
			args := step.args
			if len(args) == 0 || strings.HasPrefix(args[0], "-") {
				args = append(args, "/frontends/fe1")
			}
			if got := f.notApplied(args...); got != step.want {
				t.Errorf("%s: %s\nwant %s", step.name, got, step.want)
			}
		}
	})
}

func TestAppliedMistakes(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	for name, tt := range map[string]struct {
		args   []string
		code   int
		stderr string
	}{
		"no key":        {nil, exitFailure, "host required"},
		"top level":     {[]string{"/fe1"}, exitFailure, "not a key in a directory"},
		"no time":       {[]string{"/a/b", "--timeout", "0s"}, exitFailure, "must be positive"},
		"no balancers":  {[]string{"/a/b", "--min", "0"}, exitFailure, "--min must be 1 or more"},
		"no such place": {[]string{"/a/../b/c", "--timeout", "1ms"}, exitTimeout, "/b/c is not served"},
	} {
		t.Run(name, func(t *testing.T) {
			got := runCommand(t.Context(), testEnv(append([]string{"applied", "--endpoints", f.url}, tt.args...)))
			if got.code != tt.code || !strings.Contains(got.stderr, tt.stderr) {
				t.Errorf("%+v", got)
			}
		})
	}
	if got := runCommand(t.Context(), testEnv([]string{"applied", "/a/b", "--endpoints", "http://127.0.0.1:1"})); got.code != exitUnavailable || !strings.Contains(got.stderr, "no registry node answers") {
		t.Errorf("no node: %+v", got)
	}
	nodetest.Set(t, f.Client, "/a/b/c", "1")
	if got := runCommand(t.Context(), testEnv([]string{"applied", "/a/b", "--endpoints", f.url})); got.code != exitFailure || !strings.Contains(got.stderr, "/a/b: is a directory") {
		t.Errorf("a directory: %+v", got)
	}
}

func TestAppliedInterrupted(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	p := f.applied("/frontends/fe1")
	p.stop()
	p.wantCode(t, exitInterrupted)
}

// A mortalTransport ends its requests with up, and then refuses all.
type mortalTransport struct {
	http.RoundTripper
	up context.Context //nolint:containedctx // It is the life of the node.
}

func (m mortalTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if m.up.Err() != nil {
		return nil, errors.New("connection refused")
	}
	ctx, cancel := context.WithCancel(r.Context())
	context.AfterFunc(m.up, cancel) //nolint:contextcheck // The request also ends with the node.
	return m.RoundTripper.RoundTrip(r.WithContext(ctx))
}

// A node that goes away while one waits is not the end; that it is away at the time-out is.
func TestAppliedOutlivesTheNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		up, stop := context.WithCancel(t.Context())
		f.transport = mortalTransport{f.transport, up}
		nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
		f.report("lb1", servedFe1)
		f.report("lb2")
		p := f.applied("/frontends/fe1", "--timeout", "4s")
		p.want(t, "lb1: serves it")
		stop()
		p.wantCode(t, exitUnavailable)
	})
}

// A balancer that cannot be seen is waited for, and has an exit code of its own when nothing else is missing.
func TestGoneUnknown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		unseen := func(name, why string) {
			f.put(name, 0, reports.Report{Version: 2, Name: name, Config: "/etc/haproxy/haproxy.cfg", Prefix: "/frontends", IncompleteReason: why})
		}
		f.report("lb1", otherHost)
		unseen("lb2", "no socket")
		args := []string{"applied", "/frontends/fe1", "--gone", "--timeout", "3s"}
		want := outcome{
			exitUnknown, "lb2: incomplete view: no socket\nlb1: does not have it\n",
			"Error:  cannot confirm that /frontends/fe1 is gone everywhere after 3s: lb2: incomplete view: no socket\n",
		}
		if got := runCommand(t.Context(), f.env(args)); got != want {
			t.Errorf("got %+v\nwant %+v", got, want)
		}
		f.report("lb1", servedFe1)
		if got := runCommand(t.Context(), f.env(args)); got.code != exitTimeout {
			t.Errorf("with a balancer that serves it: %+v", got)
		}
		f.report("lb1", otherHost)
		p := f.applied("/frontends/fe1", "--gone")
		p.want(t, "lb2: incomplete view: no socket", "lb1: does not have it")
		f.report("lb2", otherHost)
		p.want(t, "lb2: does not have it")
		p.wantCode(t, 0)
	})
}

// A balancer goes on when its lbsync has stopped, so it may still use the host.
func TestGoneIsNotSilence(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		f.report("lb1", otherHost)
		f.report("lb2", servedFe1, otherHost)
		p := f.applied("/frontends/fe1", "--gone", "--timeout", "3s")
		p.want(t, "lb1: does not have it") // The first look is over.
		nodetest.Remove(t, f.Client, "/_lbsync/frontends/lb2.0a1b2c3d")
		p.want(t, "lb2: its lbsync stopped reporting during the wait")
		p.wantCode(t, exitUnknown)
	})
}

// It works with etcd as well: reports lie in a hidden directory, and their watches lose their place there more easily.
func TestAppliedWithEtcd(t *testing.T) {
	t.Parallel()
	url := difftest.StartEtcd(t).URL
	f := fleet{t: t, url: url, Client: nodetest.NewClient(t, url)}
	f.report("lb1", otherHost)
	p := f.applied("/frontends/fe1")
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	f.report("lb1", servedFe1, otherHost)
	p.want(t, "lb1: serves it")
	p.wantCode(t, 0)
	p = f.applied("/frontends/fe1", "--gone")
	nodetest.Remove(t, f.Client, "/frontends/fe1")
	f.report("lb1", otherHost)
	p.want(t, "lb1: does not have it")
	p.wantCode(t, 0)
}
