package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/smallfile"
	"rollcall/lbsync/haproxy"
)

// An ownFile is a file of the operator's. It is read, and never written.
type ownFile struct {
	path, text string
	// rows are its lines, changed so that requests go to lbsync's servers. One may have become none or several.
	rows []string
	mode fs.FileMode
}

func readOwn(path string) (*ownFile, error) {
	haproxy.SetVariables(path)
	text, err := smallfile.ReadBalancer(path)
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	return &ownFile{path: path, text: string(text), rows: strings.SplitAfter(string(text), "\n"), mode: info.Mode().Perm()}, nil
}

// readOptional returns a file that does not exist as an empty one.
func readOptional(path string) (*ownFile, error) {
	file, err := readOwn(path)
	if errors.Is(err, fs.ErrNotExist) {
		return &ownFile{path: path, mode: 0o644}, nil
	}
	return file, err
}

// exists is false for the empty file that [readOptional] makes up.
func (f *ownFile) exists() bool { return f.rows != nil }

// makeAbsolute changes the paths that are not empty. Services run in another directory.
func makeAbsolute(paths ...*string) (err error) {
	for _, path := range paths {
		if *path == "" {
			continue
		}
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}
	return nil
}

// changed is the text with the change that the operator is to make.
func (f *ownFile) changed() string { return strings.Join(f.rows, "") }

// before and after are the paths of two copies beside the file: as it is now, and with the change. Balancers that load whole directories
// ignore names with a dot in front.
func (f *ownFile) before() string { return f.beside("before") }
func (f *ownFile) after() string  { return f.beside("with") }

func (f *ownFile) beside(word string) string {
	return filepath.Join(filepath.Dir(f.path), fmt.Sprintf(".%s.%s-lbsync", filepath.Base(f.path), word))
}

// writeFiles writes them in their order, with their directories.
func writeFiles(files []File) error {
	for _, f := range files {
		if err := os.MkdirAll(filepath.Dir(f.Path), 0o755); err != nil {
			return err
		}
		if f.Mode.IsDir() {
			if err := os.MkdirAll(f.Path, f.Mode.Perm()); err != nil {
				return err
			}
			continue
		}
		if err := atomicfile.WriteBytes(f.Path, f.Content); err != nil {
			return err
		}
		if err := os.Chmod(f.Path, f.Mode); err != nil {
			return err
		}
	}
	return nil
}

// mustBeNew returns an error if a file exists that a text would replace. An empty one has nothing to lose, and one with the same text
// is from an earlier run.
func mustBeNew(path, text string) error {
	now, err := smallfile.ReadBalancer(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && (len(now) == 0 || string(now) == text):
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("%s: %w; it is not overwritten. Move it away first, or edit it manually", path, fs.ErrExist)
}
