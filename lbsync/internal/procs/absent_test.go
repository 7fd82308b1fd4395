package procs

import (
	"os"
	"path/filepath"
	"testing"
)

// A process is excluded only if all of its files are provably others.
func TestIsExcluded(t *testing.T) {
	dir := t.TempDir()
	own, other, sub := filepath.Join(dir, "own.cfg"), filepath.Join(dir, "other.cfg"), filepath.Join(dir, "sub")
	if err := os.Mkdir(sub, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{own, other, filepath.Join(sub, "a.cfg")} {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	link := filepath.Join(dir, "link.cfg")
	if err := os.Symlink(own, link); err != nil {
		t.Fatal(err)
	}
	for title, want := range map[string]bool{
		"x -f " + other:                         true,
		"x -f " + other + " -f " + sub:          true,
		"x -f " + other + " -f " + own:          false,
		"x -f " + dir:                           false,
		"x -f " + link:                          false,
		"x -f other.cfg":                        false,
		"x -f " + other + " -- " + own:          false,
		"x -f " + filepath.Join(dir, "missing"): false,
		"x":                                     false,
	} {
		master := Process{PID: os.Getpid(), Name: "x", Title: title}
		worker := Process{PID: 1 << 30, Parent: master.PID, Name: "x"}
		for _, p := range []Process{master, worker} {
			if got := (Use{Flag: "-f", File: own}).IsExcluded(p, []Process{master, worker}); got != want {
				t.Errorf("%s: %v for %d", title, got, p.PID)
			}
		}
	}
	t.Chdir(dir)
	for path, want := range map[string]bool{"other.cfg": true, "sub": true, "own.cfg": false, "sub/../own.cfg": false, "link.cfg": false, ".": false, "missing": false} {
		p := Process{PID: os.Getpid(), Name: "x", Title: "x -f " + path}
		if got := (Use{Flag: "-f", File: own, UsesCwd: true}).IsExcluded(p, nil); got != want {
			t.Errorf("relative path %s: %v", path, got)
		}
		if (Use{Flag: "-f", File: own}).IsExcluded(p, nil) {
			t.Errorf("%s is excluded, although it may be relative to another directory", path)
		}
	}
}
