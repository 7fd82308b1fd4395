package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/cli/explain"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/lbtest"
)

// loopConfig is an lbsync with a real HAProxy, whose files are refused while there is a file "fail" beside them.
const loopConfig = `endpoints: [ENDPOINT]
listen: LISTEN
name: lb1
services:
  frontends: {prefix: /frontends, port: 8080}
haproxy:
  - config: DIR/haproxy.cfg
    bind: "127.0.0.1:PORT"
    services: [frontends]
    runtime_socket: DIR/rt
    master_socket: DIR/m
    check: [sh, -c, "test ! -e DIR/fail", "{file}"]
`

// A loop is a node and an lbsync that follows it.
type loop struct {
	fleet
	dir, status string
	port        string // of HAProxy
}

func newLoop(t *testing.T) loop {
	t.Helper()
	l := loop{fleet: newFleet(t), dir: lbtest.ShortDir(t)}
	address := nodetest.FreeAddress(t)
	l.status, l.port = "http://"+address, lbtest.FreePort(t)
	lbtest.StartHAProxy(t, filepath.Join(l.dir, "haproxy.cfg"), l.port, "-S", filepath.Join(l.dir, "m"))
	text := strings.NewReplacer("ENDPOINT", l.url, "LISTEN", address, "DIR", l.dir, "PORT", l.port).Replace(loopConfig)
	path := filepath.Join(l.dir, "lbsync.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	p := start(t, testEnv([]string{"lbsync", "--adopt", "--config", path}))
	t.Cleanup(func() { p.stop(); p.wantCode(t, 0) })
	return l
}

// An entry comes and goes. The reports, the status and the feeds of lbsync follow.
func TestClosedLoop(t *testing.T) {
	t.Parallel()
	l := newLoop(t)
	fe1 := lbtest.NewBackend(t, "fe1", "127.0.1.1").Addr
	nodetest.Set(t, l.Client, "/frontends/fe1", fe1)
	nodetest.Set(t, l.Client, "/frontends/fe2", lbtest.NewBackend(t, "fe2", "127.0.1.2").Addr)
	l.applied("/frontends/fe1", "--quiet").wantCode(t, 0) // Before, HAProxy cannot be seen.
	for _, key := range []string{"/frontends/fe1", "/frontends/fe2"} {
		p := l.applied(key)
		p.want(t, "lb1: serves it")
		p.wantCode(t, 0)
	}
	got := runCommand(t.Context(), testEnv([]string{"lbsync", "explain", "127.0.1.2", "--output", "json", "--status", l.status}))
	var found []explain.Explanation
	if err := json.Unmarshal([]byte(got.stdout), &found); err != nil || len(found) != 1 || found[0].Verdict != guard.VerdictIn {
		t.Errorf("%v: %+v", err, got)
	}
	nodetest.Remove(t, l.Client, "/frontends/fe2")
	p := l.applied("/frontends/fe2", "--gone")
	p.want(t, "lb1: has no session with it")
	p.wantCode(t, 0)
	if got := nodetest.Answer(t, "GET", l.status+"/feeds/traefik.json", ""); !strings.Contains(got, fe1) || strings.Contains(got, "127.0.1.2") {
		t.Error(got)
	}
}

// A value that the balancer has refused is not served, whatever lbsync has decided. An option of the only server needs a reload.
func TestClosedLoopOfARefusedChange(t *testing.T) {
	t.Parallel()
	l := newLoop(t)
	addr := lbtest.NewBackend(t, "fe1", "127.0.0.2").Addr
	nodetest.Set(t, l.Client, "/frontends/fe1", addr)
	l.applied("/frontends/fe1").wantCode(t, 0)
	if err := os.WriteFile(filepath.Join(l.dir, "fail"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	nodetest.Set(t, l.Client, "/frontends/fe1", `{"addr":"`+addr+`","slowstart":5}`)
	if got := l.notApplied("/frontends/fe1", "--timeout", "2s"); !strings.HasSuffix(got, "lb1: serves an older value") {
		t.Error(got)
	}
	if err := os.Remove(filepath.Join(l.dir, "fail")); err != nil {
		t.Fatal(err)
	}
	l.applied("/frontends/fe1").wantCode(t, 0)
}

// A host that gets another key and keeps its address is served under the new key and gone under the old one. Nothing else changes
// for the balancer.
func TestClosedLoopOfANewKey(t *testing.T) {
	t.Parallel()
	l := newLoop(t)
	addr := lbtest.NewBackend(t, "fe", "127.0.0.2").Addr
	nodetest.Set(t, l.Client, "/frontends/fe1", addr)
	l.applied("/frontends/fe1", "--quiet").wantCode(t, 0)
	gone := l.applied("/frontends/fe1", "--gone")
	served := l.applied("/frontends/fe2")
	nodetest.Set(t, l.Client, "/frontends/fe2", addr)
	nodetest.Remove(t, l.Client, "/frontends/fe1")
	served.wantOnceSeen(t, "lb1: serves it")
	served.wantCode(t, 0)
	gone.wantOnceSeen(t, "lb1: serves its address for /frontends/fe2")
	gone.wantCode(t, 0)
	l.applied("/frontends/fe1", "--gone", "--quiet").wantCode(t, 0)
}
