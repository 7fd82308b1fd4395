package setup_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/setup"
	"rollcall/registry/client"
)

// stock is a haproxy.cfg without a frontend, as a package installs it.
var stock = lbtest.HAProxy{Socket: "DIR/run/admin.sock"}.Text()

// newFresh returns a fresh HAProxy in a directory of its own.
func newFresh(t *testing.T, service string) (f setup.Fresh, dir string) {
	t.Helper()
	withBalancers(t)
	dir = lbtest.ShortDir(t)
	f = setup.Fresh{
		File: dir + "/haproxy.cfg", ServiceFile: dir + "/default", Config: dir + "/lbsync.yaml", StateDir: dir + "/state",
		Endpoints: []string{"http://127.0.0.1:1"},
	}
	write(t, f.File, strings.ReplaceAll(stock, "DIR", dir))
	write(t, f.ServiceFile, strings.ReplaceAll(service, "DIR", dir))
	return f, dir
}

// carryOut writes the files of a plan, and returns their names.
func carryOut(t *testing.T, f setup.Fresh) (names, command []string) {
	t.Helper()
	dir := filepath.Dir(f.File)
	before := tree(t, dir)
	plan, err := f.Plan(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(before, tree(t, dir)); d != "" {
		t.Errorf("Plan has changed files: %s", d)
	}
	for _, file := range plan.Files {
		write(t, file.Path, string(file.Content))
		names = append(names, filepath.Base(file.Path))
	}
	return names, plan.Command
}

// HAProxy starts before any host has registered. A visitor then gets an answer from the first, and another service gets a backend.
func TestFreshServesLaterHosts(t *testing.T) {
	t.Parallel()
	f, dir := newFresh(t, "EXTRAOPTS=\"-S DIR/master.sock\"\n")
	n, _ := nodetest.Run(t, node.Config{Name: "one"})
	port := lbtest.FreePort(t)
	f.Endpoints, f.Bind, f.Service = []string{n.URL()}, "127.0.0.1:"+port, "shop"
	_, command := carryOut(t, f)
	lbtest.Start(t, command...)
	lbtest.Eventually(t, waitLimit, "HAProxy answers 503", func() bool {
		_, trouble := lbtest.Get(t.Context(), port)
		return strings.HasPrefix(trouble, "503")
	})
	write(t, f.Config, strings.Replace(read(t, f.Config), "127.0.0.1:4002", "127.0.0.1:0", 1))
	_, logger := lbtest.NewLog(t)
	s, err := lbsyncd.New(t.Context(), lbsyncd.Options{Path: f.Config, Log: logger})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- s.Run(t.Context(), nil) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})

	nodetest.SetOK(t, n.URL()+"/v2/keys/services/shop/a", "value="+lbtest.NewBackend(t, "a", "127.0.0.2").Addr)
	lbtest.Eventually(t, waitLimit, "the host answers", func() bool { return lbtest.Only(t.Context(), port, "a") })
	nodetest.SetOK(t, n.URL()+"/v2/keys/services/api/b", "value="+lbtest.NewBackend(t, "b", "127.0.0.3").Addr)
	lbtest.Eventually(t, waitLimit, "api has a backend", func() bool { return strings.Contains(read(t, dir+"/pools.cfg"), "\nbackend api\n") })
	if plan, err := f.Plan(t.Context()); err != nil || len(plan.Files) > 0 {
		t.Errorf("a second plan: %+v, %v", plan, err)
	}
}

// Old workers end and idle WebSockets stay. The operator's own limits win.
func TestFreshTimeouts(t *testing.T) {
	t.Parallel()
	for own, want := range map[string][4]int{
		"":                                      {1, 1, 1, 2},
		"\nglobal\n    mworker-max-reloads 5\n": {1, 0, 1, 2},
		"\n    timeout tunnel 1d\nglobal\n    hard-stop-after 1d\n": {},
	} {
		f, dir := newFresh(t, "")
		write(t, f.File, read(t, f.File)+own)
		carryOut(t, f)
		count := func(name, line string) int { return strings.Count(read(t, dir+"/"+name), line) }
		got := [4]int{
			count("frontend.cfg", "hard-stop-after 12h"), count("frontend.cfg", "mworker-max-reloads 20"),
			count("pools.cfg", "timeout tunnel 1h"), count("lbsync.yaml", "timeout tunnel 1h"),
		}
		if got != want {
			t.Errorf("with %q: %v lines, want %v", own, got, want)
		}
	}
}

// A plan has exactly the files that are missing, whichever an earlier run has written and the user has edited.
func TestFreshRepeats(t *testing.T) {
	t.Parallel()
	f, dir := newFresh(t, "# Defaults\n")
	f.Name, f.TLS = "lb1", client.TLSFiles{CACert: dir + "/ca.pem", Cert: dir + "/lb.pem", Key: dir + "/lb.key"} // They do not exist.
	all, _ := carryOut(t, f)
	if !slices.Equal(all, []string{"routes.map", "frontend.cfg", "pools.cfg", "default", "lbsync.yaml"}) {
		t.Fatal(all)
	}
	if cfg := load(t, dir); cfg.Name != "lb1" || client.TLSFiles(cfg.TLS) != f.TLS || cfg.StateDir != f.StateDir || cfg.Listen != "127.0.0.1:4002" {
		t.Errorf("%+v", cfg)
	}
	write(t, dir+"/frontend.cfg", read(t, dir+"/frontend.cfg")+"backend mine\n    server a 127.0.0.2:80\n")
	write(t, f.Config, read(t, f.Config)+"# Mine.\n")
	complete := tree(t, dir)
	sets := []int{1<<len(all) - 1}
	for i := range all {
		sets = append(sets, 1<<i-1, 1<<i, ^(1 << i)) // A run has ended before this file, only it exists, or only it is missing.
	}
	for _, present := range sets {
		var missing []string
		for i, name := range all {
			write(t, filepath.Join(dir, name), complete["/"+name])
			if present&(1<<i) == 0 {
				missing = append(missing, name)
				if err := os.Remove(filepath.Join(dir, name)); err != nil {
					t.Fatal(err)
				}
			}
		}
		if got, _ := carryOut(t, f); !slices.Equal(got, missing) {
			t.Errorf("got %q, want %q", got, missing)
		}
	}
}

func TestFreshServiceFile(t *testing.T) {
	t.Parallel()
	const master, files = "-S /run/haproxy-master.sock", " -f DIR/frontend.cfg -f DIR/pools.cfg"
	for before, want := range map[string]string{
		"#EXTRAOPTS=\"-de -m 16\"\n":             `EXTRAOPTS="` + master + files + `"`,
		"EXTRAOPTS=-dG\nEXTRAOPTS='-de -m 160'":  "EXTRAOPTS='-de -m 160 " + master + files + "'",
		"EXTRAOPTS=\"-de \\\n-S /run/m.sock\"\n": `EXTRAOPTS="-de -S /run/m.sock` + files + `"`,
		"CONFIG=/other.cfg\n":                    "CONFIG=/other.cfg",
	} {
		f, dir := newFresh(t, before)
		carryOut(t, f)
		got := strings.ReplaceAll(read(t, f.ServiceFile), dir, "DIR")
		if !strings.HasPrefix(got, before) || !strings.HasSuffix("\n"+got, "\n"+want+"\n") {
			t.Errorf("%q became %q, want the last line %q", before, got, want)
		}
		if again, _ := carryOut(t, f); again != nil {
			t.Errorf("%q: a second plan has %q", before, again)
		}
	}
}

func TestFreshRefusals(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		file, text, want string
		notFresh         bool
	}{
		"a frontend":           {"haproxy.cfg", small, "haproxy.cfg already has frontend www", true},
		"another loaded file":  {"more.cfg", small, "more.cfg already has frontend www", true},
		"an own frontend.cfg":  {"frontend.cfg", small, "frontend.cfg already has frontend www", true},
		"another lbsync.yaml":  {"lbsync.yaml", "nginx: []\n", "lbsync.yaml already exists", true},
		"an own pools.cfg":     {"pools.cfg", "backend web\n", "pools.cfg: file already exists", false},
		"an invalid main file": {"haproxy.cfg", "global\n    nonsense\n", "haproxy.cfg, line 2: unknown keyword", false},
	} {
		f, dir := newFresh(t, "EXTRAOPTS=\"-f DIR/more.cfg\"\n")
		write(t, dir+"/more.cfg", "# Nothing.\n")
		write(t, filepath.Join(dir, tt.file), tt.text)
		if _, err := f.Plan(t.Context()); err == nil || !strings.Contains(err.Error(), tt.want) || errors.Is(err, setup.ErrNotFresh) != tt.notFresh {
			t.Errorf("%s: %v, want %q", name, err, tt.want)
		}
	}
	for want, change := range map[string]func(*setup.Fresh){
		"HAProxy is not installed": func(f *setup.Fresh) { f.File += ".missing" },
		"invalid bind address":     func(f *setup.Fresh) { f.Bind = ":80\n" },
		"invalid service name":     func(f *setup.Fresh) { f.Service = "Web: x" },
	} {
		f, _ := newFresh(t, "")
		change(&f)
		if _, err := f.Plan(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// Every kind of proposal has the name and the credentials, with absolute paths.
func TestCredentialsInProposals(t *testing.T) {
	withBalancers(t)
	for name, text := range map[string]string{"fresh.cfg": "defaults\n    mode http\n", "haproxy.cfg": small, "nginx.conf": ""} {
		dir := lbtest.ShortDir(t)
		t.Chdir(dir)
		if text == "" {
			text = lbtest.NginxConf(dir, "8080")
			write(t, dir+"/conf.d/own.conf", "upstream frontends { server 127.0.0.2:80; }\n")
		}
		write(t, filepath.Join(dir, name), text)
		said, err := run(t, dir, name, func(o *setup.Options) {
			o.Yes, o.Name, o.TokenFile, o.TLS = true, "lb1", "token", client.TLSFiles{CACert: "ca.pem", Cert: "lb.pem", Key: "lb.key"}
		})
		if err != nil || !strings.Contains(said, "Next steps:") || read(t, filepath.Join(dir, name)) != text {
			t.Fatalf("%s: %v: %s", name, err, said)
		}
		want := client.TLSFiles{CACert: dir + "/ca.pem", Cert: dir + "/lb.pem", Key: dir + "/lb.key"}
		if cfg := load(t, dir); cfg.Name != "lb1" || cfg.TokenFile != dir+"/token" || client.TLSFiles(cfg.TLS) != want {
			t.Errorf("%s: %+v", name, cfg)
		}
	}
}
