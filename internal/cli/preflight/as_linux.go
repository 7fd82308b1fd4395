package preflight

import (
	"errors"
	"fmt"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"
)

// as runs f on a thread with the identity of a user and a working directory, so that the kernel decides what f may open. A nil user and an
// empty directory stay as they are. The rest of the process is not affected.
func as(a *account, dir string, f func() error) error {
	result := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // It is never unlocked, so no other goroutine gets the thread.
		if err := become(a, dir); err != nil {
			result <- fmt.Errorf("%w: %w", errCannotSwitch, err)
			return
		}
		result <- f()
	}()
	return <-result
}

func become(a *account, dir string) error {
	if dir != "" && unix.Unshare(unix.CLONE_FS) == nil { // Containers may forbid it. That only matters for relative paths.
		if err := unix.Chdir(dir); err != nil {
			return err
		}
	}
	if a == nil {
		return nil
	}
	var ids []int
	for _, text := range append([]string{a.uid, a.gid}, a.groups...) {
		id, err := strconv.Atoi(text)
		if err != nil {
			return errors.New("unknown group " + text)
		}
		ids = append(ids, id)
	}
	// These calls change one thread. Those of package syscall would change all.
	if err := unix.Setgroups(ids[1:]); err != nil {
		return err
	}
	for _, call := range [][2]uintptr{{unix.SYS_SETRESGID, uintptr(ids[1])}, {unix.SYS_SETRESUID, uintptr(ids[0])}} {
		if _, _, errno := unix.RawSyscall(call[0], call[1], call[1], call[1]); errno != 0 {
			return errno
		}
	}
	return nil
}
