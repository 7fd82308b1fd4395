package childtest

import (
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
)

func TestWriteScript(t *testing.T) {
	dir := t.TempDir()
	KeepForking(t)
	for i := range 1000 {
		script := filepath.Join(dir, strconv.Itoa(i))
		WriteScript(t, script, "#!/bin/sh\n")
		if err := exec.CommandContext(t.Context(), script).Run(); err != nil {
			t.Fatal(err)
		}
	}
}
