package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// readText returns what a small file holds.
func readText(fs vfs.FS, path string) (string, error) {
	f, err := fs.Open(path)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(f)
	return string(text), errors.Join(err, f.Close())
}

var errNoNumber = errors.New("which is not a number")

// readNumber returns the number that a file holds, 0 if there is no file.
func readNumber(disk vfs.FS, path string) (number uint64, err error) {
	text, err := readText(disk, path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err == nil {
		if number, err = strconv.ParseUint(strings.TrimSpace(text), 10, 64); err != nil {
			err = fmt.Errorf("%s contains %.40q, %w", path, text, errNoNumber)
		}
	}
	return number, err
}

// writeNumber replaces a file as replaceSynced does.
func writeNumber(fs vfs.FS, path string, number uint64) error {
	return replaceSynced(fs, path, strconv.FormatUint(number, 10)+"\n")
}

// replaceSynced replaces a file so that it has either the old or the new text, also after a
// crash.
func replaceSynced(fs vfs.FS, path, text string) error {
	temp := path + ".new"
	if err := writeSynced(fs, temp, text); err != nil {
		return err
	}
	if err := fs.Rename(temp, path); err != nil {
		return err
	}
	return syncDir(fs, fs.PathDir(path))
}

// syncDir makes a rename in a directory survive a power failure.
func syncDir(fs vfs.FS, path string) error {
	dir, err := fs.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

func writeSynced(fs vfs.FS, path, text string) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err := io.WriteString(f, text); err != nil {
		return errors.Join(err, f.Close())
	}
	return errors.Join(f.Sync(), f.Close())
}

// isThere tells whether a file or directory exists, as far as can be seen.
func isThere(fs vfs.FS, path string) bool {
	_, err := fs.Stat(path)
	return err == nil
}
