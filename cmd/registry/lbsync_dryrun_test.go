package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/server/node/nodetest"
)

func TestLbsyncColors(t *testing.T) {
	for _, tt := range []struct {
		color, noColor string
		want           bool
	}{
		{"always", "", true}, {"always", "1", true}, {"never", "", false}, {"auto", "", false}, {"auto", "1", false},
	} {
		f := lbsyncFlags{color: tt.color}
		if got := f.colored(&cli{environment: testEnv(nil, "NO_COLOR="+tt.noColor)}); got != tt.want {
			t.Errorf("--color=%s NO_COLOR=%s: %t", tt.color, tt.noColor, got)
		}
	}
}

// A dry run only reads: on the disk, and in the registry.
func TestLbsyncDryRun(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("%s %s", r.Method, r.URL)
		}
		w.Header().Set("X-Etcd-Index", "7")
		fmt.Fprint(w, nodetest.ListingOfTwo)
	}))
	defer node.Close()
	d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(node.URL))
	d.Write(t, "haproxy.cfg", "# one\n# 10.0.1.1:8080\n")
	before := filesOf(t, d.Path)
	args := []string{"lbsync", "--dry-run", "--adopt", "--config", d.File("lbsync.yaml")}
	got := runCommand(t.Context(), testEnv(args))
	if got.code != 0 || !strings.Contains(got.stdout, "@@ -1,2 +1,3 @@\n # one\n # 10.0.1.1:8080\n+# 10.0.1.2:81\n") {
		t.Errorf("exit code %d: %s\n%s", got.code, got.stdout, got.stderr)
	}
	if d := cmp.Diff(before, filesOf(t, d.Path)); d != "" {
		t.Errorf("the directory has changed: %s", d)
	}
	d.Write(t, "haproxy.cfg", "# one\n# 10.0.1.1:8080\n# 10.0.1.2:81\n")
	if got := runCommand(t.Context(), testEnv(args)); got.code != 0 || !strings.Contains(got.stdout, "the file would not change") || strings.Contains(got.stdout, "@@") {
		t.Errorf("exit code %d: %s\n%s", got.code, got.stdout, got.stderr)
	}
}

// snapshot is every file of a directory with content and time.
func filesOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, e := range entries {
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		info, err := e.Info()
		if err != nil {
			t.Fatal(err)
		}
		files[e.Name()] = info.ModTime().String() + info.Mode().String() + string(text)
	}
	return files
}

func TestLbsyncDryRunThatFails(t *testing.T) {
	d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(nodetest.StartRegistry(t, http.StatusServiceUnavailable, `{"errorCode":300,"message":"x","index":0}`)))
	got := runCommand(t.Context(), testEnv([]string{"lbsync", "--dry-run", "--config", d.File("lbsync.yaml")}))
	if got.code != exitUnavailable || got.stdout != "" || !strings.Contains(got.stderr, "no data from the registry for its services") {
		t.Errorf("exit code %d: %s\n%s", got.code, got.stdout, got.stderr)
	}
}

func TestLbsyncUsage(t *testing.T) {
	for _, args := range [][]string{
		{"--once", "--dry-run", "--config=x"},
		{"--dry-run", "--print-schema", "--config=x"},
		{"--dry-run"},
		{"--dry-run", "--config=x", "--color=blue"},
	} {
		got := runCommand(t.Context(), testEnv(append([]string{"lbsync"}, args...)))
		if got.code != exitFailure || !strings.Contains(got.stderr, "registry lbsync --help") {
			t.Errorf("%v: exit code %d: %s", args, got.code, got.stderr)
		}
	}
}

func TestLbsyncPrintSchema(t *testing.T) {
	want, err := os.ReadFile("../../docs/lbsync.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	if got := runCommand(t.Context(), testEnv([]string{"lbsync", "--print-schema"})); got.code != 0 || got.stdout != string(want) {
		t.Errorf("exit code %d: %s", got.code, got.stdout)
	}
}
