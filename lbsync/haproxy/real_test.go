package haproxy

import (
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/timing"
)

const prefix = "/frontends"

// bootstrapAt returns what a balancer runs before lbsync comes: a file of somebody else.
func bootstrapAt(port string) string {
	return lbtest.HAProxy{Bind: "127.0.0.1:" + port}.Text() + "    http-request return status 200 content-type text/plain string old\n"
}

// A rig is a real HAProxy in master-worker mode with a Syncer and a registry.
type rig struct {
	config   string
	port     string
	pid      int
	conf     Settings
	registry lbtest.Registry
	source   follow.Source // nil means registry
	options  Options
	timing   timing.Delays
	log      *lbtest.Log
	syncer   *lbsync.Syncer
}

func newRig(t *testing.T) *rig {
	t.Helper()
	dir := t.TempDir()
	r := &rig{config: filepath.Join(dir, "haproxy.cfg"), port: lbtest.FreePort(t)}
	r.timing = timing.Delays{Drift: time.Hour, Relist: time.Hour} // No change may have to wait for the regular polls.
	writeFile(t, r.config, bootstrapAt(r.port))
	haproxy := lbtest.Program(t, "haproxy")
	r.pid = lbtest.Start(t, haproxy, "-W", "-S", filepath.Join(dir, "master.sock"), "-f", r.config).PID
	lbtest.Eventually(t, waitLimit, "the old file is served", func() bool { return r.old(t) })
	r.conf = Settings{
		Config: r.config, Bind: "127.0.0.1:" + r.port, Services: []string{"frontends"},
		Check:  config.Command{haproxy, "-c", "-f", "{file}"},
		Reload: config.Command{"sh", "-c", "kill -USR2 " + strconv.Itoa(r.pid)},
	}
	return r
}

// old tells whether the configuration that was there before lbsync serves.
func (r *rig) old(t *testing.T) bool {
	t.Helper()
	body, _ := lbtest.Get(t.Context(), r.port)
	return body == "old"
}

// only tells whether those who are named, and nobody else, get traffic.
func (r *rig) only(t *testing.T, who ...string) bool {
	t.Helper()
	return lbtest.Only(t.Context(), r.port, who...)
}

// start runs a Syncer until the test ends.
func (r *rig) start(t *testing.T) {
	t.Helper()
	target, err := NewTarget(r.conf, r.options)
	if err != nil {
		t.Fatal(err)
	}
	log, logger := lbtest.NewLog(t)
	r.log = log
	if r.source == nil {
		r.source = &r.registry
	}
	all := config.Percent(1) // Nothing is held: these tests are about what passes.
	cfg := &config.Config{Services: map[string]config.Service{}}
	for _, name := range r.conf.Services {
		cfg.Services[name] = config.Service{Prefix: "/" + name, Port: 8080, MaxLoss: &all}
	}
	r.syncer, err = lbsync.New(cfg, lbsync.Options{Targets: []lbsync.Target{target}, Source: r.source, Logger: logger, Timing: r.timing, Adopt: true})
	if err != nil {
		t.Fatal(err)
	}
	lbtest.Run(t, r.syncer)
}

// Without a runtime socket, each change comes by the file and the reload command.
func TestChangesByReloads(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r.registry.Set(prefix, "fe1", one.Addr)
	r.start(t)
	for _, state := range []string{"drain", "down"} {
		r.registry.Set(prefix, "fe2", two.Addr)
		lbtest.Eventually(t, waitLimit, "both get traffic", func() bool { return r.only(t, "one", "two") })
		r.registry.Set(prefix, "fe2", `{"addr":"`+two.Addr+`","state":"`+state+`"}`)
		lbtest.Eventually(t, waitLimit, state, func() bool { return r.only(t, "one") })
	}
}

// If an address is taken, the check and the reload command succeed. Only the missing new worker shows the failure.
func TestReloadThatDoesNothingIsNoticed(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	one := lbtest.NewBackend(t, "one", "127.0.0.2")
	r.conf.Bind = one.Addr
	before := readFile(t, r.config)
	r.registry.Set(prefix, "fe1", "127.0.0.3:80")
	r.start(t)
	lbtest.Eventually(t, waitLimit, "verify fails", func() bool { return r.failures(lbsync.StepVerify) >= 1 })
	lbtest.Eventually(t, waitLimit, "the file found at start is back", func() bool { return readFile(t, r.config) == before })
	lbtest.Eventually(t, waitLimit, "the old configuration serves", func() bool { return r.old(t) })
}

func (r *rig) failures(step lbsync.Step) uint64 {
	return r.syncer.Stats().Targets[0].Failures[step]
}

// When the servers that are not backups are out, all backups share the traffic.
func TestBackupsShareTheTraffic(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.registry.Set(prefix, "fe1", "127.0.0.2:"+lbtest.FreePort(t))
	for _, name := range []string{"one", "two", "three"} {
		b := lbtest.NewBackend(t, name, "127.0.0.3")
		r.registry.Set(prefix, name, `{"addr":"`+b.Addr+`","backup":true}`)
	}
	r.start(t)
	lbtest.Eventually(t, waitLimit, "all backups get traffic", func() bool { return r.only(t, "one", "two", "three") })
}
