// Package childtest helps tests in a process that starts programs. Between fork and exec, a child has a copy of every file
// descriptor. So a file, lock or socket can stay open after its owner has closed it.
package childtest

import (
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
)

// KeepForking starts one short program after another until the test ends.
func KeepForking(t *testing.T) {
	t.Helper()
	var group sync.WaitGroup
	t.Cleanup(group.Wait)
	group.Go(func() {
		for t.Context().Err() == nil {
			if err := exec.CommandContext(t.Context(), "true").Run(); err != nil && t.Context().Err() == nil {
				t.Error(err)
				return
			}
		}
	})
}

// WriteScript writes a file that can be executed immediately. After [os.WriteFile] alone, that can fail with "text file busy".
func WriteScript(t *testing.T, path, text string) {
	t.Helper()
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil { //nolint:gosec // A program.
		t.Fatal(err)
	}
}
