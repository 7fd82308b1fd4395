package atomicfile_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"rollcall/internal/base/atomicfile"
)

func text(s string) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.WriteString(w, s)
		return err
	}
}

// wantAlone checks the content of a file, its mode, and that there is no other file beside it.
func wantAlone(t *testing.T, path, want string) {
	t.Helper()
	got, err := os.ReadFile(path)
	if err != nil || string(got) != want {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
	files, err := os.ReadDir(filepath.Dir(path))
	if err != nil || len(files) != 1 {
		t.Errorf("%v, %v; want one file", files, err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
}

func TestWrite(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path+atomicfile.Partial, []byte("of a run that was killed"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, content := range []string{"one", "two"} {
		if err := atomicfile.Write(path, text(content)); err != nil {
			t.Fatal(err)
		}
		wantAlone(t, path, content)
	}
	failure := errors.New("no more")
	err := atomicfile.Write(path, func(w io.Writer) error { return errors.Join(text("thr")(w), failure) })
	if !errors.Is(err, failure) {
		t.Error(err)
	}
	wantAlone(t, path, "two")
}

// A write that cannot take the place of what is there leaves nothing behind.
func TestWriteOntoADirectory(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "dir")
	if err := os.MkdirAll(filepath.Join(path, "sub"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := atomicfile.Write(path, text("x")); err == nil {
		t.Error("a directory was replaced")
	}
	if files, err := os.ReadDir(filepath.Dir(path)); err != nil || len(files) != 1 {
		t.Errorf("%v, %v", files, err)
	}
}

func TestCreateKeepsWhatIsThere(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "file")
	write := func(f *os.File) error { return text("one")(f) }
	if err := atomicfile.Create(path, write); err != nil {
		t.Fatal(err)
	}
	if err := atomicfile.Create(path, write); !errors.Is(err, fs.ErrExist) {
		t.Error(err)
	}
	wantAlone(t, path, "one")
}
