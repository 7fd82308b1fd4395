package setup_test

import (
	"bytes"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/setup"
)

var update = flag.Bool("update", false, "write the golden files anew")

// waitLimit only ends a test that hangs.
const waitLimit = 30 * time.Second

func TestMain(m *testing.M) {
	testenv.Overlap()
	lbtest.AddSbinToPath()
	m.Run()
}

// withBalancers declares that a test needs both load balancers.
func withBalancers(t *testing.T) {
	t.Helper()
	lbtest.Program(t, "haproxy")
	lbtest.Program(t, "nginx")
}

// run runs init on a file of dir, with lbsync.yaml there, too.
func run(t *testing.T, dir, file string, change func(*setup.Options)) (said string, err error) {
	t.Helper()
	var out bytes.Buffer
	o := setup.Options{
		File: filepath.Join(dir, file), Config: filepath.Join(dir, "lbsync.yaml"), Endpoints: []string{"http://127.0.0.1:4001"},
		Out: &out, ServiceFile: filepath.Join(dir, "default"),
	}
	if change != nil {
		change(&o)
	}
	err = setup.Run(t.Context(), o)
	return strings.ReplaceAll(out.String(), dir, "/DIR"), err
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// tree returns every file below a directory with its content.
func tree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files[strings.TrimPrefix(path, dir)] = read(t, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// poolsText is lbsync's own file in what init shows. The drivers' tests have golden files of that.
var poolsText = regexp.MustCompile(`(?s)(New file \S+, with the current servers:\n).*?(\nChanges to apply)`)

// The balancers accept each proposal, before and after the operator's change, or there would be an error. Without a yes, nothing is
// written.
func TestProposals(t *testing.T) {
	withBalancers(t)
	for _, name := range []string{"debian.cfg", "listen.cfg", "conf.d", "nginx"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.CopyFS(filepath.Join(dir, name), os.DirFS(filepath.Join("testdata", name))); err != nil {
				write(t, filepath.Join(dir, name), read(t, filepath.Join("testdata", name)))
			}
			file := name
			if name == "nginx" {
				file += "/nginx.conf"
				withMinTimeout(t, true)
			}
			before := tree(t, dir)
			got, err := run(t, dir, file, nil)
			if err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(before, tree(t, dir)); d != "" {
				t.Errorf("files have changed: %s", d)
			}
			written, err := run(t, dir, file, func(o *setup.Options) { o.Yes = true })
			if err != nil {
				t.Fatal(err)
			}
			_, steps, _ := strings.Cut(written, "Written.\n")
			got = poolsText.ReplaceAllString(got, "$1$2") + "\nWith --yes:\n" + steps
			golden := filepath.Join("testdata", name+".golden")
			if *update {
				write(t, golden, got)
			}
			if d := cmp.Diff(read(t, golden), got); d != "" {
				t.Error(d)
			}
		})
	}
}

var small = lbtest.HAProxy{Bind: "127.0.0.1:8080", Backend: "web"}.Text() + "backend web\n    server web1 127.0.0.11:8080\n"

// HAProxy loads lbsync's file by Debian's file, of which the rest stays as it is.
func TestServiceFile(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for name, tt := range map[string]struct{ before, after string }{
		"as Debian has it": {
			"# Defaults\nCONFIG=DIR/haproxy.cfg\n#EXTRAOPTS=\"-de -m 16\"\n",
			"# Defaults\nCONFIG=DIR/haproxy.cfg\n#EXTRAOPTS=\"-de -m 16\"\nEXTRAOPTS=\"-S /run/haproxy-master.sock -f DIR/pools.cfg\"\n",
		},
		"with arguments": {
			"EXTRAOPTS='-de -f DIR/more.cfg'\nCONFIG=\"DIR/haproxy.cfg\"",
			"CONFIG=\"DIR/haproxy.cfg\"\nEXTRAOPTS=\"-de -f DIR/more.cfg -S /run/haproxy-master.sock -f DIR/pools.cfg\"\n",
		},
		"with a continued line": {
			"EXTRAOPTS=\"-de \\\n-S /run/m.sock\"\nCONFIG=DIR/haproxy.cfg\n",
			"CONFIG=DIR/haproxy.cfg\nEXTRAOPTS=\"-de -S /run/m.sock -f DIR/pools.cfg\"\n",
		},
		"with comments": {
			"CONFIG='DIR/haproxy.cfg' # main\nEXTRAOPTS=\"-de\" # no epoll\n",
			"CONFIG='DIR/haproxy.cfg' # main\nEXTRAOPTS=\"-de -S /run/haproxy-master.sock -f DIR/pools.cfg\"\n",
		},
		"without CONFIG":     {"EXTRAOPTS=-de\n", ""},
		"prepared":           {"CONFIG=DIR/haproxy.cfg\nEXTRAOPTS=\"-S /run/m.sock,mode,600 -f DIR/pools.cfg\"\n", ""},
		"of another HAProxy": {"CONFIG=/other.cfg\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			in := func(text string) string { return strings.ReplaceAll(text, "DIR", dir) }
			_, withoutGlobal, _ := strings.Cut(small, "defaults") // A file needs no global section.
			write(t, filepath.Join(dir, "haproxy.cfg"), "defaults"+withoutGlobal)
			write(t, filepath.Join(dir, "more.cfg"), "# Nothing.\n")
			write(t, filepath.Join(dir, "default"), in(tt.before))
			if said, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) { o.Yes = true }); err != nil {
				t.Fatal(err, said)
			}
			if d := cmp.Diff(in(tt.after), tree(t, dir)["/.default.with-lbsync"]); d != "" {
				t.Error(d)
			}
		})
	}
}

// Red Hat's service has its arguments in OPTIONS, and its check needs -W beside -S.
func TestServiceFileOnRedHat(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	dir := t.TempDir()
	config := "CONFIG=" + dir + "/haproxy.cfg\n"
	write(t, dir+"/haproxy.cfg", small)
	write(t, dir+"/sysconfig/haproxy", config+"OPTIONS=\"-de\"\n")
	if said, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) { o.Yes, o.ServiceFile = true, dir+"/default/haproxy" }); err != nil {
		t.Fatal(err, said)
	}
	want := config + `OPTIONS="-de -S /run/haproxy-master.sock -W -f ` + dir + "/pools.cfg\"\n"
	if d := cmp.Diff(want, tree(t, dir)["/sysconfig/.haproxy.with-lbsync"]); d != "" {
		t.Error(d)
	}
}

// Only a yes counts as one.
func TestQuestion(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for answer, want := range map[string]bool{"y\n": true, "Yes\n": true, "\n": false, "": false, "no\n": false, "yesterday\n": false, "yes or no?\n": false} {
		dir := t.TempDir()
		write(t, filepath.Join(dir, "haproxy.cfg"), small)
		said, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) { o.In = strings.NewReader(answer) })
		if err != nil || !strings.Contains(said, "Write these files? [y/N] ") {
			t.Errorf("%q: %v, %s", answer, err, said)
		}
		files := tree(t, dir)
		if got := files["/pools.cfg"] != "" && files["/lbsync.yaml"] != ""; got != want || len(files) > 1 != want {
			t.Errorf("%q: written %t, want %t", answer, got, want)
		}
		if read(t, filepath.Join(dir, "haproxy.cfg")) != small {
			t.Errorf("%q: the operator's file has changed", answer)
		}
	}
}

// What init cannot do is an error in words, and changes nothing.
func TestFaults(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for name, tt := range map[string]struct {
		files map[string]string
		file  string
		want  string
	}{
		"no file":             {nil, "", "haproxy.cfg: no such file"},
		"unreadable":          {nil, "/proc/self/mem", "/proc/self/mem: "},
		"no backends":         {map[string]string{"haproxy.cfg": lbtest.HAProxyConf("8080")}, "", "no backend has servers"},
		"a backend not used":  {map[string]string{"haproxy.cfg": strings.Replace(small, "default_backend", "#", 1)}, "", "has nothing that lbsync can manage: backend web is not migrated: no frontend uses it"},
		"refused by HAProxy":  {map[string]string{"haproxy.cfg": small + "    nonsense\n"}, "", "haproxy.cfg is already invalid, or cannot be validated. haproxy reports: DIR/haproxy.cfg, line 13: unknown keyword 'nonsense' in 'backend' section"},
		"a fault and quiet":   {map[string]string{"haproxy.cfg": "global\n    quiet\n" + small + "    nonsense\n"}, "", "haproxy reports: DIR/haproxy.cfg, line 15: unknown keyword 'nonsense'"},
		"a file is missing":   {map[string]string{"haproxy.cfg": small, "default": "CONFIG=DIR/haproxy.cfg\nEXTRAOPTS=\"-f DIR/none.cfg\"\n"}, "", "none.cfg: no such file"},
		"lbsync.yaml exists":  {map[string]string{"haproxy.cfg": small, "lbsync.yaml": "x"}, "", "lbsync.yaml: file already exists; it is not overwritten"},
		"pools.cfg exists":    {map[string]string{"haproxy.cfg": small, "pools.cfg": "# Mine.\n"}, "", "pools.cfg: file already exists; it is not overwritten"},
		"refused by nginx":    {map[string]string{"haproxy.cfg": "events {}\npid DIR/pid;\nhttp {\n    nonsense on;\n}\n"}, "", `nginx reports: DIR/haproxy.cfg, line 4: unknown directive "nonsense"`},
		"a part of nginx's":   {map[string]string{"haproxy.cfg": "upstream web { server 127.0.0.11; }\n"}, "", "is only part of the nginx configuration: pass the main file"},
		"nginx, no upstreams": {map[string]string{"haproxy.cfg": "events {}\nhttp {}\n"}, "", "no upstream has servers"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for path, text := range tt.files {
				write(t, filepath.Join(dir, path), strings.ReplaceAll(text, "DIR", dir))
			}
			before := tree(t, dir)
			said, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) {
				o.Yes = true
				if tt.file != "" {
					o.File = tt.file
				}
			})
			if err == nil || !strings.Contains(err.Error(), strings.ReplaceAll(tt.want, "DIR", dir)) || said != "" {
				t.Errorf("%v, want %q; said %q", err, tt.want, said)
			}
			if d := cmp.Diff(before, tree(t, dir)); d != "" {
				t.Errorf("files have changed: %s", d)
			}
		})
	}
}

// A run that could not write all files may be repeated.
func TestHalfWritten(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	dir := t.TempDir()
	write(t, filepath.Join(dir, "haproxy.cfg"), small)
	write(t, filepath.Join(dir, "pools.cfg"), "") // Made by hand, so that HAProxy could start.
	write(t, filepath.Join(dir, "lbsync.yaml.partial", "x"), "")
	yes := func(o *setup.Options) { o.Yes = true }
	if _, err := run(t, dir, "haproxy.cfg", yes); err == nil || tree(t, dir)["/lbsync.yaml"] != "" {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(dir, "lbsync.yaml.partial")); err != nil {
		t.Fatal(err)
	}
	if _, err := run(t, dir, "haproxy.cfg", yes); err != nil || tree(t, dir)["/lbsync.yaml"] == "" {
		t.Error(err)
	}
}
