package configfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/base/stall"
)

// newFileMode is the mode of new files. Replaced files keep their mode. The files hold no secrets.
const newFileMode = 0o644

// A diskFile is a file that is only replaced as a whole, by a rename within its directory. At any moment, also after a
// crash, it is the old file or the new one. Where no rename is possible it is written in place, see [diskFile.inPlace].
type diskFile struct {
	path string
	dir  string // where its candidate and the like lie if it is written in place; else empty, and they are beside it
}

// openDisk follows symbolic links, so that the file is replaced and not the link.
func openDisk(path string) diskFile {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	return diskFile{path: path}
}

// read returns the content; nil when there is no file.
func (f diskFile) read() ([]byte, error) {
	text, err := smallfile.ReadBalancer(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if text == nil {
		text = []byte{}
	}
	return text, err
}

// reread is read for a file that probably has a known content. If so it returns that, and allocates no copy.
func (f diskFile) reread(known []byte) ([]byte, error) {
	if known != nil && f.has(known) {
		return known, nil
	}
	return f.read()
}

// has reports whether the file can be read and has exactly a content.
func (f diskFile) has(text []byte) bool {
	in, err := os.Open(f.path)
	if err != nil {
		return false
	}
	defer func() { _ = in.Close() }() // It was only read.
	var chunk [32 << 10]byte
	for same := true; same; {
		n, err := in.Read(chunk[:])
		if text, same = bytes.CutPrefix(text, chunk[:n]); err != nil {
			return same && len(text) == 0 && errors.Is(err, io.EOF)
		}
	}
	return false
}

// sibling returns a path in the same directory, or in that of a file that is written in place. Balancers do not include it by patterns such as *.cfg or *.conf.
func (f diskFile) sibling(suffix string) string {
	return filepath.Join(cmp.Or(f.dir, filepath.Dir(f.path)), "."+filepath.Base(f.path)+suffix)
}

// stage writes a candidate next to the file, syncs it to the disk, and returns its path.
func (f diskFile) stage(text []byte) (path string, err error) {
	path = f.sibling(".rollcall-new")
	err = os.Remove(path)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = f.create(path, text)
	}
	switch {
	case err == nil:
		return path, nil
	case f.dir == filepath.Dir(f.path):
		return "", fmt.Errorf("write candidate file: %w; set state_dir in lbsync.yaml to write it there instead", err)
	}
	return "", fmt.Errorf("write candidate file: %w", err)
}

// create writes a new file with the mode, the owner and the access control list of this one. If it fails, no file is left.
func (f diskFile) create(path string, text []byte) error {
	return atomicfile.Create(path, func(out *os.File) error {
		_, err := out.Write(text)
		return errors.Join(err, f.copyAttributes(out))
	})
}

// maxCopies limits the copies of one file. It is only reached if another program writes the same file.
const maxCopies = 100

// backUp writes a copy of the file next to it and returns the copy's path. It overwrites no earlier copy, and makes no
// second one of the same text.
func (f diskFile) backUp(text []byte) (path string, err error) {
	for n := range maxCopies {
		path = f.sibling(fmt.Sprintf(".before-lbsync-%d", n+1))
		err := f.create(path, text)
		if err == nil {
			return path, atomicfile.SyncDir(filepath.Dir(path))
		}
		if !errors.Is(err, fs.ErrExist) {
			return "", fmt.Errorf("copy: %w", err)
		}
		if kept, err := smallfile.ReadBalancer(path); err == nil && bytes.Equal(kept, text) {
			return path, nil
		}
	}
	return "", fmt.Errorf("%d backup copies already exist; check whether another program also writes %s", maxCopies, f.path)
}

// copyAttributes gives a new file the mode of this one and, where permitted, its owner and its extended attributes.
func (f diskFile) copyAttributes(out *os.File) error {
	info, err := os.Stat(f.path)
	if err != nil {
		return out.Chmod(newFileMode)
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		_ = out.Chown(int(stat.Uid), int(stat.Gid)) // Only root may; the mode is what counts.
	}
	if err := out.Chmod(info.Mode().Perm()); err != nil {
		return err
	}
	copyXattrs(f.path, out)
	return nil
}

// replace puts a staged candidate in the file's place.
func (f diskFile) replace(candidate string) error {
	if f.isInPlace() {
		if err := f.overwrite(candidate); err != nil {
			return fmt.Errorf("write in place: %w", err)
		}
		return nil
	}
	if err := atomicfile.Rename(candidate, f.path); err != nil {
		return fmt.Errorf("replace: %w", err)
	}
	return nil
}

// write stages and replaces in one step, for text that needs no check.
func (f diskFile) write(text []byte) error {
	candidate, err := f.stage(text)
	if err != nil {
		return err
	}
	return f.replace(candidate)
}

// remove deletes the file, or empties it if it is written in place.
func (f diskFile) remove() error {
	if f.isInPlace() {
		return f.fill(nil)
	}
	if err := os.Remove(f.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove: %w", err)
	}
	return atomicfile.SyncDir(filepath.Dir(f.path))
}

// ErrLocked is returned if another lbsync uses a target's file.
var ErrLocked = errors.New("another lbsync manages this file")

// lock locks the file for this process until release is called or the process ends. If the directory is not writable,
// no lock is needed: lbsync cannot replace the file either, and each change reports that. A file that is written in place is its own
// lock, because several containers may have it.
func (f diskFile) lock() (release func(), err error) {
	path := f.sibling(".rollcall-lock")
	if f.isInPlace() {
		path = f.path
	}
	l, err := openLock(path)
	if err != nil {
		return func() {}, nil //nolint:nilerr // As the comment says.
	}
	err = syscall.Flock(int(l.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, errors.Join(fmt.Errorf("%s: %w", f.path, ErrLocked), l.Close())
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", f.path, err), l.Close())
	}
	return func() {
		// Close alone leaves the lock with a child process that is between fork and exec.
		_ = syscall.Flock(int(l.Fd()), syscall.LOCK_UN)
		_ = l.Close()
	}, nil
}

// openLock opens a file that is to be locked. NFS needs it open for writing, which a frozen file system does not allow.
func openLock(path string) (*os.File, error) {
	var l *os.File
	err := stall.Save(path, func() (err error) {
		l, err = os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
		return err
	})
	if errors.Is(err, stall.ErrStalled) {
		return os.Open(path) // The garbage collector closes the other one.
	}
	return l, err
}
