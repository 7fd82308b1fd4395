package reread

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A texts keeps what a file holds while that is no nonsense.
type texts struct {
	Files[string]
	used, logged []string
}

func open(t *testing.T, path string) *texts {
	t.Helper()
	f := &texts{}
	f.Read = Text(path)
	f.Use = func(text string) error {
		if strings.HasPrefix(text, "bad") {
			return errors.New(text)
		}
		f.used = append(f.used, text)
		return nil
	}
	f.Log = func(err error) { f.logged = append(f.logged, err.Error()) }
	text, err := f.Read()
	if err != nil {
		t.Fatal(err)
	}
	f.Begin(text)
	return f
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (f *texts) want(t *testing.T, used, logged []string) {
	t.Helper()
	if !slices.Equal(f.used, used) || !slices.Equal(f.logged, logged) || f.Failures() != uint64(len(logged)) {
		t.Errorf("used %q, logged %q, %d failures; want %q and %q", f.used, f.logged, f.Failures(), used, logged)
	}
}

func TestFaultyFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "file")
	write(t, path, "0")
	f := open(t, path)
	f.Reread(true)
	f.want(t, nil, nil)
	write(t, path, "1")
	f.Reread(false)
	f.want(t, []string{"1"}, nil)
	write(t, path, "bad a")
	f.Reread(false) // It may be half written.
	f.want(t, []string{"1"}, nil)
	for range 3 {
		f.Reread(false)
	}
	write(t, path, "bad b")
	for range 3 {
		f.Reread(true)
	}
	f.want(t, []string{"1"}, []string{"bad a", "bad b"})
	if !f.Unusable() {
		t.Error("the file counts as usable")
	}
	write(t, path, "1")
	f.Reread(false)
	f.want(t, []string{"1", "1"}, []string{"bad a", "bad b"})
	if f.Unusable() {
		t.Error("the mended file counts as unusable")
	}
	os.Remove(path)
	for range 3 {
		f.Reread(false)
	}
	if len(f.logged) != 3 || !strings.Contains(f.logged[2], "no such file") || len(f.used) != 2 {
		t.Errorf("without a file: used %q, logged %q", f.used, f.logged)
	}
}

// Half of a rules file can be rules, too.
func TestWary(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "file")
	write(t, path, "0")
	f := open(t, path)
	f.Wary = true
	write(t, path, "ha")
	f.Reread(false)
	write(t, path, "half")
	f.Reread(false)
	f.want(t, nil, nil)
	f.Reread(false)
	f.want(t, []string{"half"}, nil)
}

// Editors replace a file by a rename. Kubernetes replaces the directory to which a link points: file -> ..data/file, ..data -> ..1.
func TestReplacedFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	for _, name := range []string{"1", "2"} {
		if err := os.Mkdir(at(".."+name), 0o700); err != nil {
			t.Fatal(err)
		}
		write(t, at(".."+name+"/file"), name)
	}
	err := errors.Join(os.Symlink("..1", at("..data")), os.Symlink("..data/file", at("file")), os.Symlink("..2", at("..next")))
	if err != nil {
		t.Fatal(err)
	}
	f := open(t, at("file"))
	if err := os.Rename(at("..next"), at("..data")); err != nil {
		t.Fatal(err)
	}
	f.Reread(false)
	write(t, at("new"), "3")
	if err := os.Rename(at("new"), at("file")); err != nil {
		t.Fatal(err)
	}
	f.Reread(false)
	f.want(t, []string{"2", "3"}, nil)
}
