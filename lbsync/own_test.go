package lbsync_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

const served = "a: s_10.0.1.1_80\n"

// newStrictRig has a server to write, and refuses files that lbsync did not write.
func newStrictRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, "a")
	r.strict = true
	r.registry.Set("/a", "fe1", "10.0.1.1")
	return r
}

// beside is what lies beside the file under a name that ends in suffix.
func (r *rig) beside(t *testing.T, suffix string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(filepath.Dir(r.path), ".balancer.cfg"+suffix))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return string(text)
}

// If lbsync did not write the file, it changes neither the file, nor its directory, nor the balancer.
func TestForeignFileIsRefused(t *testing.T) {
	r := newStrictRig(t)
	r.dynamic = true
	r.write(t, "mine\n")
	preview, dry := r.renew(t).DryRun(t.Context())
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // Run would go on if it did not refuse.
	defer cancel()
	for name, err := range map[string]error{"run": r.renew(t).Run(ctx), "once": r.once(t), "dry run": dry} {
		if !errors.Is(err, lbsync.ErrForeign) || !strings.Contains(err.Error(), r.path) || !strings.Contains(err.Error(), "--adopt") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if len(preview) != 1 || !errors.Is(preview[0].Refused, lbsync.ErrForeign) {
		t.Errorf("the preview is %+v", preview)
	}
	if files, err := os.ReadDir(filepath.Dir(r.path)); r.file(t) != "mine\n" || len(files) != 1 {
		t.Errorf("the file is %q, in %v, %v", r.file(t), files, err)
	}
	if r.now() != "" || r.checks() != 0 {
		t.Errorf("the balancer runs %q after %d checks", r.now(), r.checks())
	}
}

// If one target's file is refused, lbsync does not start, and the files of the other targets stay as they are.
func TestForeignFileOfOneTarget(t *testing.T) {
	r := newStrictRig(t)
	r.write(t, "mine\n")
	other := &balancer{path: filepath.Join(t.TempDir(), "other.cfg")}
	s, err := lbsync.New(&config.Config{Services: map[string]config.Service{"a": {Prefix: "/a", Port: 80}}}, lbsync.Options{
		Targets: []lbsync.Target{
			{Config: other.path, Services: []string{"a"}, Driver: other}, {Config: r.path, Services: []string{"a"}, Driver: &r.balancer},
		}, Source: &r.registry,
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Once(t.Context()); !errors.Is(err, lbsync.ErrForeign) || strings.Contains(err.Error(), "other.cfg") {
		t.Error(err)
	}
	if _, err := os.Stat(other.path); !os.IsNotExist(err) {
		t.Errorf("the other file: %v", err)
	}
}

func TestBlankFileIsFree(t *testing.T) {
	for _, text := range []string{"", " \n\t\n"} {
		r := newStrictRig(t)
		r.write(t, text)
		if err := r.once(t); err != nil || r.file(t) != served {
			t.Errorf("%q: %q, %v", text, r.file(t), err)
		}
		if r.beside(t, ".before-lbsync-1") != "" {
			t.Errorf("%q: a copy is kept", text)
		}
	}
}

// lbsync keeps a copy of every file that it takes over. The new file is lbsync's. If the owner puts the old one back,
// it is refused again.
func TestAdoptedFilesAreKept(t *testing.T) {
	r := newStrictRig(t)
	for _, text := range []string{"mine\n", "mine, too\n", "mine, too\n"} {
		r.write(t, text)
		r.strict = true
		if err := r.once(t); !errors.Is(err, lbsync.ErrForeign) || r.file(t) != text {
			t.Errorf("%q became %q: %v", text, r.file(t), err)
		}
		r.strict = false
		if err := r.once(t); err != nil || r.file(t) != served {
			t.Fatalf("the file is %q, %v", r.file(t), err)
		}
		if !r.log.Has("adopting a file", ".balancer.cfg.before-lbsync-") {
			t.Error("the log does not tell where the copy is")
		}
	}
	r.strict = true
	if err := r.once(t); err != nil {
		t.Error(err)
	}
	got := []string{r.beside(t, ".before-lbsync-1"), r.beside(t, ".before-lbsync-2"), r.beside(t, ".before-lbsync-3")}
	if d := cmp.Diff([]string{"mine\n", "mine, too\n", ""}, got); d != "" {
		t.Errorf("-want +got\n%s", d)
	}
}

// If somebody replaces lbsync's file while lbsync runs, lbsync restores it and keeps a copy of the other file.
func TestForeignFileWhileRunning(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t)
	r.start(t)
	r.runs(t, served)
	r.write(t, "of the package\n")
	lbtest.Eventually(t, waitLimit, "the file is right", func() bool { return r.file(t) == served })
	if got := r.beside(t, ".before-lbsync-1"); got != "of the package\n" {
		t.Errorf("the copy is %q", got)
	}
}

// Older versions recorded only the last good file or, without a state directory, the last good pools. Their files are
// recognized by that; a file that an operator has changed since is not.
func TestFileOfAnEarlierVersion(t *testing.T) {
	for name, state := range map[string]string{"state directory": t.TempDir(), "pools beside the file": ""} {
		t.Run(name, func(t *testing.T) {
			r := newStrictRig(t)
			r.state = state
			forget := func() {
				t.Helper()
				if err := os.Remove(filepath.Join(filepath.Dir(r.path), ".balancer.cfg.rollcall-written")); err != nil {
					t.Fatal(err)
				}
			}
			if err := r.once(t); err != nil {
				t.Fatal(err)
			}
			forget()
			if state == "" {
				r.state = t.TempDir() // New in lbsync.yaml.
			}
			r.registry.Set("/a", "fe2", "10.0.1.2")
			if err := r.once(t); err != nil || r.file(t) != "a: s_10.0.1.1_80 s_10.0.1.2_80\n" {
				t.Errorf("the file is %q, %v", r.file(t), err)
			}
			if r.beside(t, ".before-lbsync-1") != "" {
				t.Error("a copy of lbsync's own file is kept")
			}
			forget()
			r.write(t, "restored\n")
			if err := r.once(t); !errors.Is(err, lbsync.ErrForeign) || r.file(t) != "restored\n" {
				t.Errorf("the file is %q, %v", r.file(t), err)
			}
		})
	}
}

// For a symbolic link, the file behind the link counts, and the copy is next to that file.
func TestForeignFileBehindALink(t *testing.T) {
	r := newStrictRig(t)
	r.write(t, "mine\n")
	file := r.path
	r.path = filepath.Join(t.TempDir(), "link.cfg")
	if err := os.Symlink(file, r.path); err != nil {
		t.Fatal(err)
	}
	if err := r.once(t); !errors.Is(err, lbsync.ErrForeign) || r.file(t) != "mine\n" {
		t.Errorf("the file is %q, %v", r.file(t), err)
	}
	r.strict = false
	if err := r.once(t); err != nil {
		t.Error(err)
	}
	r.path = file
	if r.file(t) != served || r.beside(t, ".before-lbsync-1") != "mine\n" {
		t.Errorf("the file is %q, the copy %q", r.file(t), r.beside(t, ".before-lbsync-1"))
	}
}

// An unreadable file is refused, because nobody can tell who wrote it.
func TestUnreadableFileIsRefused(t *testing.T) {
	r := newStrictRig(t)
	if err := os.Mkdir(r.path, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, r.strict = range []bool{true, false} {
		if err := r.once(t); err == nil || !strings.Contains(err.Error(), "cannot determine") || r.reloads() != 0 {
			t.Errorf("%d reloads, %v", r.reloads(), err)
		}
	}
}
