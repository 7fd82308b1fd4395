package testenv

import (
	"context"
	"fmt"
	"os"
	"os/exec"
)

// registryVariable has the absolute path of the program that "make test" has built.
const registryVariable = "TEST_REGISTRY"

// Registry provides the command at a path. It builds it only if "make test" has not.
func Registry(path string) error {
	if built := os.Getenv(registryVariable); built != "" {
		return os.Symlink(built, path)
	}
	build := exec.CommandContext(context.Background(), "go", "build", "-buildvcs=false", "-ldflags=-s", "-o", path, "rollcall/cmd/registry")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("failed to build the command: %w\n%s", err, out)
	}
	return nil
}
