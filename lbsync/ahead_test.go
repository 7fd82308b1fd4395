package lbsync_test

import (
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/lbsync"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/timing"
)

// A change costs one Sync. With thousands of servers, reading takes longer than changing.
func TestOneLookForOneChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "a")
		r.dynamic, r.timing = true, timing.Delays{Drift: time.Hour, Relist: time.Hour}
		r.setHost(1)
		r.start(t)
		time.Sleep(time.Minute)
		r.syncs.Store(0)
		r.setHost(2)
		time.Sleep(time.Minute)
		if n := r.syncs.Load(); n != 1 || r.file(t) != poolText(1, 2) {
			t.Errorf("the file is %q after %d Syncs", r.file(t), n)
		}
	})
}

// Somebody else has HAProxy load a file that is older than what the former worker was told. The new worker is brought up to date long
// before the next regular look, also by a driver in a wrapper that has none of the optional interfaces.
func TestReloadByOthersIsNoticedAtOnce(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.targets[0].Driver = struct{ lbsync.Driver }{s.targets[0].Driver}
	s.timing.Drift, s.timing.Relist = time.Hour, time.Hour
	s.register(t, "one", "two", "three")
	s.start(t)
	s.serves(t, s.haproxyPort, "one", "two", "three")
	s.inSync(t)
	file, err := os.ReadFile(s.path("h/haproxy.cfg"))
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.DeleteFunc(strings.SplitAfter(string(file), "\n"), func(line string) bool { return strings.Contains(line, s.backends["three"].Addr) })
	s.write(t, "h/haproxy.cfg", strings.Join(lines, ""))
	s.tellSocket(t, "h/master.sock", "reload")
	lbtest.Eventually(t, waitLimit, "the reload is noticed", func() bool { // A look at changed health may be the first to find it.
		return s.log.Has("reloaded or restarted externally") || s.log.Has("drift repaired")
	})
	s.serves(t, s.haproxyPort, "one", "two", "three")
}

func (s *site) tellSocket(t *testing.T, path, command string) {
	t.Helper()
	// HAProxy 3.0 and later answer reload.
	if text := s.askSocket(t, path, command); text != "" && !strings.HasPrefix(text, "Success=1") {
		t.Fatalf("%s: %s", command, text)
	}
}

// askSocket sends a command and returns the beginning of the answer.
func (s *site) askSocket(t *testing.T, path, command string) string {
	t.Helper()
	conn, err := net.Dial("unix", s.path(path))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := conn.Write([]byte(command + "\n")); err != nil {
		t.Fatal(err)
	}
	reply := make([]byte, 256)
	n, _ := conn.Read(reply) // The end without an answer is one.
	return strings.TrimSpace(string(reply[:n]))
}
