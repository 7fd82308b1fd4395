package lbsync_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/lbsync/timing"
)

// inBurst runs a test in virtual time, at the end of a burst of five changes a second that has lasted ten seconds. The balancer takes changes
// by commands, and change makes one more.
func inBurst(t *testing.T, test func(t *testing.T, r *rig, change, stop func())) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r, n := newRig(t, "a"), 0
		r.dynamic, r.timing = true, timing.Delays{}.WithDefaults()
		change := func() {
			n++
			r.registry.Set("/a", "fe1", fmt.Sprintf("10.0.1.%d", n))
			time.Sleep(200 * time.Millisecond)
			synctest.Wait()
			if want := fmt.Sprintf("a: s_10.0.1.%d_80\n", n); r.now() != want {
				t.Fatalf("the balancer runs %q, want %q", r.now(), want)
			}
		}
		stop := r.start(t)
		if change(); r.file(t) != r.now() {
			t.Errorf("the first change is not in the file: %q", r.file(t))
		}
		for range 50 {
			change()
		}
		for r.file(t) == r.now() {
			change()
		}
		test(t, r, change, stop)
	})
}

// A burst shares the checks of its files. The file is never more than MaxDelay behind, and the next single change does not wait.
func TestBurstSharesChecks(t *testing.T) {
	t.Parallel()
	inBurst(t, func(t *testing.T, r *rig, change, _ func()) {
		t.Helper()
		if r.checks() > 10 {
			t.Errorf("%d checks for 50 changes", r.checks())
		}
		time.Sleep(r.timing.MaxDelay)
		if synctest.Wait(); r.file(t) != r.now() || !r.target().InSync {
			t.Errorf("after the burst the file has %q", r.file(t))
		}
		time.Sleep(time.Second)
		if change(); r.file(t) != r.now() {
			t.Errorf("after a single change the file has %q", r.file(t))
		}
	})
}

// Somebody who waits for a removed host does not wait for the burst.
func TestWaitHurriesTheFile(t *testing.T) {
	t.Parallel()
	inBurst(t, func(t *testing.T, r *rig, change, _ func()) {
		t.Helper()
		for r.file(t) != r.now() {
			change()
		}
		change() // The next write is far away.
		key, value := drain.Question("/a", "id")
		r.registry.Set(dirs.Drains, strings.TrimPrefix(key, dirs.Drains+"/"), value)
		time.Sleep(r.timing.Quiet)
		if synctest.Wait(); r.file(t) != r.now() {
			t.Errorf("the file has %q, the balancer %q", r.file(t), r.now())
		}
	})
}

// A balancer that restarts after lbsync's end finds the servers that it had.
func TestFileIsWrittenAtTheEnd(t *testing.T) {
	t.Parallel()
	inBurst(t, func(t *testing.T, r *rig, _, stop func()) {
		t.Helper()
		if stop(); r.file(t) != r.now() {
			t.Errorf("the file has %q, the balancer %q", r.file(t), r.now())
		}
	})
}

// A balancer that stops together with lbsync is reported as stopped, so that nobody waits for it.
func TestStopIsSeenAtTheEnd(t *testing.T) {
	t.Parallel()
	inBurst(t, func(t *testing.T, r *rig, _, stop func()) {
		t.Helper()
		r.mu.Lock()
		r.stopped = true
		r.mu.Unlock()
		if stop(); !r.syncer.Status().Targets[0].Stopped {
			t.Error("the balancer is not reported as stopped")
		}
	})
}
