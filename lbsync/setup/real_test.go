package setup_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/setup"
	"rollcall/registry/client"
)

// own is a haproxy.cfg as people have it, with an ACL and a backend that lbsync has nothing to do with.
var own = lbtest.HAProxy{Socket: "DIR/admin.sock", Bind: "127.0.0.1:PORT"}.Text() + `    acl is_ping path /ping
    http-request return status 200 content-type text/plain string pong if is_ping
    default_backend web
backend web
    balance leastconn
    option httpchk GET /
    cookie SRV insert indirect nocache
    default-server maxconn 50
    server web1 OLD check cookie web1
`

// load reads the lbsync.yaml of init.
func load(t *testing.T, dir string) *config.Config {
	t.Helper()
	cfg, err := balancers.Load(filepath.Join(dir, "lbsync.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// syncOnce runs lbsync, without --adopt, and returns its log.
func syncOnce(t *testing.T, dir string) *lbtest.Log {
	t.Helper()
	log, logger := lbtest.NewLog(t)
	s, err := lbsyncd.NewSyncer(t.Context(), load(t, dir), lbsync.Options{Logger: logger})
	if err == nil {
		err = s.Once(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return log
}

// reload has the balancer load its files, as lbsync does.
func reload(t *testing.T, dir string) {
	t.Helper()
	cfg := load(t, dir)
	target, err := cfg.Targets[0].(lbsync.Opener).Open("", cfg.Services)
	if err != nil {
		t.Fatal(err)
	}
	verify, err := target.Driver.Reload(t.Context())
	if err == nil {
		err = verify(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// do runs the commands of a step that init prints, after a sentence of it. What reloads the balancer is left out.
func do(t *testing.T, dir, said, after string) {
	t.Helper()
	_, rest, found := strings.Cut(strings.ReplaceAll(said, "/DIR", dir), after)
	commands := regexp.MustCompile(`(?m)^       (?:cmp|cp|truncate) .*$`).FindAllString(strings.Split(rest, "To roll back:")[0], -1)
	if !found || len(commands) == 0 {
		t.Fatalf("no commands after %q: %s", after, said)
	}
	script := strings.TrimSuffix(strings.Join(commands, "\n"), "&&")
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

func wantOld(t *testing.T, port, when string) {
	t.Helper()
	lbtest.Eventually(t, waitLimit, "the old server answers "+when, func() bool { return lbtest.Only(t.Context(), port, "old") })
}

// An operator goes over to the registry and back, by the steps that init prints. Requests are served all the time.
func TestHAProxyGoesOver(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	dir, port := t.TempDir(), lbtest.FreePort(t)
	n, _ := nodetest.Run(t, node.Config{Name: "one"})
	old, next := lbtest.NewBackend(t, "old", "127.0.0.2"), lbtest.NewBackend(t, "next", "127.0.0.3")
	text := strings.NewReplacer("DIR", dir, "PORT", port, "OLD", old.Addr).Replace(own)
	file, service := filepath.Join(dir, "haproxy.cfg"), filepath.Join(dir, "default")
	write(t, file, text)
	write(t, service, "CONFIG="+file+"\nEXTRAOPTS=\"-S "+dir+"/master.sock\"\n")
	said, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) { o.Yes, o.Endpoints = true, []string{n.URL()} })
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"systemctl restart haproxy\n", "systemctl reload haproxy\n", "registry set /web/web1 " + old.Addr + " --endpoints " + n.URL() + "\n"} {
		if !strings.Contains(said, line) {
			t.Errorf("the steps have no %q:\n%s", line, said)
		}
	}
	do(t, dir, said, "Send requests")
	args := regexp.MustCompile(`EXTRAOPTS="(.*)"`).FindStringSubmatch(read(t, service))[1]
	lbtest.Start(t, append([]string{lbtest.Program(t, "haproxy"), "-W", "-f", file}, strings.Fields(args)...)...)
	wantOld(t, port, "although the files were changed too early")

	nodetest.SetOK(t, n.URL()+"/v2/keys/web/next", "value="+next.Addr)
	if log := syncOnce(t, dir); log.Has("msg=reload") || !log.Has("change applied") {
		t.Errorf("HAProxy runs the file of init, and needs no reload: %s", log)
	}
	lbtest.Eventually(t, waitLimit, "the old server stays beside the one of the registry", func() bool { return lbtest.Only(t.Context(), port, "old", "next") })
	do(t, dir, strings.ReplaceAll(said, "Send requests", ""), "To roll back:")
	reload(t, dir)
	wantOld(t, port, "after the way back")
	if read(t, file) != text {
		t.Error("the way back ends at another file")
	}
}

// A check that lets one server pass, as for a database's primary, goes on to decide, also while lbsync runs.
func TestOneServerPasses(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	dir, port := t.TempDir(), lbtest.FreePort(t)
	n, _ := nodetest.Run(t, node.Config{Name: "one"})
	text := strings.NewReplacer("DIR", dir, "PORT", port, "option httpchk GET /", "option httpchk GET /\n    http-check expect string primary\n    timeout check 30s").Replace(own)
	text, _, _ = strings.Cut(text, "    server ")
	servers := []string{text}
	for i, name := range []string{"primary", "replica1", "replica2", "replica3"} {
		addr := lbtest.NewBackend(t, name, fmt.Sprintf("127.0.0.%d", 2+i)).Addr
		servers = append(servers, "    server "+name+" "+addr+" check inter 200ms\n")
	}
	file := filepath.Join(dir, "haproxy.cfg")
	write(t, file, strings.Join(servers, ""))
	write(t, filepath.Join(dir, "default"), "CONFIG="+file+"\nEXTRAOPTS=\"-S "+dir+"/master.sock\"\n")
	said, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) { o.Yes, o.Endpoints = true, []string{n.URL()} })
	if err != nil {
		t.Fatal(err)
	}
	do(t, dir, said, "Send requests")
	lbtest.Start(t, lbtest.Program(t, "haproxy"), "-W", "-S", dir+"/master.sock", "-f", file, "-f", filepath.Join(dir, "pools.cfg"))
	onlyPrimary := func() bool { return lbtest.Only(t.Context(), port, "primary") }
	lbtest.Eventually(t, waitLimit, "the primary alone answers", onlyPrimary)
	runSyncer(t, dir)
	for until := time.Now().Add(3 * time.Second); time.Now().Before(until); time.Sleep(200 * time.Millisecond) {
		if !onlyPrimary() {
			t.Fatal("a replica gets requests")
		}
	}
}

// The same with nginx.
func TestNginxGoesOver(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	dir, port := t.TempDir(), lbtest.FreePort(t)
	n, _ := nodetest.Run(t, node.Config{Name: "one"})
	old, next := lbtest.NewBackend(t, "old", "127.0.0.2"), lbtest.NewBackend(t, "next", "127.0.0.3")
	text, file := lbtest.NginxConf(dir, port), filepath.Join(dir, "nginx.conf")
	write(t, file, text)
	write(t, filepath.Join(dir, "conf.d", "own.conf"), "upstream frontends { server "+old.Addr+"; }\n")
	said, err := run(t, dir, "nginx.conf", func(o *setup.Options) { o.Yes, o.Endpoints = true, []string{n.URL()} })
	if err != nil {
		t.Fatal(err)
	}
	lbtest.Start(t, lbtest.Program(t, "nginx"), "-c", file)
	wantOld(t, port, "as before")
	do(t, dir, said, "Send requests")
	reload(t, dir)
	wantOld(t, port, "although the files were changed too early")
	nodetest.SetOK(t, n.URL()+"/v2/keys/frontends/next", "value="+next.Addr)
	syncOnce(t, dir)
	lbtest.Eventually(t, waitLimit, "the old server stays beside the one of the registry", func() bool { return lbtest.Only(t.Context(), port, "old", "next") })
}

// A directory that has other hosts than the servers of a backend may be that of another service.
func TestDirectoryInUse(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	n, _ := nodetest.Run(t, node.Config{Name: "one"})
	registry, err := client.New([]string{n.URL()}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write(t, filepath.Join(dir, "haproxy.cfg"), small)
	for _, addr := range []string{"127.0.0.11:8080", "127.0.0.99:8080"} {
		nodetest.SetOK(t, n.URL()+"/v2/keys/web/web1", "value="+addr)
		said, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) { o.Registry = registry })
		if got, want := strings.Contains(said, `the registry already has "/web/web1"`), !strings.Contains(small, addr); err != nil || got != want {
			t.Errorf("%s: %v, %s", addr, err, said)
		}
	}
}
