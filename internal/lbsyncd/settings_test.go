package lbsyncd_test

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/lbsyncd"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// packagedSite has its lbsync.yaml in etc/rollcall. state is its var/lib/rollcall.
func packagedSite(t *testing.T) (s *site, state string) {
	t.Helper()
	s = startSite(t, "10.0.1.1")
	root := t.TempDir()
	state = root + "/var/lib/rollcall"
	must(t, os.MkdirAll(state, 0o755))
	must(t, os.Mkdir(root+"/etc", 0o755))
	must(t, os.Symlink(s.Path, root+"/etc/rollcall"))
	s.Path = root + "/etc/rollcall"
	return s, state
}

// awaitFault returns the only member, once it has a fault that ends in want, or none for an empty one.
func (s *site) awaitFault(t *testing.T, want string) (member snapshot.Balancer) {
	t.Helper()
	lbtest.Eventually(t, 30*time.Second, "one member with the fault: "+want, func() bool {
		all, err := s.registry.Balancers(t.Context())
		if err != nil || len(all) != 1 || all[0].ID == "" {
			return false
		}
		member = all[0]
		return member.SettingsFault == want || want != "" && strings.HasSuffix(member.SettingsFault, want)
	})
	return member
}

func (s *site) runBriefly(t *testing.T) (id string) {
	t.Helper()
	_, stop := s.run(t)
	defer stop()
	return s.awaitFault(t, "").ID
}

func (s *site) starts(t *testing.T, name string) bool {
	t.Helper()
	supervisor, err := lbsyncd.New(t.Context(), lbsyncd.Options{Path: s.File(name), Log: slog.New(slog.DiscardHandler)})
	if err == nil {
		supervisor.Close()
	}
	return err == nil
}

func TestStartInSpiteOfFaults(t *testing.T) {
	t.Parallel()
	write := func(name, text string) func(*site) error {
		return func(s *site) error { return os.WriteFile(s.File(name), []byte(text), 0o600) }
	}
	edit := func(old, replacement string) func(*site) error {
		return func(s *site) error { return write("lbsync.yaml", strings.Replace(s.YAML, old, replacement, 1))(s) }
	}
	for want, spoil := range map[string]func(*site) error{
		"lbsync.yaml:3 is invalid":                         edit("name:", "hunter2:"),
		"lbsync.yaml is invalid":                           write("lbsync.yaml", ""),
		"haproxy.tmpl:2 is invalid":                        write("haproxy.tmpl", "\n{{hunter2}}"),
		"names a file that lbsync did not write":           edit("haproxy.cfg", "mine.cfg"),
		"yaml cannot be read (no such file or directory)":  func(s *site) error { return os.Remove(s.File("lbsync.yaml")) },
		"that cannot be read (no such file or directory)":  edit("name:", "listen_tls: {cert: /hunter2, key: /hunter2}\nname:"),
		"cannot be used (cannot assign requested address)": edit("127.0.0.1:0", "192.0.2.1:0"),
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			s, _ := packagedSite(t)
			id := s.runBriefly(t)
			s.Write(t, "mine.cfg", "mine\n")
			must(t, spoil(s))
			nodetest.RunLbsync(t, s.LbsyncDir)
			if got := s.awaitFault(t, want); got.ID != id || strings.Contains(got.SettingsFault, "hunter2") {
				t.Errorf("member %+v, want %s without text from the file", got, id)
			}
			nodetest.Set(t, s.registry.Client, "/frontends/fe2", "10.0.1.2")
			s.Has(t, "haproxy.cfg", "10.0.1.2:8080")

			s.Write(t, "haproxy.tmpl", "# two\n{{range .Pools}}{{range .Servers}}# {{.Address}}\n{{end}}{{end}}")
			s.Write(t, "lbsync.yaml", s.YAML)
			s.Has(t, "haproxy.cfg", "# two")
			s.awaitFault(t, "")
		})
	}
}

func TestPortOpensOnceItIsFree(t *testing.T) {
	t.Parallel()
	s, _ := packagedSite(t)
	s.runBriefly(t)
	taken, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.77:0")
	must(t, err)
	s.Write(t, "lbsync.yaml", strings.Replace(s.YAML, "127.0.0.1:0", taken.Addr().String(), 1))
	s.run(t)
	s.awaitFault(t, "(address already in use)")
	must(t, taken.Close())
	s.awaitFault(t, "")
	nodetest.WantMetrics(t, "http://"+s.supervisor.Addr(), "rollcall_lbsync_config_last_reload_success 1")
}

// "systemctl reload" sends no signal for an invalid file. A valid one still needs the signal, and only then is it the last good one.
func TestFaultShowsWithoutASignal(t *testing.T) {
	t.Parallel()
	s, _ := packagedSite(t)
	reload, stop := s.run(t)
	reload(strings.Replace(s.YAML, "port: 8080", "port: 81", 1))
	running := s.supervisor.Syncer()
	s.Write(t, "lbsync.yaml", "retyr: true\n"+s.YAML)
	s.awaitFault(t, "lbsync.yaml:1 is invalid")
	s.Write(t, "lbsync.yaml", s.YAML)
	s.awaitFault(t, "")
	if s.supervisor.Syncer() != running {
		t.Error("the file was loaded without a signal")
	}
	stop()
	s.Write(t, "lbsync.yaml", "")
	s.run(t)
	nodetest.Set(t, s.registry.Client, "/frontends/fe2", "10.0.1.2")
	s.Has(t, "haproxy.cfg", "10.0.1.2:81")
}

func TestLastGoodSettingsServeNobodyElse(t *testing.T) {
	s, state := packagedSite(t)
	s.runBriefly(t)
	s.Write(t, "lbsync.yaml", "")
	s.Write(t, "second.yaml", "")
	copies, _ := filepath.Glob(state + "/lbsync/*/last-good.yaml")
	if info, err := os.Stat(strings.Join(copies, "")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("copies %v: %v, %v; want a private one", copies, info, err)
	}
	if s.starts(t, "second.yaml") {
		t.Error("a second lbsync starts with the settings of the first")
	}
	if lbsyncd.Check(s.File("lbsync.yaml"), slog.New(slog.DiscardHandler)) == nil {
		t.Error("the check passes")
	}
	t.Setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
	if s.starts(t, "lbsync.yaml") {
		t.Error("a pod starts")
	}
}

// lbsync runs first where it cannot make its directory, then with that, and then with a state_dir.
func TestNewStateKeepsTheMember(t *testing.T) {
	t.Parallel()
	s, state := packagedSite(t)
	must(t, os.WriteFile(state+"/lbsync", nil, 0o600))
	id := s.runBriefly(t)
	must(t, os.Remove(state+"/lbsync"))
	for dir, more := range map[string]string{"/lbsync/*": "", "/own": "state_dir: " + state + "/own\n"} {
		_, err := s.registry.Client.Delete(t.Context(), "/_lbsync/:members/"+id, client.DeleteOptions{})
		must(t, err)
		s.Write(t, "lbsync.yaml", s.YAML+more)
		if got := s.runBriefly(t); got != id {
			t.Fatalf("%s: member %s, want %s", dir, got, id)
		}
		if saved, _ := filepath.Glob(state + dir + "/templates/*"); len(saved) != 1 {
			t.Errorf("%s: the template is saved in %v", dir, saved)
		}
	}
}

// Somebody tries an edit by hand while the service runs.
func TestSecondLbsyncLeavesTheLastGoodSettings(t *testing.T) {
	t.Parallel()
	s, state := packagedSite(t)
	s.run(t)
	for _, edit := range []string{"retyr: true", strings.Replace(s.YAML, "127.0.0.1:0", s.supervisor.Addr(), 1)} {
		s.Write(t, "lbsync.yaml", edit)
		if s.starts(t, "lbsync.yaml") {
			t.Errorf("it starts with:\n%s", edit)
		}
	}
	saved, err := os.ReadFile(lastGoodFile(state))
	if string(saved) != s.YAML {
		t.Errorf("the last good settings are not those in use: %v\n%s", err, saved)
	}
}

func lastGoodFile(state string) string {
	copies, _ := filepath.Glob(state + "/lbsync/*/last-good.yaml")
	return strings.Join(copies, "")
}

func TestReloadDoesNotWaitForAStalledCopy(t *testing.T) {
	t.Parallel()
	s, state := packagedSite(t)
	reload, _ := s.run(t)
	path := lastGoodFile(state)
	must(t, os.Remove(path))
	must(t, syscall.Mkfifo(path, 0o600))
	pipe, err := os.OpenFile(path, os.O_RDWR, 0) // Readers wait until it is closed.
	must(t, err)
	defer func() { must(t, pipe.Close()) }()
	edited := strings.Replace(s.YAML, "port: 8080", "port: 81", 1)
	_, err = pipe.WriteString(edited) // So nothing is written after the test.
	must(t, err)
	reload(edited)
	s.Has(t, "haproxy.cfg", "10.0.1.1:81")
}

func TestFaultEndsWithoutAnEdit(t *testing.T) {
	t.Parallel()
	s, _ := packagedSite(t)
	s.runBriefly(t)
	s.Write(t, "mine.cfg", "mine\n")
	s.Write(t, "lbsync.yaml", strings.Replace(s.YAML, "haproxy.cfg", "mine.cfg", 1))
	nodetest.RunLbsync(t, s.LbsyncDir)
	s.awaitFault(t, "did not write")
	must(t, os.Remove(s.File("mine.cfg")))
	s.Has(t, "mine.cfg", "10.0.1.1:8080")
}
