package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

// asFirstProcess runs the command as the first process of a PID namespace, as containers do.
func asFirstProcess(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	testenv.Root(t)
	path, err := exec.LookPath("registry")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), path, args...)
	cmd.Args[0] = "registry"
	cmd.Stderr = new(bytes.Buffer)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
	return cmd
}

// childrenOf returns the states of a process's children: Z is a zombie.
func childrenOf(t *testing.T, pid int) (states []string) {
	t.Helper()
	lists, err := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/task/*/children") // Each thread has its own.
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range lists {
		list, _ := os.ReadFile(path) // The thread may have ended.
		for child := range strings.FieldsSeq(string(list)) {
			stat, _ := os.ReadFile("/proc/" + child + "/stat") // As above.
			if _, rest, ok := strings.Cut(string(stat), ") "); ok {
				states = append(states, rest[:1])
			}
		}
	}
	return states
}

// A command of lbsync leaves a process behind. When that ends, nothing of it is left. Signals and exit codes pass.
func TestFirstProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	left := filepath.Join(dir, "left")
	config := filepath.Join(dir, "lbsync.yaml")
	err := os.WriteFile(config, []byte(`services:
  a: {prefix: /a, port: 80}
nginx:
  - config: `+dir+`/a.conf
    services: [a]
    check: [sh, -c, "(sleep 0.3; echo >>`+left+`) >/dev/null 2>&1 & : {file}"]
    reload: ["true"]
`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	cmd := asFirstProcess(t, "serve", "--listen=127.0.0.1:0", "--data-dir="+dir+"/data", "--lbsync="+config)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lbtest.Eventually(t, patience, "the process that was left behind has ended", func() bool {
		_, err := os.Stat(left)
		return err == nil
	})
	lbtest.Eventually(t, patience, "no zombie is left", func() bool {
		states := childrenOf(t, cmd.Process.Pid)
		return len(states) > 0 && !slices.Contains(states, "Z")
	})
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("%v\n%s", err, cmd.Stderr)
	}
	exit, ok := errors.AsType[*exec.ExitError](asFirstProcess(t, "healthcheck", "--url=http://127.0.0.1:1/").Run())
	if !ok || exit.ExitCode() != exitFailure {
		t.Errorf("the exit code is that of %v", exit)
	}
}
