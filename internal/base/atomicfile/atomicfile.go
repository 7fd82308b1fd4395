// Package atomicfile replaces files as a whole: whoever reads a file sees the old content or the new one, also after a crash or a
// power failure.
//
// [Write] does all of it. [Create] and [Rename] are its two steps, for a file that is checked in between.
package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Partial ends the name of a file that [Write] has not completed. The next Write to the same path removes what a crash has left.
const Partial = ".partial"

// Write replaces a file with what write writes, or makes it. Only its owner may read it. If write fails, the file stays as it was.
// Do not call it for the same path at the same time.
func Write(path string, write func(io.Writer) error) error {
	partial := path + Partial
	if err := os.Remove(partial); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := Create(partial, func(f *os.File) error { return write(f) }); err != nil {
		return err
	}
	return Rename(partial, path)
}

// WriteBytes is [Write] for a content that is there already.
func WriteBytes(path string, content []byte) error {
	return Write(path, func(w io.Writer) error { _, err := w.Write(content); return err })
}

// Create makes a file with what write writes, and waits until it is on disk. It leaves no file if that fails. The error is
// [fs.ErrExist] if the file exists. Only its owner may read it, unless write changes the mode.
func Create(path string, write func(*os.File) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// Rename puts a file in the place of another one in the same directory, and waits until that is on disk. If it cannot, it removes the
// file.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return errors.Join(err, os.Remove(from))
	}
	return SyncDir(filepath.Dir(to))
}

// SyncDir waits until new names and removals in a directory are on disk.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err == nil {
		err = errors.Join(dir.Sync(), dir.Close())
	}
	if err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	return nil
}
