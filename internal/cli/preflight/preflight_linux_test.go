package preflight

import (
	"bytes"
	"log/slog"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
)

// A site is a directory with a configuration that the service's user can use. That user is nobody for root, and else the present one.
type site struct {
	t         *testing.T
	dir, user string
	needs     Needs
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{t: t, dir: t.TempDir(), user: "nobody"}
	if me, err := user.Current(); err == nil && os.Geteuid() != 0 {
		s.user = me.Username
	}
	for _, name := range []string{"registry.yaml", "tls/key", "data/index"} {
		s.write(name, "")
	}
	for _, name := range []string{"..", ".", "tls", "tls/key", "data", "data/index"} {
		s.chmod(name, 0o777)
	}
	t.Cleanup(func() { s.chmod("tls", 0o777); s.chmod("data", 0o777) })
	s.needs = Needs{
		Reads: []Setting{{"--tls-key", s.dir + "/tls/key"}}, Dirs: []Setting{{"--data-dir", s.dir + "/data"}},
		Logs: []Setting{{"--audit-log", s.dir + "/data/audit.log"}},
	}
	return s
}

func (s *site) write(name, text string) {
	path := filepath.Join(s.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) chmod(name string, mode os.FileMode) {
	if err := os.Chmod(filepath.Join(s.dir, name), mode); err != nil {
		s.t.Fatal(err)
	}
}

// target returns the service, with further lines of "systemctl show".
func (s *site) target(properties string) Target {
	text := "Id=node.service\nExecStart={ path=/usr/bin/registry ; argv[]=/usr/bin/registry serve --config=DIR/registry.yaml --log-format=json ; pid=0 }\n" +
		"User=" + s.user + "\n" + properties
	return Node.target(parseUnit(strings.ReplaceAll(text, "DIR", s.dir)), s.dir+"/registry.yaml")
}

// check returns the error and the log of a check that reads the key.
func (s *site) check(target Target) (failure, log string) {
	var out bytes.Buffer
	err := target.Check(s.needs, slog.New(slog.NewTextHandler(&out, nil)), func(*slog.Logger) error {
		_, err := os.ReadFile(s.needs.Reads[0].Value)
		return err
	})
	if err != nil {
		failure = strings.ReplaceAll(err.Error(), s.dir, "DIR")
	}
	return failure, out.String()
}

func TestCheckAsUnit(t *testing.T) {
	for name, tt := range map[string]struct {
		change           func(*site)
		properties, want string
	}{
		"good":             {func(*site) {}, "ProtectSystem=strict\nReadWritePaths=-DIR/data", ""},
		"key":              {func(s *site) { s.chmod("tls/key", 0) }, "", "--tls-key: cannot read DIR/tls/key: permission denied"},
		"parent directory": {func(s *site) { s.chmod("tls", 0o644) }, "", "cannot read DIR/tls/key: directory DIR/tls: permission denied"},
		"data directory":   {func(s *site) { s.chmod("data", 0o555) }, "", "--data-dir: cannot write to DIR/data: permission denied"},
		"data file":        {func(s *site) { s.chmod("data/index", 0o444) }, "", "--data-dir: cannot write to DIR/data/index"},
		"a stray file":     {func(s *site) { s.write("data/backup", ""); s.chmod("data/backup", 0) }, "", ""},
		"new directory":    {func(s *site) { s.chmod("tls", 0o555); s.needs.Dirs[0].Value = s.dir + "/tls/a/b" }, "", "cannot create DIR/tls/a/b in DIR/tls"},
		"state directory":  {func(s *site) { s.needs.Dirs[0].Value = "/var/lib/no-such/node" }, "StateDirectory=no-such/node", ""},
		"log directory":    {func(s *site) { s.needs.Logs[0].Value = s.dir + "/none/log" }, "", "--audit-log: cannot create DIR/none/log"},
		"read-only":        {func(*site) {}, "ProtectSystem=strict", "--data-dir: DIR/data is read-only for node.service"},
		"home":             {func(s *site) { s.needs.Reads[0].Value = "/home/no-such/key" }, "ProtectHome=yes", "cannot see /home/no-such/key"},
		"tmp":              {func(s *site) { s.needs.Reads[0].Value = "/var/tmp/no-such" }, "PrivateTmp=yes", "(PrivateTmp)"},
		"port":             {func(s *site) { s.needs.Listens = []Setting{{"--listen", ":70000"}} }, "", `--listen: invalid port "70000"`},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			tt.change(s)
			if got, log := s.check(s.target(tt.properties)); (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) || log != "" {
				t.Errorf("got %q, want %q; log: %s", got, tt.want, log)
			}
			if _, err := os.ReadDir(s.dir); err != nil || os.Geteuid() != os.Getuid() {
				t.Errorf("the process has lost its rights: %v", err)
			}
		})
	}
}

// Where it is not certain that the unit runs the file, root gets a warning at most. The present user must be able to write what exists.
func TestCheckWithoutUnit(t *testing.T) {
	s := newSite(t)
	s.chmod("data", 0o555)
	config, isRoot := s.dir+"/registry.yaml", os.Geteuid() == 0
	for name, tt := range map[string]struct {
		target Target
		warns  bool
	}{
		"flags alone":     {Node.Target(t.Context(), ""), false},
		"no such user":    {Service{User: "no-such-user"}.target(nil, config), false},
		"no systemd":      {Service{User: s.user}.target(nil, config), isRoot},
		"an unusual unit": {s.target("BindPaths=/a:/b"), isRoot},
	} {
		if got, log := s.check(tt.target); (got == "") != isRoot || strings.Contains(log, "would fail") != tt.warns || tt.target.Unit() != "" {
			t.Errorf("%s: error %q, log %q", name, got, log)
		}
	}
}

func TestVariables(t *testing.T) {
	s := newSite(t)
	s.write("default", "# A=comment\nB='from file'\nC=from file\n")
	own := func(name string) (string, bool) { return "own", name == "C" }
	lookup := s.target("Environment=\"A=from unit\" B=1\nEnvironmentFiles=DIR/default (ignore_errors=yes)\n" +
		"EnvironmentFiles=DIR/none (ignore_errors=yes)").Lookup(own)
	for name, want := range map[string]string{"A": "from unit", "B": "from file", "C": "own", "D": ""} {
		if got, _ := lookup(name); got != want {
			t.Errorf("%s=%q, want %q", name, got, want)
		}
	}
}

// ProtectSystem leaves home directories to ProtectHome.
func TestDataInHomeDirectory(t *testing.T) {
	needs := Needs{Dirs: []Setting{{"--data-dir", "/home/no-such/data"}}}
	for protect, works := range map[string]bool{"no": true, "read-only": false, "yes": false} {
		if err := parseUnit("ProtectSystem=strict\nProtectHome=" + protect).checkSandbox(needs); (err == nil) != works {
			t.Errorf("ProtectHome=%s: %v", protect, err)
		}
	}
}
