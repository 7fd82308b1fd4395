// Package lastgood keeps a copy of the settings that a program uses, so that it can start although somebody has broken the original.
package lastgood

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"rollcall/internal/base/atomicfile"
)

// Read returns a copy. Settings name commands to run, so it must belong to this user.
func Read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // It was only read.
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int(stat.Uid) != os.Geteuid() {
		return nil, fmt.Errorf("%s belongs to another user", path)
	}
	return io.ReadAll(f)
}

// Save writes a copy that only this user can read. If that fails, it removes the previous copy, which would undo settings that are in use.
func Save(path string, text []byte) error {
	saved, _ := Read(path) // An unreadable copy is replaced.
	if bytes.Equal(saved, text) {
		return nil
	}
	if err := atomicfile.WriteBytes(path, text); err != nil {
		return errors.Join(err, os.RemoveAll(path))
	}
	return nil
}
