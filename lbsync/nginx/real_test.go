package nginx

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/timing"
)

const (
	prefix    = "/frontends"
	apiPrefix = "/api"
)

func TestMain(m *testing.M) {
	testenv.Overlap()
	m.Run()
}

// A rig is a real nginx with a Syncer and a registry.
type rig struct {
	dir      string
	config   string
	port     string
	conf     Settings
	more     []Settings                // further targets of the same nginx
	services map[string]config.Service // options by name; those that are missing get a prefix alone
	registry lbtest.Registry
	timing   timing.Delays
	log      *lbtest.Log
	syncer   *lbsync.Syncer
}

func newRig(t *testing.T) *rig {
	t.Helper()
	return newRigOf(t, lbtest.NginxConf, func(port string) bool {
		_, trouble := lbtest.Get(t.Context(), port)
		return strings.HasPrefix(trouble, "502")
	}, "-p")
}

// newRigOf makes a rig with the operator's main configuration, and waits until nginx answers. With the flag -p, commands name the
// rig's directory as nginx's prefix.
func newRigOf(t *testing.T, conf func(dir, port string) string, answers func(port string) bool, flags ...string) *rig {
	t.Helper()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "conf.d"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	r := &rig{dir: dir, config: filepath.Join(dir, "conf.d", "frontends.conf"), port: lbtest.FreePort(t)}
	r.timing = timing.Delays{Drift: time.Hour, Relist: time.Hour} // No change may have to wait for the regular polls.
	main := filepath.Join(dir, "nginx.conf")
	writeFile(t, main, conf(dir, r.port))
	writeFile(t, r.config, "upstream frontends { server 127.0.0.1:1 down; }\n")
	nginx := config.Command{lbtest.Program(t, "nginx"), "-c", main}
	if len(flags) > 0 {
		nginx = append(nginx, flags[0], dir)
	}
	lbtest.Start(t, nginx...)
	lbtest.Eventually(t, waitLimit, "nginx answers", func() bool { return answers(r.port) })
	r.conf = Settings{
		Config: r.config, Services: []string{"frontends"},
		Check:  slices.Concat(nginx, config.Command{"-t"}),
		Reload: slices.Concat(nginx, config.Command{"-s", "reload"}),
		Verify: "127.0.0.1:" + lbtest.FreePort(t),
	}
	return r
}

func newTarget(t *testing.T, conf Settings) lbsync.Target {
	t.Helper()
	return newTargetFor(t, conf, nil)
}

func newTargetFor(t *testing.T, conf Settings, services map[string]config.Service) lbsync.Target {
	t.Helper()
	target, err := NewTarget(conf, Options{Services: services})
	if err != nil {
		t.Fatal(err)
	}
	return target
}

func (r *rig) start(t *testing.T) {
	t.Helper()
	log, logger := lbtest.NewLog(t)
	r.log = log
	cfg := &config.Config{Services: map[string]config.Service{}}
	var targets []lbsync.Target
	for _, conf := range append([]Settings{r.conf}, r.more...) {
		targets = append(targets, newTargetFor(t, conf, r.services))
		for _, name := range conf.Services {
			service := r.services[name]
			service.Prefix, service.Port = "/"+name, 8080
			cfg.Services[name] = service
		}
	}
	var err error
	r.syncer, err = lbsync.New(cfg, lbsync.Options{Targets: targets, Source: &r.registry, Logger: logger, Timing: r.timing, Adopt: true})
	if err != nil {
		t.Fatal(err)
	}
	lbtest.Run(t, r.syncer)
}

// only tells whether those who are named, and nobody else, get traffic.
func (r *rig) only(t *testing.T, who ...string) bool {
	t.Helper()
	return lbtest.Only(t.Context(), r.port, who...)
}

func (r *rig) failures(step lbsync.Step) uint64 {
	return r.syncer.Stats().Targets[0].Failures[step]
}

// Once a removal counts as applied, no new request reaches the server.
func TestNothingReachesARemovedServer(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r.registry.Set(prefix, "fe1", one.Addr)
	r.registry.Set(prefix, "fe2", two.Addr)
	r.start(t)
	lbtest.Eventually(t, waitLimit, "both are applied", func() bool { return r.log.Has("change applied", "servers=2") })
	r.registry.Delete(prefix, "fe1")
	lbtest.Eventually(t, waitLimit, "the removal is applied", func() bool { return r.log.Has("change applied", "servers=1") })
	if seen := lbtest.Answers(t.Context(), r.port, 50); seen["two"] != 50 {
		t.Errorf("after the removal was called applied: %v", seen)
	}
}

func (r *rig) applied() uint64 { return r.syncer.Stats().Targets[0].Applied }

// The candidate is valid, but the operator's own configuration is not. Nothing is reloaded, and no file is left.
func TestBrokenTreeAroundTheFile(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	one := lbtest.NewBackend(t, "one", "127.0.0.2")
	other := filepath.Join(r.dir, "conf.d", "other.conf")
	writeFile(t, other, "upstream frontends { server 127.0.0.1:1; }\n") // The same name again.
	before := readFile(t, r.config)
	r.registry.Set(prefix, "fe1", one.Addr)
	r.start(t)
	lbtest.Eventually(t, waitLimit, "the check fails twice", func() bool { return r.failures(lbsync.StepCheck) >= 2 })
	lbtest.Eventually(t, waitLimit, "the old file is back", func() bool { return readFile(t, r.config) == before })
	if err := os.Remove(other); err != nil {
		t.Fatal(err)
	}
	lbtest.Eventually(t, waitLimit, "one gets traffic", func() bool { return r.only(t, "one") })
}

// nginx accepts the signal and the command returns 0, but then nginx cannot bind a port that is taken.
func TestReloadThatTheMasterRefuses(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r.registry.Set(prefix, "fe1", one.Addr)
	r.start(t)
	lbtest.Eventually(t, waitLimit, "one gets traffic", func() bool { return r.only(t, "one") })
	good := readFile(t, r.config)

	conflict := filepath.Join(r.dir, "conf.d", "conflict.conf")
	writeFile(t, conflict, "server { listen "+one.Addr+"; }\n")
	r.registry.Set(prefix, "fe2", two.Addr)
	lbtest.Eventually(t, waitLimit, "verify fails", func() bool { return r.failures(lbsync.StepVerify) >= 1 })
	lbtest.Eventually(t, waitLimit, "nginx is quoted", func() bool {
		return r.log.Has("has not replaced its workers", "bind() to "+one.Addr+" failed", "still could not bind()")
	})
	if readFile(t, r.config) != good || !r.only(t, "one") {
		t.Error("the good file is not back or not served")
	}
	if err := os.Remove(conflict); err != nil {
		t.Fatal(err)
	}
	lbtest.Eventually(t, waitLimit, "both get traffic", func() bool { return r.only(t, "one", "two") })
}

// A port that is taken only for a moment causes no failure.
func TestReloadThatBindsLate(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	taken := lbtest.FreePort(t)
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:"+taken)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(r.dir, "conf.d", "conflict.conf"), "server { listen 127.0.0.1:"+taken+"; }\n")
	r.put(t, newPoolOf(t, "frontends", "127.0.0.2:80"))
	verify, err := newTarget(t, r.conf).Driver.Reload(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	lbtest.Eventually(t, waitLimit, "nginx fails to bind", func() bool { return strings.Contains(readFile(t, filepath.Join(r.dir, "error.log")), "bind() to ") })
	_ = listener.Close() // Otherwise the reload fails.
	if err := verify(t.Context()); err != nil {
		t.Error(err)
	}
}
