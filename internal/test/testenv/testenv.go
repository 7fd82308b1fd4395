// Package testenv declares what a test needs from the machine. "go test -short" leaves such tests out. Without that flag nothing is left
// out: a test fails if it lacks something.
package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Long declares that a test takes seconds.
func Long(tb testing.TB) {
	tb.Helper()
	if testing.Short() {
		tb.Skip("left out by -short")
	}
}

// Root declares that a test needs root.
func Root(tb testing.TB) {
	tb.Helper()
	Long(tb)
	if os.Geteuid() != 0 {
		tb.Fatal("this test needs root; use -short to leave it out")
	}
}

// Program returns the path of a program that a test needs. Debian keeps some in directories that are only in root's PATH.
func Program(tb testing.TB, name string) string {
	tb.Helper()
	Long(tb)
	for _, dir := range []string{"", "/usr/local/sbin", "/usr/sbin", "/sbin"} {
		if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return path
		}
	}
	tb.Fatalf("%s is not installed; run \"make install-tools\", or use -short to leave this test out", name)
	return ""
}
