// Package paths compares paths of files.
package paths

import (
	"path/filepath"
	"slices"
)

// IsAmong reports whether a path leads to the same file as one of the others.
func IsAmong(path string, others []string) bool {
	return slices.ContainsFunc(others, func(other string) bool { return resolve(other) == resolve(path) })
}

// resolve returns the absolute path without symbolic links. os.SameFile would fail while lbsync replaces the file.
func resolve(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	return path
}
