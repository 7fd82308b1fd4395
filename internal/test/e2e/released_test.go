package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/base/child/childtest"
	"rollcall/internal/test/testenv"
)

var (
	releasedCommit = flag.String("released", "", "the commit of a release: exchange data with its program")
	releasedRecord = flag.Bool("released.record", false, "add what the commit of -released offers to "+releasedFile)
	releasedFor    = flag.String("released.for", "", "arm or arm64: exchange data with the program for that processor, in an emulator")
)

const (
	// releasedFile has what releases have offered to users and their programs, one fact a line. make record-release writes it.
	releasedFile = "testdata/released.txt"
	// correctedFile has the facts that may be gone, each group below its reason.
	correctedFile = "testdata/corrected.txt"
)

// What a release has offered stays: commands, flags, routes, JSON, metrics, settings, values of the chart, and what users have
// stored. More may come. .ci/api checks the Go packages.
func TestReleased(t *testing.T) {
	testenv.Long(t) // It changes the PATH, so it runs alone.
	now := os.Getenv("PATH")
	other := now // finds the other program first; by default it is the same
	switch {
	case *releasedCommit != "":
		tree := buildCommit(t, *releasedCommit)
		other = filepath.Join(tree, "bin") + string(os.PathListSeparator) + now
		t.Setenv("PATH", other)
		checkRecorded(t, facts(t, tree))
		t.Setenv("PATH", now)
		current, err := exec.LookPath("registry")
		must(t, err)
		released := filepath.Join(tree, "bin/registry")
		t.Run("rolling_open", func(t *testing.T) { rollOpenCluster(t, released, current) })
		if hasInit(t, released) {
			t.Run("rolling", func(t *testing.T) { rollBothWays(t, released, current) })
			t.Run("heartbeats_to_released", func(t *testing.T) { sendJoinedHeartbeats(t, released, current) })
			t.Run("heartbeats_from_released", func(t *testing.T) { sendJoinedHeartbeats(t, current, released) })
		}
		if *releasedCommit == lastWithoutSettings {
			t.Run("settings", func(t *testing.T) { upgradeToSettings(t, released, current) })
		}
	case *releasedFor != "":
		other = buildEmulated(t, *releasedFor) + string(os.PathListSeparator) + now
	}
	t.Run("offer", testReleasedOffer)
	t.Run("from_other", exchange{other, now}.run)
	if other != now {
		t.Run("to_other", exchange{now, other}.run)
	}
}

func testReleasedOffer(t *testing.T) {
	now := map[string]bool{}
	for _, fact := range facts(t, "../../..") {
		now[fact] = true
	}
	allowed := readExcused(t, correctedFile)
	released := readLines(t, releasedFile)
	for _, fact := range released {
		if !now[fact] && !allowed[fact] {
			t.Errorf("gone: %s", fact)
		}
	}
	for fact := range allowed {
		if now[fact] || !slices.Contains(released, fact) {
			t.Logf("%s need not have: %s", correctedFile, fact)
		}
	}
	if len(released) < 1000 {
		t.Errorf("%s has only %d facts", releasedFile, len(released))
	}
}

// readExcused returns the lines of a list of exceptions. Each group needs a reason, a line with a # above it.
func readExcused(t *testing.T, file string) map[string]bool {
	t.Helper()
	allowed := map[string]bool{}
	for group := range strings.SplitSeq(strings.TrimSpace(readFile(t, file)), "\n\n") {
		lines := strings.Split(group, "\n")
		if !strings.HasPrefix(lines[0], "# ") {
			t.Errorf("%s has no reason for: %s", file, lines[0])
		}
		for _, line := range lines {
			if !strings.HasPrefix(line, "#") {
				allowed[line] = true
			}
		}
	}
	return allowed
}

// buildCommit returns the tree of a commit with its program in bin.
func buildCommit(t *testing.T, commit string) (tree string) {
	t.Helper()
	tree = t.TempDir()
	script := `git -C ../../.. archive "$1" | tar -x -C "$2" && cd "$2" && CGO_ENABLED=0 go build -buildvcs=false -trimpath -o bin/registry ./cmd/registry`
	if out, err := exec.CommandContext(t.Context(), "sh", "-euc", script, "sh", commit, tree).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return tree
}

// buildEmulated returns a directory with the program for another processor, which an emulator runs.
func buildEmulated(t *testing.T, arch string) (dir string) {
	t.Helper()
	emulator, err := exec.LookPath(map[string]string{"arm": "qemu-arm", "arm64": "qemu-aarch64"}[arch])
	if err != nil {
		t.Fatal(err)
	}
	dir = t.TempDir()
	program := filepath.Join(dir, arch)
	build := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-trimpath", "-o", program, "../../../cmd/registry")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOARCH="+arch)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	script := fmt.Sprintf("#!/bin/sh\nexec %s %s \"$@\"\n", emulator, program)
	childtest.WriteScript(t, filepath.Join(dir, "registry"), script)
	return dir
}

// checkRecorded fails if facts of a release are not in releasedFile, or adds them with -released.record.
func checkRecorded(t *testing.T, facts []string) {
	t.Helper()
	if *releasedRecord {
		writeReleased(t, facts)
	}
	recorded := readLines(t, releasedFile)
	for _, fact := range facts {
		if !slices.Contains(recorded, fact) {
			t.Errorf("not in %s; run make record-release: %s", releasedFile, fact)
		}
	}
}

// writeReleased adds the facts of a release to those of the others.
func writeReleased(t *testing.T, facts []string) {
	t.Helper()
	all := slices.Concat(facts, readLines(t, releasedFile))
	slices.Sort(all)
	if err := os.WriteFile(releasedFile, []byte(strings.Join(slices.Compact(all), "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

func readLines(t *testing.T, path string) []string {
	t.Helper()
	return strings.Split(strings.TrimSpace(readFile(t, path)), "\n")
}
