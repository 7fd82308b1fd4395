package lbsync_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"rollcall/internal/model/drain"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/lbtest"
)

// newDaemonSite has an nginx in the background, because one in the foreground ignores the signal for an upgrade.
func newDaemonSite(t *testing.T) *drainSite {
	t.Helper()
	return newDrainSite(t, "nginx", "daemon off", "daemon on")
}

func signalProcess(t *testing.T, pid int, signal syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(pid, signal); err != nil {
		t.Fatal(err)
	}
}

// upgradeNginx starts a second master, and returns its process id.
func (s *drainSite) upgradeNginx(t *testing.T) int {
	t.Helper()
	signalProcess(t, s.daemon.PID, syscall.SIGUSR2)
	return s.awaitNewMaster(t)
}

// awaitNewMaster returns the process id of a master in the background, which ends with the test.
func (s *drainSite) awaitNewMaster(t *testing.T) (pid int) {
	t.Helper()
	lbtest.Eventually(t, waitLimit, "the new master has a worker", func() bool {
		text, _ := os.ReadFile(filepath.Join(s.dir, "pid")) // It is missing for a moment.
		_, err := fmt.Sscan(string(text), &pid)
		return err == nil && pid != s.daemon.PID && acceptingWorkers(pid) > 0
	})
	t.Cleanup(func() {
		if p, runs := procs.Find(pid); runs && strings.Contains(p.Title, s.dir) {
			_ = syscall.Kill(pid, syscall.SIGTERM) // It may be ending.
		}
	})
	return pid
}

func acceptingWorkers(master int) int {
	return len(slices.DeleteFunc(procs.Titled("nginx:"), func(p procs.Process) bool {
		return p.Parent != master || p.Title != "nginx: worker process"
	}))
}

func (s *drainSite) awaitIncomplete(t *testing.T, words string) {
	t.Helper()
	lbtest.Eventually(t, waitLimit, "lbsync says: "+words, func() bool {
		if _, gone := s.state(s.web); gone {
			t.Fatalf("the host is called gone: %+v", s.status())
		}
		return strings.Contains(s.status().IncompleteReason, words)
	})
}

// wantNoRequests fails the test if a host gets one of some new visitors.
func (s *drainSite) wantNoRequests(t *testing.T, h *countingHost) {
	t.Helper()
	before := h.requests.Load()
	answers := lbtest.Answers(t.Context(), s.port, 50)
	if n := h.requests.Load() - before; n != 0 {
		t.Errorf("the drained host got %d requests; answers: %v", n, answers)
	}
}

func TestDrainWaitsForPreviousNginxMaster(t *testing.T) {
	t.Parallel()
	for name, restarts := range map[string]bool{"lbsync runs": false, "lbsync starts meanwhile": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newDaemonSite(t)
			s.upgradeNginx(t)
			if restarts {
				s.stop()
			}
			s.drain("web/web", drain.Mark{})
			if restarts {
				s.startSyncer(t)
			}
			s.awaitIncomplete(t, fmt.Sprintf(`end it with "kill -QUIT %d"`, s.daemon.PID))
			signalProcess(t, s.daemon.PID, syscall.SIGQUIT)
			s.awaitGone(t, s.web)
			s.wantNoRequests(t, s.web)
		})
	}
}

// After a rollback, the previous master has the drained host again, and needs a reload.
func TestNginxRollbackGetsAReload(t *testing.T) {
	t.Parallel()
	s := newDaemonSite(t)
	successor := s.upgradeNginx(t)
	s.drain("web/web", drain.Mark{})
	s.awaitIncomplete(t, "two master processes")
	signalProcess(t, s.daemon.PID, syscall.SIGHUP) // It starts more workers, and reads nothing.
	lbtest.Eventually(t, waitLimit, "the previous master has a second worker", func() bool { return acceptingWorkers(s.daemon.PID) == 2 })
	signalProcess(t, successor, syscall.SIGQUIT)
	s.awaitGone(t, s.web)
	s.wantNoRequests(t, s.web)
}

// A previous master without workers accepts nobody, and may stay for days.
func TestIdleNginxMasterHoldsNoDrain(t *testing.T) {
	t.Parallel()
	s := newDaemonSite(t)
	s.upgradeNginx(t)
	signalProcess(t, s.daemon.PID, syscall.SIGWINCH)
	s.drain("web/web", drain.Mark{})
	s.awaitGone(t, s.web)
	s.wantNoRequests(t, s.web)
}

// Without a change, both masters run the same file, and nothing is wrong.
func TestTwoNginxMastersWithoutAChange(t *testing.T) {
	t.Parallel()
	s := newDaemonSite(t)
	s.drain("web/web", drain.Mark{})
	s.awaitGone(t, s.web)
	s.upgradeNginx(t)
	before := s.polls.Load()
	s.drain("web/web", drain.Mark{ID: "again"})
	lbtest.Eventually(t, waitLimit, "lbsync polls", func() bool { return s.polls.Load() > before })
	s.awaitGone(t, s.web)
}

func TestDrainWaitsForSecondHAProxy(t *testing.T) {
	t.Parallel()
	s := newDrainSite(t, "haproxy")
	main := filepath.Join(s.dir, "second.conf")
	text := strings.NewReplacer("DIR/admin", filepath.Join(s.dir, "other"), "PORT", s.port).Replace(drainHAProxy)
	if err := os.WriteFile(main, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	second := lbtest.Start(t, lbtest.Program(t, "haproxy"), "-db", "-f", main, "-f", filepath.Join(s.dir, "pools.conf"))
	lbtest.Eventually(t, waitLimit, "both listen", func() bool {
		listeners := fmt.Sprint(procs.Listeners())
		return strings.Count(listeners, "127.0.0.1:"+s.port) == 2 && strings.Count(listeners, "127.0.0.5:"+s.port) == 2
	})
	s.drain("web/web", drain.Mark{ID: "asked"})
	s.awaitIncomplete(t, fmt.Sprintf("the one with process %d gets visitors", second.PID))
	second.Kill(t)
	s.awaitGone(t, s.web)
	s.wantNoRequests(t, s.web)
}
