package testenv

import (
	"bufio"
	"context"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// A Disk is a file system of a test's own. It is the directory at which that is mounted.
type Disk string

// NewDisk moves the content of a directory to a new file system, which is mounted there until the test ends.
func NewDisk(tb testing.TB, dir string) Disk {
	tb.Helper()
	Root(tb)
	run := func(name string, args ...string) {
		tb.Helper()
		if out, err := exec.CommandContext(context.WithoutCancel(tb.Context()), Program(tb, name), args...).CombinedOutput(); err != nil {
			tb.Fatalf("%s: %v: %s", name, err, out)
		}
	}
	image := filepath.Join(tb.TempDir(), "image")
	run("mkfs.ext4", "-q", "-d", dir, image, "16M")
	run("mount", "-o", "loop", image, dir)
	tb.Cleanup(func() { run("umount", "--lazy", dir) })
	return Disk(dir)
}

// freezeScript thaws when its input ends, or after a time: a killed test cannot exit while it waits for the disk.
const freezeScript = `"$0" --freeze "$1" && echo && timeout 180 cat; "$0" --unfreeze "$1"`

// Freeze makes all writes hang until thaw is called or the test ends.
func (d Disk) Freeze(tb testing.TB) (thaw func()) {
	tb.Helper()
	cmd := exec.CommandContext(context.WithoutCancel(tb.Context()), "setsid", "sh", "-c", freezeScript, Program(tb, "fsfreeze"), string(d))
	in, _ := cmd.StdinPipe() // Start fails, too, without file descriptors.
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	thaw = sync.OnceFunc(func() {
		in.Close()
		if err := cmd.Wait(); err != nil {
			tb.Errorf("thaw %s: %v", d, err)
		}
	})
	tb.Cleanup(thaw)
	if _, err := bufio.NewReader(out).ReadByte(); err != nil {
		tb.Fatalf("freeze %s: %v", d, err)
	}
	return thaw
}
