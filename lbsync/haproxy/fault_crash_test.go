package haproxy

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// TestFaultHelper is the lbsync that is killed. It does nothing if it is run directly.
func TestFaultHelper(t *testing.T) {
	dir := os.Getenv("LBSYNC_TEST_DIR")
	if dir == "" {
		return
	}
	conf, _ := faultConf(t, dir, filepath.Join(dir, "etc"), os.Getenv("LBSYNC_TEST_PORT"))
	target, err := NewTarget(conf, Options{})
	if err != nil {
		t.Fatal(err)
	}
	target.Driver = lbtest.StopAt(target.Driver, lbtest.Place(os.Getenv("LBSYNC_TEST_PLACE")))
	var registry lbtest.Registry
	registry.Set(prefix, "one", os.Getenv("LBSYNC_TEST_ONE"))
	registry.Set(prefix, "fe", os.Getenv("LBSYNC_TEST_FE"))
	s, err := lbsync.New(
		&config.Config{Services: map[string]config.Service{"frontends": {Prefix: prefix, Port: 8080}}},
		lbsync.Options{Targets: []lbsync.Target{target}, Source: &registry, StateDir: filepath.Join(dir, "state"), Adopt: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Fatal(s.Once(t.Context()))
}

// If lbsync is killed at any moment of a round, the old file or the new one is in place. The next lbsync sets the
// right servers. It reloads at most once if the structure has changed, and never if not.
func TestFaultKilled(t *testing.T) {
	t.Parallel()
	r := newFaultRig(t)
	r.register("one")
	r.registry.Set(prefix, "fe", r.backends["two"].Addr)
	stop := r.start(t)
	r.converged(t, "one", "two")
	stop()
	template := readFile(t, r.conf.Template)
	in, out := "two", "three"
	round := 0
	kill := func(t *testing.T, place lbtest.Place, structure bool) {
		t.Helper()
		in, out = out, in
		r.registry.Set(prefix, "fe", r.backends[in].Addr)
		limit := 0
		if structure {
			round++
			writeFile(t, r.conf.Template, fmt.Sprintf("# Round %d.\n%s", round, template))
			limit = 1
		}
		before, reloads := readFile(t, r.config), r.reloads(t)
		helper := lbtest.StartHelper(t, "TestFaultHelper", "LBSYNC_TEST_DIR="+r.dir, "LBSYNC_TEST_PORT="+r.port,
			"LBSYNC_TEST_PLACE="+string(place), "LBSYNC_TEST_ONE="+r.backends["one"].Addr, "LBSYNC_TEST_FE="+r.backends[in].Addr)
		helper.AwaitPlace(t)
		helper.Kill(t)
		left := readFile(t, r.config)
		r.wantChecked(t)

		stop := r.start(t)
		r.converged(t, "one", in)
		stop()
		if after := readFile(t, r.config); left != before && left != after {
			t.Errorf("the file was\n%s\nthen\n%s\nand is\n%s", before, left, after)
		}
		if n := r.reloads(t) - reloads; n > limit {
			t.Errorf("%d reloads", n)
		}
	}
	for _, place := range lbtest.Places() {
		t.Run(string(place), func(t *testing.T) { kill(t, place, true) })
		if place != lbtest.BeforeReload && place != lbtest.AfterReload && place != lbtest.BeforeSave {
			t.Run(string(place)+" of servers alone", func(t *testing.T) { kill(t, place, false) })
		}
	}
}

// HAProxy gets a change before the saved pools do. The next lbsync keeps it, although the registry cannot tell what has happened.
func TestRestartKeepsUnsavedChanges(t *testing.T) {
	t.Parallel()
	leave := func(r *faultRig) { r.registry.Delete(prefix, "two") }
	drain := func(r *faultRig) {
		r.registry.Set(prefix, "two", `{"addr":"`+r.backends["two"].Addr+`","state":"drain"}`)
	}
	join := func(r *faultRig) { r.register("three") }
	fail := func(r *faultRig) { r.registry.Fail(prefix, errors.New("connection refused")) }
	forget := func(r *faultRig) {
		r.registry.Forget(prefix)
		r.register("one")
	}
	for name, c := range map[string]struct {
		change, trouble func(*faultRig)
		serving         []string
	}{
		"leave and outage":    {leave, fail, []string{"one"}},
		"leave and data loss": {leave, forget, []string{"one"}},
		"drain and outage":    {drain, fail, []string{"one"}},
		"join and outage":     {join, fail, []string{"one", "two", "three"}},
		"data loss alone":     {func(*faultRig) {}, forget, []string{"one", "two"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newFaultRig(t)
			r.register("one", "two")
			stop := r.start(t)
			r.converged(t, "one", "two")
			writeFile(t, r.mode, "fail") // Nothing is saved from here on.
			c.change(r)
			r.serves(t, c.serving...)
			stop()
			writeFile(t, r.mode, "")

			c.trouble(r)
			lists := r.registry.Lists()
			r.start(t)
			lbtest.Eventually(t, waitLimit, "lbsync has asked the registry again", func() bool { return r.registry.Lists() > lists+3 })
			if !r.only(t, c.serving...) {
				t.Errorf("the hosts that get requests are no longer %v", c.serving)
			}

			r.registry.Fail(prefix, nil)
			r.register("one", "two", "three")
			r.converged(t, "one", "two", "three")
		})
	}
}

// A second lbsync, in this process or another one, is refused while the first one runs.
func TestFaultTwoLbsyncs(t *testing.T) {
	t.Parallel()
	r := newFaultRig(t)
	r.register("one")
	helper := lbtest.StartHelper(t, "TestFaultHelper", "LBSYNC_TEST_DIR="+r.dir, "LBSYNC_TEST_PORT="+r.port,
		"LBSYNC_TEST_PLACE="+string(lbtest.AfterStage), "LBSYNC_TEST_ONE="+r.backends["one"].Addr)
	helper.AwaitPlace(t)
	wantLocked := func() {
		t.Helper()
		for name, err := range map[string]error{"run": r.new(t).Run(t.Context()), "once": r.new(t).Once(t.Context())} {
			if err == nil || !strings.Contains(err.Error(), lbsync.ErrLocked.Error()) {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	wantLocked()
	helper.Kill(t)
	stop := r.start(t)
	r.converged(t, "one")
	wantLocked()
	stop()
	if err := r.new(t).Once(t.Context()); err != nil {
		t.Error(err)
	}
}
