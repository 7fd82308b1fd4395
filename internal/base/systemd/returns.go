package systemd

import (
	"os"
	"path/filepath"
)

// WillReturn reports whether this service is stopping for a restart or a reboot. Its sandbox hides systemd's jobs, so the unit's ExecStop
// leaves a mark.
func WillReturn() bool {
	dir := os.Getenv("RUNTIME_DIRECTORY")
	_, err := os.Stat(filepath.Join(dir, "returns"))
	return dir != "" && err == nil
}
