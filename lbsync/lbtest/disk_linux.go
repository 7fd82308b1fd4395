package lbtest

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"rollcall/internal/test/testenv"
)

// privateVariable tells a test that it runs in a namespace of its own.
const privateVariable = "LBTEST_PRIVATE"

// PrivateMounts has the test run in a process with a mount namespace of its own, so that whatever it mounts is gone with
// it. A test goes on only where it returns true. It needs root, as the network namespaces of other tests do.
func PrivateMounts(t *testing.T) bool {
	t.Helper()
	return private(t, syscall.CLONE_NEWNS)
}

// PrivateNetwork is PrivateMounts for a network namespace, in which only loopback is up.
func PrivateNetwork(t *testing.T) bool {
	t.Helper()
	if !private(t, syscall.CLONE_NEWNET) {
		return false
	}
	IP(t, "link", "set", "lo", "up")
	return true
}

// PrivateProcesses is PrivateMounts for a PID namespace. lbsync cannot tell that a balancer has stopped beside some of those of other tests.
func PrivateProcesses(t *testing.T) bool {
	t.Helper()
	if !private(t, syscall.CLONE_NEWNS|syscall.CLONE_NEWPID) {
		return false
	}
	if err := syscall.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		t.Fatal(err)
	}
	return true
}

// IP runs the program ip of this machine, also where the path begins with programs of another one.
func IP(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "/sbin/ip", args...).CombinedOutput(); err != nil {
		t.Fatalf("ip %v: %v: %s", args, err, out)
	}
}

// private has the test run in a process with a namespace of its own, and returns true there.
func private(t *testing.T, namespace uintptr) bool {
	t.Helper()
	if os.Getenv(privateVariable) == t.Name() {
		return true
	}
	testenv.Root(t)
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.count=1", "-test.v") //nolint:gosec // It is this very program.
	cmd.Env = append(os.Environ(), privateVariable+"="+t.Name(), "GORACE=atexit_sleep_ms=0")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: namespace & syscall.CLONE_NEWPID, Unshareflags: namespace &^ syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	t.Logf("the output in the namespace:\n%s", out)
	if err != nil {
		t.Errorf("a namespace: %v", err)
	}
	return false
}

// SmallDisk mounts an empty file system of 256 KiB at dir, until the test ends.
func SmallDisk(t *testing.T, dir string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("lbtest", dir, "tmpfs", 0, "size=256k,mode=755"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
}

// ReadOnly mounts a directory on itself so that nothing in it can be written. What is open for writing stays open.
func ReadOnly(t *testing.T, dir string) (repair func()) {
	t.Helper()
	err := syscall.Mount(dir, dir, "", syscall.MS_BIND, "")
	if err == nil {
		err = syscall.Mount("", dir, "", syscall.MS_REMOUNT|syscall.MS_BIND|syscall.MS_RDONLY, "")
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	}
}

// Fill takes all that is free at dir.
func Fill(t *testing.T, dir string) (free func()) {
	t.Helper()
	path := filepath.Join(dir, "fill")
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	for chunk := make([]byte, 4096); err == nil; {
		_, err = file.Write(chunk)
	}
	if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, io.ErrShortWrite) {
		t.Fatal(err)
	}
	_ = file.Close() // As full as it gets.
	return func() {
		if err := os.Remove(path); err != nil {
			t.Error(err)
		}
	}
}
