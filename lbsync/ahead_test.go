package lbsync_test

import (
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/lbsync"
	"rollcall/lbsync/lbtest"
)

// settled is a site with three servers whose HAProxy is not looked at without a reason.
func settled(t *testing.T) *site {
	t.Helper()
	s := newSite(t)
	s.timing.Drift, s.timing.Relist, s.timing.RestartCheck = time.Minute, time.Minute, time.Minute
	s.timing.LeavingCheck = time.Minute // It also paces the polls for servers that await their first check after a reload.
	s.register(t, "one", "two")
	s.start(t)
	s.serves(t, s.haproxyPort, soon, "one", "two")
	s.register(t, "three") // The round after a reload may look more often.
	s.serves(t, s.haproxyPort, soon, "one", "two", "three")
	s.inSync(t)
	s.looksDone(t)
	return s
}

// said returns what lbsync has said to HAProxy, without its looks at the health checks and the traffic, which never end.
func (s *site) said() []string {
	return slices.DeleteFunc(s.relay.Commands(), func(c string) bool {
		return strings.HasPrefix(c, "show servers state") || c == commandForms["traffic"]+"\n"
	})
}

// looksDone waits until lbsync has nothing more to say to HAProxy.
func (s *site) looksDone(t *testing.T) {
	t.Helper()
	said, since := 0, time.Now()
	lbtest.Eventually(t, 10*time.Second, "lbsync is silent for half a second", func() bool {
		if now := len(s.said()); now != said {
			said, since = now, time.Now()
		}
		return time.Since(since) > 500*time.Millisecond
	})
}

// If the worker was read a moment ago, a change is sent at once, and the worker is read once afterwards. With thousands
// of servers, reading takes longer than changing.
func TestOneLookForOneChange(t *testing.T) {
	s := settled(t)
	weight, stat := `{"addr":"`+s.backends["two"].Addr+`","weight":7}`, 0
	before := len(s.said())
	s.put(t, "two", weight)
	lbtest.Eventually(t, soon, "the weight is set", func() bool { return len(s.said()) > before })
	s.looksDone(t)
	said := s.said()[before:]
	for _, command := range said {
		if command == "show stat\n" {
			stat++
		}
	}
	if !strings.HasSuffix(said[0], " weight 7\n") || stat != 1 {
		t.Errorf("lbsync said %q", said)
	}
}

// A change that somebody else has made meanwhile is found by the read afterwards. It needs no reload.
func TestWorkerHasChangedSinceItWasSeen(t *testing.T) {
	t.Parallel()
	s := settled(t)
	reloads := s.syncer.Stats().Targets[0].Reloads["success"]
	for _, name := range []string{"one", "two"} {
		server := "frontends/s_" + strings.ReplaceAll(s.backends[name].Addr, ":", "_")
		s.tell(t, "set server "+server+" state maint")
		lbtest.Eventually(t, soon, "HAProxy deletes the server", func() bool { return s.askSocket(t, "h/own.sock", "del server "+server) == "Server deleted." })
	}
	s.serves(t, s.haproxyPort, soon, "three")
	s.unregister(t, "one") // HAProxy has no such server any more.
	s.serves(t, s.haproxyPort, soon, "two", "three")
	s.inSync(t)
	stats := s.syncer.Stats().Targets[0]
	if stats.Reloads["success"] != reloads || stats.Reloads["failure"] != 0 {
		t.Errorf("reloads: %v", stats.Reloads)
	}
	if !slices.ContainsFunc(s.relay.Commands(), func(c string) bool { return strings.Contains(c, s.backends["two"].Addr) }) {
		t.Error("two was not added again")
	}
}

// Somebody else has HAProxy load a file that is older than what the former worker was told. The new worker is brought up to date long
// before the next regular look, also by a driver in a wrapper that has none of the optional interfaces.
func TestReloadByOthersIsNoticedAtOnce(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.targets[0].Driver = struct{ lbsync.Driver }{s.targets[0].Driver}
	s.timing.Drift, s.timing.Relist = time.Minute, time.Minute
	s.register(t, "one", "two", "three")
	s.start(t)
	s.serves(t, s.haproxyPort, soon, "one", "two", "three")
	s.inSync(t)
	file, err := os.ReadFile(s.path("h/haproxy.cfg"))
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.DeleteFunc(strings.SplitAfter(string(file), "\n"), func(line string) bool { return strings.Contains(line, s.backends["three"].Addr) })
	s.write(t, "h/haproxy.cfg", strings.Join(lines, ""))
	s.tellSocket(t, "h/master.sock", "reload")
	lbtest.Eventually(t, 10*time.Second, "the reload is noticed", func() bool { // A look at changed health may be the first to find it.
		return s.log.Has("reloaded or restarted externally") || s.log.Has("drift repaired")
	})
	s.serves(t, s.haproxyPort, soon, "one", "two", "three")
}

// tell gives HAProxy a command by its own socket.
func (s *site) tell(t *testing.T, command string) {
	t.Helper()
	s.tellSocket(t, "h/own.sock", command)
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
