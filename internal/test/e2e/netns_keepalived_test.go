//go:build linux

package e2e

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

// preemptTime is longer than keepalived needs to take an address from a machine with a lower priority: three advertisements, and a skew.
const preemptTime = 5 * time.Second

// A vrrpMachine has HAProxy and keepalived in a network namespace.
type vrrpMachine struct {
	*labNode
	dir                 string
	haproxy, keepalived lbtest.Daemon
}

func (l *lab) addVRRPMachine(number int, keepalived, host string) *vrrpMachine {
	l.t.Helper()
	m := &vrrpMachine{labNode: l.plug(number), dir: l.t.TempDir()}
	for name, text := range map[string]string{
		"keepalived.conf": strings.ReplaceAll(keepalived, "10.0.0.10", l.subnet+".10"),
		"haproxy.cfg":     lbtest.HAProxy{Global: []string{"maxconn 100"}}.Text() + "listen web\n bind :80\n server host " + host + "\n",
	} {
		if err := os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o600); err != nil {
			l.t.Fatal(err)
		}
	}
	return m
}

func (m *vrrpMachine) startHAProxy() {
	t := m.lab.t
	m.haproxy = lbtest.Start(t, "ip", "netns", "exec", m.ns, lbtest.Program(t, "haproxy"), "-W", "-f", m.dir+"/haproxy.cfg")
}

func (m *vrrpMachine) boot() {
	t, run := m.lab.t, m.lab.t.TempDir()
	m.lab.ip("-n", m.ns, "addr", "flush", "dev", "eth0", "secondary")
	m.lab.ip("-n", m.lab.prefix, "link", "set", m.link, "up")
	m.startHAProxy()
	m.keepalived = lbtest.Start(t, "ip", "netns", "exec", m.ns, lbtest.Program(t, "keepalived"), "--dont-fork", "--vrrp", "--no-syslog",
		"--log-console", "--use-file", m.dir+"/keepalived.conf", "--pid", run+"/main.pid", "--vrrp_pid", run+"/vrrp.pid")
}

func (m *vrrpMachine) powerOff() {
	m.lab.ip("-n", m.lab.prefix, "link", "set", m.link, "down")
	m.keepalived.Kill(m.lab.t)
	m.haproxy.Kill(m.lab.t)
}

func (m *vrrpMachine) hasAddress() bool {
	out, err := exec.CommandContext(m.lab.t.Context(), "ip", "-n", m.ns, "addr", "show", "dev", "eth0").Output()
	if err != nil {
		m.lab.t.Fatal(err)
	}
	return strings.Contains(string(out), m.lab.subnet+".10/")
}

// The keepalived.conf of docs/guides/load-balancers.md moves the address when HAProxy or its machine dies,
// and no request fails at their return.
func testNetnsKeepalived(t *testing.T) {
	l := newLab(t)
	blocks := fenced(t, "guides/load-balancers.md", "text")
	conf := blocks[slices.IndexFunc(blocks, func(b string) bool { return strings.Contains(b, "vrrp_instance") })]
	host := lbtest.Serve(t, l.subnet+".254:0", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "ok") // The test sees what is missing.
	})
	first, second := l.addVRRPMachine(1, conf, host), l.addVRRPMachine(2, strings.Replace(conf, "priority 100", "priority 90", 1), host)
	first.boot()
	l.eventually(30*time.Second, "the first machine has the address", first.hasAddress)
	undisturbed := func(what string, active, passive *vrrpMachine, do func()) {
		t.Helper()
		load := l.visitVirtualIP()
		do()
		l.watchFor(preemptTime + 2*time.Second) // The script has to pass first.
		failures := load.Stop()
		if len(failures) > 0 || !active.hasAddress() || passive.hasAddress() {
			t.Fatalf("%s: the address has moved, or requests have failed: %v", what, failures)
		}
		t.Logf("%s: 0 of %d requests failed", what, load.Done())
	}
	undisturbed("the second machine boots", first, second, second.boot)
	l.failOver("HAProxy dies", second, func() { first.haproxy.Kill(t) })
	undisturbed("HAProxy returns", second, first, first.startHAProxy)
	l.failOver("the machine dies", first, second.powerOff)
	undisturbed("the machine returns", first, second, second.boot)
}

// visitVirtualIP starts the load of one step, and returns when it has open connections. Steps share no load: a failover breaks all
// connections, and a client may notice that only during the next step.
func (l *lab) visitVirtualIP() *lbtest.Load {
	l.t.Helper()
	load := lbtest.StartLoad(l.t, "80", 100, func(c *http.Client) {
		c.Transport.(*http.Transport).DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, l.subnet+".10:80")
		}
	})
	l.eventually(30*time.Second, "the clients are connected", func() bool { return load.Done() >= 30 })
	return load
}

// failOver causes a fault, and waits until another machine has the address and requests no longer fail.
func (l *lab) failOver(what string, to *vrrpMachine, fault func()) {
	l.t.Helper()
	load := l.visitVirtualIP()
	fault()
	took := l.eventually(30*time.Second, what+": the address moves", to.hasAddress)
	failed := 0
	done := load.Done()
	l.eventually(30*time.Second, what+": 100 requests in a row succeed", func() bool {
		if n := len(load.Failures()); n > failed {
			failed = n
			done = load.Done()
		}
		return load.Done() >= done+100
	})
	failures := load.Stop()
	l.t.Logf("%s: the address moves after %v, %d requests failed", what, took.Round(100*time.Millisecond), len(failures))
}
