package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
)

// Each build uses flags for which "make test" has already compiled the packages, so it only links.

// testsHaveRace reports whether this test binary has the race detector.
func testsHaveRace() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// buildLikeTests builds the command, with the race detector if the tests have it.
func buildLikeTests(program string, flags ...string) error {
	build := []string{"go", "build", "-buildvcs=false", "-ldflags=-s", fmt.Sprint("-race=", testsHaveRace()), "-o", program}
	return runBuild(nil, slices.Concat(build, flags, []string{"../../../cmd/registry"})...)
}

func runBuild(vars []string, argv ...string) error {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), vars...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", argv, err, out)
	}
	return nil
}

// builtOnce returns a function that returns the path of a build. The first test that calls it builds.
func builtOnce(name string, build func(path string) error) func(*testing.T) string {
	once := sync.OnceValues(func() (string, error) {
		path := filepath.Join(os.Getenv(buildsVariable), name)
		return path, build(path)
	})
	return func(t *testing.T) string {
		t.Helper()
		path, err := once()
		if err != nil {
			t.Fatal(err)
		}
		return path
	}
}

// raceProgram returns the command with the race detector, if the tests have it. It is for daemons that work under concurrent load, and
// whose exit code a test checks. The "registry" in the PATH never has it, because its verdict is lost when a test kills the process.
var raceProgram = builtOnce("registry-race", func(path string) error {
	if !testsHaveRace() {
		return os.Symlink("registry", path)
	}
	return buildLikeTests(path)
})
