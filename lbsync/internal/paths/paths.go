// Package paths compares paths of files.
package paths

import (
	"os"
	"path/filepath"
	"slices"
)

// AreSame reports whether two paths lead to one file that exists.
func AreSame(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(first, second)
}

// IsAmong reports whether a path leads to the same file as one of the others.
func IsAmong(path string, others []string) bool {
	return slices.ContainsFunc(others, func(other string) bool { return Resolve(other) == Resolve(path) })
}

// Resolve returns the absolute path without symbolic links. os.SameFile would fail while lbsync replaces the file.
func Resolve(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	return path
}
