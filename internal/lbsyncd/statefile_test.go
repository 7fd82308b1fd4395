package lbsyncd_test

import (
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

// ask sends a command to HAProxy's worker. It returns nothing during a reload.
func (s *edge) ask(command string) string { return s.askAt("admin.sock", command) }

func (s *edge) askAt(socket, command string) string {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: s.File(socket)})
	if err != nil {
		return ""
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, command+"\n")
	_ = conn.CloseWrite()
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	reply, _ := io.ReadAll(conn)
	return string(reply)
}

// reloadHAProxy reloads as an operator does who saves no states.
func (s *edge) reloadHAProxy(t *testing.T) {
	t.Helper()
	pid := func() string {
		_, rest, _ := strings.Cut(s.ask("show info"), "\nPid: ")
		line, _, _ := strings.Cut(rest, "\n")
		return line
	}
	before := pid()
	s.Daemon.ReloadHAProxy(t)
	lbtest.Eventually(t, 30*time.Second, "HAProxy has reloaded", func() bool { now := pid(); return now != "" && now != before })
	s.awaitOneWorker(t)
}

// awaitOneWorker waits for the end of a reload. An old worker can still accept clients and commands after the new one has answered.
func (s *edge) awaitOneWorker(t *testing.T) {
	t.Helper()
	lbtest.Eventually(t, 30*time.Second, "HAProxy has one worker", func() bool {
		return strings.Count(s.askAt("master.sock", "show proc"), " worker ") == 1
	})
}

// lbsync's reloads keep the present states of the operator's servers, and no state file changes lbsync's servers.
func TestReloadKeepsServerStates(t *testing.T) {
	t.Parallel()
	s := newEdge(t, "haproxy")
	own := lbtest.NewBackend(t, "mine", "127.0.0.3")
	conf, err := os.ReadFile(s.File("haproxy.cfg"))
	if err != nil {
		t.Fatal(err)
	}
	const local = "load-server-state-from-file local\n"
	backends := map[string]string{
		"global": "", "local": local, "named": local + "server-state-file-name " + s.File("other") + "\n", "unsaved": local, "foreign": local,
	}
	text := strings.NewReplacer(
		"global\n", "global\nserver-state-base "+s.Path+"\nserver-state-file all\n", "defaults\n", "defaults\nload-server-state-from-file global\n",
		"    use_backend own.app", "use_backend %[req.hdr(host)] if { req.hdr(host) -m end .own }\n    use_backend own.app",
	).Replace(string(conf))
	sections := []string{text}
	for name, lines := range backends {
		sections = append(sections, "backend "+name+".own\n"+lines+"server s1 "+own.Addr+"\n")
	}
	s.Write(t, "haproxy.cfg", strings.Join(sections, ""))
	s.reloadHAProxy(t)
	s.start(t, s.url)
	web := "web/s_" + strings.Replace(s.publish(t, "web").Addr, ":", "_", 1)
	s.awaitOneWorker(t)
	setState := func(state string, backends ...string) {
		for _, name := range backends {
			s.ask("set server " + name + ".own/s1 state " + state)
		}
	}

	s.stop()
	setState("maint", "global", "local", "named")
	s.ask("set server " + web + " state maint")
	for _, file := range []string{"all", "local.own", "other"} {
		s.Write(t, file, s.ask("show servers state"))
	}
	s.Write(t, "foreign.own", "notes\n")
	s.reloadHAProxy(t)
	if web, own := s.Get(t.Context(), "web.test/"), s.Get(t.Context(), "global.own/"); web != "web" || own != "503" {
		t.Errorf("after the operator's reload, lbsync's server answers %q and the operator's %q", web, own)
	}

	s.start(t, s.url)
	for _, round := range []struct{ service, state, want string }{{"api", "ready", "mine"}, {"shop", "maint", "503"}} {
		names := []string{"global", "local", "named", "unsaved"}
		setState(round.state, names...)
		s.publish(t, round.service)
		s.awaitOneWorker(t)
		for _, name := range names {
			if got := s.Get(t.Context(), name+".own/"); got != round.want {
				t.Errorf("%s was %s before the reload, and answers %q", name, round.state, got)
			}
		}
	}
	s.stop()
	if _, err := os.Stat(s.File("unsaved.own")); err == nil {
		t.Error("lbsync has left a state file that nobody updates")
	}
	s.Has(t, "foreign.own", "notes\n")
	if !s.log.Has("WARN", "server state file", "foreign.own") {
		t.Error("no warning of the file that lbsync left alone")
	}
}
