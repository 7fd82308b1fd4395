// Package child has child processes end with their parent, and waits for the orphans of a container.
package child

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Attributes keep a terminal's Ctrl-C from the child, which is stopped in its turn, and have the kernel end it
// when this process dies without doing so.
func Attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}

// AdoptOrphans has descendants that lose their parent from now on become children of this process, so that it can wait for them.
func AdoptOrphans() {
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // Otherwise the first process waits for them.
}
