// Package e2e has the tests in which the program runs as a user runs it: in processes and network namespaces of its own, beside
// real balancers, killed in the middle of its work, and as the documents say.
//
// All of them are in this one package, so that they do not run beside each other: many look at real time.
package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"testing"

	"rollcall/internal/settings"
)

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "registry-")
	if err == nil {
		err = buildRegistry(filepath.Join(dir, "registry"))
	}
	if err == nil {
		err = os.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	}
	if err == nil {
		err = os.Setenv(settings.ClientVariable, "") // The settings of this machine must not apply.
	}
	code := 1
	if err == nil {
		code = m.Run()
	} else {
		fmt.Fprintln(os.Stderr, err)
	}
	os.RemoveAll(dir)
	os.Exit(code)
}

// buildRegistry builds the command. It has the race detector when the tests have it.
func buildRegistry(program string, flags ...string) error {
	args := append([]string{"build", "-buildvcs=false", "-o", program}, flags...)
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "-race" {
				args = append(args, "-race="+s.Value)
			}
		}
	}
	build := exec.Command("go", append(args, "../../cmd/registry")...)
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", build.Args, err, out)
	}
	return nil
}
