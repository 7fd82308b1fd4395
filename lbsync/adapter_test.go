package lbsync_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/lbtest"
)

// A recorder is another program's driver with optional interfaces. It records which of their methods are called.
type recorder struct {
	lbsync.Driver
	calls sync.Map
}

func (r *recorder) note(name string) bool { r.calls.Store(name, true); return false }

func (r *recorder) Restarted(context.Context) bool            { return r.note("Restarted") }
func (r *recorder) Alone(context.Context) bool                { return true }
func (r *recorder) KeepServing(context.Context, *slog.Logger) { r.note("KeepServing") }
func (r *recorder) IgnoredChecks() map[string]string          { r.note("IgnoredChecks"); return nil }
func (r *recorder) HealthChanged() bool                       { return r.note("HealthChanged") }

func (r *recorder) setHooks(to *lbsync.Target) {
	to.Backends = func() map[string]guard.Backend { r.note("Backends"); return nil }
	to.Failing = func() map[string]guard.Failing { r.note("Failing"); return nil }
	to.SetStandings = func(map[string]guard.Standing) { r.note("SetStandings") }
	to.ForReload = func(file []byte) []byte { r.note("ForReload"); return file }
}

// Another program's driver needs only the methods of Driver. Its optional interfaces and hooks are used, also behind a wrapper.
func TestThirdPartyDrivers(t *testing.T) {
	t.Parallel()
	type plain struct{ lbsync.Driver }
	for name, tt := range map[string]struct {
		drivers   func(r *recorder) (driver, base lbsync.Driver)
		isMinimal bool
	}{
		"minimal":          {drivers: func(r *recorder) (_, _ lbsync.Driver) { return plain{r}, nil }, isMinimal: true},
		"full":             {drivers: func(r *recorder) (_, _ lbsync.Driver) { return r, nil }},
		"wrapped":          {drivers: func(r *recorder) (_, _ lbsync.Driver) { return plain{r}, r }},
		"the wrapper wins": {drivers: func(r *recorder) (_, _ lbsync.Driver) { return r, &recorder{} }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "a")
			d, target := &recorder{Driver: &r.balancer}, lbsync.Target{Config: r.path, Services: r.services}
			var want []string
			if target.Driver, target.Base = tt.drivers(d); !tt.isMinimal {
				d.setHooks(&target)
				want = []string{"Restarted", "KeepServing", "IgnoredChecks", "HealthChanged", "Backends", "Failing", "SetStandings", "ForReload"}
			}
			cfg := &config.Config{Services: map[string]config.Service{"a": {Prefix: "/a", Port: 80, Probe: config.ProbeNone}}}
			s, err := lbsync.New(cfg, lbsync.Options{Targets: []lbsync.Target{target}, Source: &r.registry, Timing: fast})
			if err != nil {
				t.Fatal(err)
			}
			r.registry.Set("/a", "one", "10.0.1.1")
			lbtest.Run(t, s)
			r.runs(t, "a: s_10.0.1.1_80\n")
			s.Status()
			for _, method := range want {
				lbtest.Eventually(t, waitLimit, method+" is called", func() bool { _, called := d.calls.Load(method); return called })
			}
		})
	}
}
