package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// A load balancer reboots with a typo in lbsync.yaml: first with last good settings, then without, as after an upgrade.
func TestRebootWithATypo(t *testing.T) {
	runsLight(t)
	if !lbtest.PrivateProcesses(t) {
		return
	}
	s := startSite(t, testsite.Options{})
	registry := func(wantCode int, want string, args ...string) string {
		t.Helper()
		code, out := outcome(s.Command(t.Context(), args...))
		if code != wantCode || !strings.Contains(out, want) {
			t.Fatalf("%v: exit code %d, want %d and %q:\n%s", args, code, wantCode, want, out)
		}
		return out
	}
	awaitStatus := func(wantCode int, want string) {
		t.Helper()
		lbtest.Eventually(t, 30*time.Second, "status says "+want, func() bool {
			code, out := outcome(s.Command(t.Context(), "status"))
			return code == wantCode && strings.Contains(out, want)
		})
	}
	for name, ip := range map[string]string{"a": "127.0.0.2", "b": "127.0.0.3"} {
		registry(0, "", "set", "/services/web/"+name, lbtest.NewBackend(t, name, ip).Addr)
	}
	b := s.joinBalancer(t, testsite.BalancerOptions{Name: "lb"})
	must(t, b.Edit(testsite.LbsyncFile, "state_dir:", "# state_dir:"), b.Start(t.Context())) // as from "lbsync init"
	registry(0, "", "applied", "/services/web/a", "--healthy")
	members := registry(0, "lb.", "balancers")
	shutDown := func() {
		endService(t, b.Proxy, syscall.SIGUSR1)
		endService(t, b.Lbsync, syscall.SIGTERM)
	}

	must(t, b.Edit(testsite.LbsyncFile, "# Created", "retyr: true\n# Created"))
	shutDown()
	must(t, b.Start(t.Context()))
	awaitStatus(3, "Load balancer lb: "+b.Path(testsite.LbsyncFile)+":1 is invalid")
	registry(0, "", "drain", "web/a", "--wait=20s")
	if !lbtest.Only(t.Context(), b.Port, "b") {
		t.Error("the drained host gets requests")
	}
	registry(0, "", "undrain", "web/a", "--wait=20s")

	shutDown()
	if saved, _ := filepath.Glob(b.Path("var/lib/rollcall/lbsync/*/registry-drains.json")); len(saved) != 1 {
		t.Errorf("the drains are saved in %v, want one file", saved)
	}
	copies, err := filepath.Glob(b.Path("var/lib/rollcall/lbsync/*/last-good.yaml"))
	must(t, err, os.Remove(strings.Join(copies, "")))
	failToStart := func() {
		t.Helper()
		if code, out := outcome(b.Command(t.Context(), "lbsync", "--config", b.Path(testsite.LbsyncFile))); code != 1 {
			t.Fatalf("exit code %d, want 1:\n%s", code, out)
		}
	}
	failToStart()
	if out := registry(0, "", "balancers"); strings.Contains(out, "lb.") {
		t.Errorf("a load balancer that does not run is a member:\n%s", out)
	}
	must(t, b.Proxy.Start(), b.Proxy.AwaitListening(t.Context(), "127.0.0.1:"+b.Port))
	failToStart()
	registry(7, "lbsync.yaml:1 is invalid", "status")
	registry(7, "--forget lb.", "drain", "web/a", "--wait=1s")

	must(t, b.Edit(testsite.LbsyncFile, "retyr: true\n", ""), b.Lbsync.Start())
	awaitStatus(0, "1 reporting")
	registry(0, members, "balancers")

	shutDown()
	whole, err := os.ReadFile(b.Path(testsite.LbsyncFile))
	truncated, _, _ := strings.Cut(string(whole), "\nhaproxy:")
	must(t, err, b.Write(testsite.LbsyncFile, truncated))
	must(t, b.Proxy.Start(), b.Proxy.AwaitListening(t.Context(), "127.0.0.1:"+b.Port), b.Lbsync.Start())
	awaitStatus(7, "names no load balancer any more")
	registry(7, "--forget lb.", "drain", "web/b", "--wait=1s")

	registry(0, "", "balancers", "--forget", "lb") // Only the feeds are wanted.
	b.Lbsync.Kill()
	must(t, b.Lbsync.Start())
	lbtest.Eventually(t, 30*time.Second, "the feeds are served", func() bool {
		code, _ := outcome(s.Command(t.Context(), "lbsync", "status", "--status", "http://"+b.Status))
		return code == 0
	})
	if out := registry(0, "", "balancers"); strings.Contains(out, "lb.") {
		t.Errorf("a forgotten load balancer is back:\n%s", out)
	}
}

// A host restarts with a typo in register.d: first with last good settings, then without, as after an upgrade.
func TestAgentRestartsWithATypo(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	s.addBalancer(t, withHAProxy)
	other := s.addHost(t, "web", "")
	h := s.addHost(t, "web", "")
	s.mustRun(t, "applied", h.Key, "--healthy")
	const file = "etc/rollcall/register.d/web.yaml"
	check := []string{"register", "--check-config", "--dir", h.Path("etc/rollcall/register.d")}
	s.expectExit(t, 0, "valid", check...)
	must(t, h.Edit(file, "/services/web/", "/services/wbe/"))
	h.Agent.Reload()
	s.awaitExit(t, 3, "cannot register /services/wbe/", "status")
	must(t, h.Edit(file, "/services/wbe/", "/services/web/"))
	h.Agent.Reload()
	s.awaitExit(t, 0, "", "status")
	must(t, h.Edit(file, "key:", "chek_timeout: swordfish\nkey:"))
	s.expectExit(t, 1, "chek_timeout", check...)
	h.Agent.Reload()
	s.awaitExit(t, 3, "register.d/web.yaml:", "status")

	endService(t, h.Agent, syscall.SIGTERM)
	must(t, h.Agent.Start())
	s.awaitPages(t, h, other)
	s.awaitExit(t, 3, "register.d/web.yaml:", "status")

	endService(t, h.Agent, syscall.SIGTERM)
	s.awaitExit(t, 0, "", "status")
	copies, err := filepath.Glob(h.Path("var/lib/rollcall/host/last-good.*"))
	must(t, err, os.Remove(copies[0]), h.Agent.Start())
	<-h.Agent.Ended()
	if code, out := s.ask(t.Context(), "status"); code != 3 || !strings.Contains(out, "web.yaml:") || strings.Contains(out, "swordfish") {
		t.Errorf("an agent that cannot start: exit code %d\n%s", code, out)
	}
	must(t, h.Edit(file, "chek_timeout: swordfish\n", ""), h.Agent.Start())
	s.awaitExit(t, 0, "", "status")
}
