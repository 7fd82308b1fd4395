package main

import (
	"bufio"
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// The command finds out by itself that it writes to a terminal.
func TestStandardOutputIsATerminal(t *testing.T) {
	t.Parallel()
	base, _ := importTarget(t, nil)
	put(t, base, "/a value=%1b%5b2J")
	screen, stdout := openTerminal(t)
	env := testEnv([]string{"get", "/a", "--endpoints", base})
	env.stdout = stdout
	if code := run(t.Context(), env); code != 0 {
		t.Fatal(code)
	}
	if line, err := bufio.NewReader(screen).ReadString('\n'); line != "\\x1b[2J\r\n" {
		t.Errorf("the terminal gets %q, %v", line, err)
	}
}

// openTerminal returns both ends of a pseudo-terminal.
func openTerminal(t *testing.T) (screen, device *os.File) {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { screen.Close() })
	number, err := unix.IoctlGetInt(int(screen.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	device, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { device.Close() })
	return screen, device
}
