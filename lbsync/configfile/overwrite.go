package configfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"rollcall/internal/base/atomicfile"
)

// In a container the file is often mounted by itself, or its directory is read-only. Then no other file can take its place, and the
// new text is written into it. While that lasts, the whole text lies in another file, from which the next start finishes the work.

// inPlace returns the file as one that is written in place, if it cannot be replaced. All that lies beside a file otherwise is then
// in dir, which outlives the container if it is a state directory.
func (f diskFile) inPlace(dir string) diskFile {
	info, err := os.Stat(f.path)
	if err == nil && info.Mode().IsRegular() && (isMountPoint(f.path) || unix.Access(filepath.Dir(f.path), unix.W_OK) != nil) {
		f.dir = dir
	}
	return f
}

// isInPlace tells whether the file is written in place.
func (f diskFile) isInPlace() bool { return f.dir != "" }

// wholePath is where the whole text lies while the file is written in place.
func (f diskFile) wholePath() string { return f.sibling(".rollcall-whole") }

// overwrite writes a candidate into the file. If it fails, as on a full disk, it writes the old text back.
func (f diskFile) overwrite(candidate string) error {
	old, err := f.read()
	if err != nil {
		return err
	}
	text, err := os.ReadFile(candidate)
	if err != nil {
		return err
	}
	if err := atomicfile.Rename(candidate, f.wholePath()); err != nil {
		return err
	}
	if err := f.fill(text); err != nil {
		if again := f.fill(old); again != nil {
			return errors.Join(err, again) // The next round, or the next start, has the whole text.
		}
		return errors.Join(err, os.Remove(f.wholePath()))
	}
	return os.Remove(f.wholePath())
}

// fill writes a text into the file. A crash may leave only its beginning.
func (f diskFile) fill(text []byte) error {
	out, err := os.OpenFile(f.path, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = out.Write(text)
	return errors.Join(err, out.Sync(), out.Close())
}

// wholeOf returns the whole text if present is what a crash has left of it, else nil.
func (f diskFile) wholeOf(present []byte) []byte {
	if !f.isInPlace() {
		return nil
	}
	whole, err := os.ReadFile(f.wholePath())
	if err != nil || !bytes.HasPrefix(whole, bytes.TrimRight(present, "\x00")) { // A power failure may leave zeros.
		return nil
	}
	return whole
}

// finish does what a crash has interrupted. It leaves a file alone that somebody has changed since.
func (f diskFile) finish() (finished bool, err error) {
	if err := os.MkdirAll(f.dir, 0o755); err != nil {
		return false, fmt.Errorf("state directory: %w", err)
	}
	present, err := f.read()
	if err != nil {
		return false, err
	}
	whole := f.wholeOf(present)
	if whole != nil {
		if err := f.fill(whole); err != nil {
			return false, err
		}
	}
	if err := os.Remove(f.wholePath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return whole != nil, nil
}
