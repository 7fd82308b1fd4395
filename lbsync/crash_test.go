package lbsync_test

import (
	"os"
	"path/filepath"
	"testing"

	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// TestCrashHelper is the process that is killed. It does nothing if it is run directly.
func TestCrashHelper(t *testing.T) {
	path, place := os.Getenv("LBSYNC_TEST_FILE"), os.Getenv("LBSYNC_TEST_PLACE")
	if path == "" {
		return
	}
	var registry lbtest.Registry
	registry.Set("/a", "fe1", "10.0.1.1")
	s, err := lbsync.New(
		&config.Config{Services: map[string]config.Service{"a": {Prefix: "/a", Port: 80}}},
		lbsync.Options{Source: &registry, Adopt: true, Targets: []lbsync.Target{{
			Config: path, Services: []string{"a"}, Driver: lbtest.StopAt(&balancer{path: path}, lbtest.Place(place)),
		}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Fatal(s.Once(t.Context()))
}

// If lbsync is killed before the replacement, the old file is in place; after it, the new one. The next process
// reloads, because it does not know whether the balancer has loaded the file. An incomplete candidate of an earlier
// crash does no harm.
func TestKilledAtAnyStep(t *testing.T) {
	t.Parallel()
	for place, left := range map[lbtest.Place]string{lbtest.AfterStage: "old\n", lbtest.BeforeReload: "a: s_10.0.1.1_80\n"} {
		t.Run(string(place), func(t *testing.T) {
			r := newRig(t, "a")
			r.write(t, "old\n")
			half := filepath.Join(filepath.Dir(r.path), ".balancer.cfg.rollcall-new")
			if err := os.WriteFile(half, []byte("a: s_10"), 0o400); err != nil {
				t.Fatal(err)
			}
			helper := lbtest.StartHelper(t, "TestCrashHelper", "LBSYNC_TEST_FILE="+r.path, "LBSYNC_TEST_PLACE="+string(place))
			helper.AwaitPlace(t)
			helper.Kill(t)
			if got := r.file(t); got != left {
				t.Fatalf("the file is %q", got)
			}
			r.strict = place == lbtest.BeforeReload // Then the file is known as lbsync's.
			r.registry.Set("/a", "fe1", "10.0.1.1")
			if err := r.once(t); err != nil {
				t.Fatal(err)
			}
			if r.now() != "a: s_10.0.1.1_80\n" || r.file(t) != r.now() || r.reloads() != 1 {
				t.Errorf("runs %q after %d reloads", r.now(), r.reloads())
			}
			if _, err := os.Stat(half); !os.IsNotExist(err) {
				t.Errorf("a candidate is left: %v", err)
			}
		})
	}
}
