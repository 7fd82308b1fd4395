package childtest

import (
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"rollcall/internal/test/testenv"
)

func TestWriteScript(t *testing.T) {
	testenv.Long(t)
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
