package lbsync_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// drained returns a Syncer in the time of a synctest bubble, for the service "a" at /a, and a function that tells the state of host x.
func drained(t *testing.T, registry *lbtest.Registry) (run func() (stop func()), host func() guard.HostStatus) {
	t.Helper()
	cfg := &config.Config{Report: config.ReportOff, Services: map[string]config.Service{"a": {Prefix: "/a", Port: 80, Probe: config.ProbeNone}}}
	b := &balancer{path: t.TempDir() + "/balancer.cfg"}
	var s *lbsync.Syncer
	run = func() func() {
		var err error
		s, err = lbsync.New(cfg, lbsync.Options{Targets: []lbsync.Target{{Config: b.path, Services: []string{"a"}, Driver: b}}, Source: registry})
		if err != nil {
			t.Fatal(err)
		}
		return lbtest.Run(t, s)
	}
	return run, func() guard.HostStatus {
		time.Sleep(3 * time.Second) // Long enough for each step.
		synctest.Wait()
		for _, h := range s.Status().Services[0].Hosts {
			if h.Key == "x" {
				return h
			}
		}
		return guard.HostStatus{}
	}
}

// An operator's drain holds whatever the host writes, is there before the host, survives a restart of lbsync, and ends when it is removed.
func TestOperatorDrainsHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var registry lbtest.Registry
		mark := drain.Mark{By: "anna@admin1", At: time.Now().Add(-time.Hour)}
		registry.Set(dirs.Drains, "a/x", mark.Value())
		run, host := drained(t, &registry)
		stop := run()
		for _, value := range []string{"10.0.0.1", `{"addr":"10.0.0.1","weight":7}`, `{"addr":"10.0.0.1","state":"up"}`} {
			registry.Set("/a", "x", value)
			registry.Set("/a", "y", "10.0.0.2")
			if h := host(); h.Verdict != guard.VerdictDraining || h.Reason != "drained by anna@admin1" || !h.Until.IsZero() || !h.Since.Equal(mark.At) {
				t.Errorf("%s: %+v", value, h)
			}
		}
		stop()
		stop = run()
		if h := host(); h.Verdict != guard.VerdictDraining {
			t.Errorf("after a restart: %+v", h)
		}
		registry.Set(dirs.Drains, "a/x", drain.Mark{Down: true}.Value())
		if h := host(); h.Verdict != guard.VerdictDown || h.Reason != "drained by an operator" {
			t.Errorf("taken from all clients: %+v", h)
		}
		registry.Set(dirs.Drains, "a/x", mark.Value())
		registry.Set(dirs.Drains, "x", drain.Mark{Down: true}.Value())
		if h := host(); h.Verdict != guard.VerdictDown {
			t.Errorf("its machine is taken from all clients: %+v", h)
		}
		registry.Delete(dirs.Drains, "x")
		registry.Delete(dirs.Drains, "a/x")
		if h := host(); h.Verdict != guard.VerdictIn {
			t.Errorf("at the end: %+v", h)
		}
		stop()
	})
}

// A machine that is drained gets no traffic at any of its entries. Another one that registers under the same key does.
func TestDrainedMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var registry lbtest.Registry
		registry.Set(dirs.Drains, "i-1", drain.Mark{By: "a hook"}.Value())
		run, host := drained(t, &registry)
		stop := run()
		registry.Set("/a", "y", "10.0.0.2")
		for value, want := range map[string]guard.Verdict{
			`{"addr":"10.0.0.1","instance_id":"i-1"}`: guard.VerdictDraining,
			`{"addr":"10.0.0.1","instance_id":"i-2"}`: guard.VerdictIn,
			"10.0.0.1": guard.VerdictIn,
		} {
			registry.Set("/a", "x", value)
			if h := host(); h.Verdict != want || want == guard.VerdictDraining && h.Reason != "drained by a hook" {
				t.Errorf("%s: %+v", value, h)
			}
		}
		stop()
	})
}

// A host that is held with its last valid value can be drained, by an operator or by a hook.
func TestDrainOfInvalidEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var registry lbtest.Registry
		run, host := drained(t, &registry)
		defer run()()
		registry.Set("/a", "y", "10.0.0.2")
		for _, mark := range []drain.Mark{{}, {By: "a hook", Deadline: time.Now().Add(time.Hour)}} {
			for _, value := range []string{"", "{"} {
				want := func(step string, v guard.Verdict) {
					if h := host(); h.Verdict != v {
						t.Errorf("%q, %s, %s: %+v, want %s", value, mark.Value(), step, h, v)
					}
				}
				registry.Set("/a", "x", "10.0.0.1")
				want("valid", guard.VerdictIn)
				registry.Set("/a", "x", value)
				want("invalid", guard.VerdictHeld)
				registry.Set(dirs.Drains, "a/x", mark.Value())
				want("drained", guard.VerdictOut)
				registry.Delete(dirs.Drains, "a/x")
			}
		}
	})
}

// A drain with an end is over in time, also if nobody removes its key: the registry gives it more time after a restart.
func TestOperatorsDrainEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var registry lbtest.Registry
		run, host := drained(t, &registry)
		registry.Set("/a", "x", "10.0.0.1")
		stop := run()
		until := time.Now().Add(5 * time.Minute).UTC()
		registry.Set(dirs.Drains, "a/x", drain.Mark{Until: until}.Value())
		if h := host(); h.Verdict != guard.VerdictDraining || !h.Until.Equal(until) || h.Reason != "drained by an operator until "+until.Format(time.RFC3339) {
			t.Errorf("%+v", h)
		}
		registry.Fail(dirs.Drains, errors.New("away"))
		time.Sleep(time.Until(until) - 4*time.Second)
		if h := host(); h.Verdict != guard.VerdictDraining {
			t.Errorf("a second before the end: %+v", h)
		}
		if h := host(); h.Verdict != guard.VerdictIn {
			t.Errorf("after the end: %+v", h)
		}
		stop()
	})
}

// While the registry is away nobody knows what is drained, so no host is taken for one that is not. A registry that refuses to tell
// drains nobody.
func TestDrainsAreKnownBeforeHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var registry lbtest.Registry
		registry.Set("/a", "x", "10.0.0.1")
		registry.Fail(dirs.Drains, &client.UnavailableError{})
		run, host := drained(t, &registry)
		stop := run()
		if h := host(); h.Verdict != "" {
			t.Errorf("before the answer: %+v", h)
		}
		registry.Fail(dirs.Drains, &client.Error{Code: client.CodeUnauthorized})
		if h := host(); h.Verdict != guard.VerdictIn {
			t.Errorf("refused: %+v", h)
		}
		stop()
	})
}

// A host that is drained and gone is no loss, whenever lbsync hears of the one and of the other.
func TestDrainedHostIsNotHeld(t *testing.T) {
	for name, lose := range map[string]func(r *lbtest.Registry, run func() func(), stop func()) func(){
		"held before": func(r *lbtest.Registry, _ func() func(), stop func()) func() {
			for _, key := range []string{"w", "y", "x"} {
				r.Expire("/a", key)
			}
			time.Sleep(3 * time.Second)
			r.Set(dirs.Drains, "a/x", "")
			return stop
		},
		"while lbsync is off": func(r *lbtest.Registry, run func() func(), stop func()) func() {
			stop()
			r.Set(dirs.Drains, "a/x", "")
			r.Forget("/a")
			r.Set("/a", "z", "10.0.0.4")
			return run()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var registry lbtest.Registry
				for key, value := range map[string]string{"w": "10.0.0.1", "y": "10.0.0.2", "z": "10.0.0.4", "x": "10.0.0.9"} {
					registry.Set("/a", key, value)
				}
				run, host := drained(t, &registry)
				stop := run()
				if h := host(); h.Verdict != guard.VerdictIn {
					t.Errorf("at first: %+v", h)
				}
				stop = lose(&registry, run, stop)
				if h := host(); h.Verdict != guard.VerdictOut {
					t.Errorf("%+v", h)
				}
				stop()
			})
		})
	}
}

// A node that starts refuses everything for a moment, lbsync in its own process included. A drained host gets no traffic after that.
func TestDrainsOfStartingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var registry lbtest.Registry
		registry.Set("/a", "x", "10.0.0.1")
		registry.Set(dirs.Drains, "a/x", "")
		notReady := errors.New("not ready")
		registry.Fail("/a", notReady)
		registry.Fail(dirs.Drains, notReady)
		cfg := &config.Config{Report: config.ReportOff, Services: map[string]config.Service{"a": {Prefix: "/a", Port: 80, Probe: config.ProbeNone}}}
		b := &balancer{path: t.TempDir() + "/balancer.cfg"}
		s, err := lbsync.New(cfg, lbsync.Options{Targets: []lbsync.Target{{Config: b.path, Services: []string{"a"}, Driver: b}}, Source: &registry})
		if err != nil {
			t.Fatal(err)
		}
		stop := lbtest.Run(t, s)
		time.Sleep(10 * time.Second)
		registry.Fail("/a", nil)
		registry.Fail(dirs.Drains, nil)
		for range 3000 {
			time.Sleep(time.Millisecond)
			synctest.Wait()
			for _, h := range s.Status().Services[0].Hosts {
				if h.Verdict != guard.VerdictDraining {
					t.Fatalf("%+v", h)
				}
			}
		}
		stop()
	})
}
