// Package procs lists the processes of this machine. Drivers use it to see whether a reload has worked.
//
// It reads /proc. If there is no /proc, or if processes are hidden (in another PID namespace, or by hidepid), they are
// missing in the list. This is not an error.
package procs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"rollcall/internal/base/sleep"
)

// A Process is one running process.
type Process struct {
	PID, Parent int
	// Name is the name of the executable, at most 15 bytes of it.
	Name string
	// Title is the command line, which a process may have rewritten.
	Title string
	// Handled is the signals that the process handles: bit 0 is signal 1.
	Handled uint64
}

// List returns the visible processes. A process that ends during the call may be missing.
func List() []Process { return Named(nil) }

// Named returns the visible processes whose names match; nil matches all. It reads little of the others.
func Named(match func(name string) bool) []Process {
	return list(func(dir string) bool { return match == nil || match(strings.TrimSuffix(readStart(dir+"/comm"), "\n")) })
}

// Titled returns the visible processes whose titles begin with a word. It reads little of the others.
func Titled(word string) []Process {
	return list(func(dir string) bool { return strings.HasPrefix(readStart(dir+"/cmdline"), word) })
}

func list(match func(dir string) bool) []Process {
	entries, _ := os.ReadDir("/proc") // Without it, no process is visible.
	var all []Process
	for _, e := range entries {
		dir := "/proc/" + e.Name()
		if first := e.Name()[0]; first < '0' || first > '9' || !match(dir) {
			continue
		}
		if p, ok := read(dir); ok {
			all = append(all, p)
		}
	}
	return all
}

// readStart returns the first 64 bytes of a process's file; empty if it has ended. It takes a third of the system calls of [os.ReadFile].
func readStart(path string) string {
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer func() { _ = syscall.Close(fd) }() // It was only read.
	var start [64]byte
	n, _ := syscall.Read(fd, start[:])
	return string(start[:max(n, 0)])
}

// IsSuspended reports whether a visible process with this id and name is stopped by a signal.
func IsSuspended(pid int, name string) bool {
	stat, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat") // Then it is not visible.
	return strings.Contains(string(stat), " ("+name+") T ")
}

// Users returns the effective user IDs of the visible ones among some processes.
func Users(pids []int) (users []uint32) {
	for _, pid := range pids {
		status, _ := os.ReadFile(Process{PID: pid}.path("status")) // Then it is not visible.
		_, ids, _ := strings.Cut(string(status), "\nUid:")
		var realID, effectiveID uint32
		if _, err := fmt.Sscan(ids, &realID, &effectiveID); err == nil && !slices.Contains(users, effectiveID) {
			users = append(users, effectiveID)
		}
	}
	return users
}

func read(dir string) (Process, bool) {
	stat, err := os.ReadFile(filepath.Join(dir, "stat"))
	if err != nil {
		return Process{}, false
	}
	title, err := os.ReadFile(filepath.Join(dir, "cmdline"))
	if err != nil {
		return Process{}, false
	}
	p, ok := parseStat(string(stat))
	p.Title = strings.TrimRight(strings.ReplaceAll(string(title), "\x00", " "), " ")
	return p, ok
}

// parseStat reads "PID (NAME) STATE PARENT ...", where the 32nd field after the name is the signals that the process handles. The
// name may itself hold parentheses. A zombie does not count.
func parseStat(stat string) (Process, bool) {
	head, rest, ok := strings.CutLast(stat, ") ")
	pid, name, found := strings.Cut(head, " (")
	fields := strings.Fields(rest)
	if !ok || !found || len(fields) < 32 || fields[0] == "Z" {
		return Process{}, false
	}
	id, err := strconv.Atoi(pid)
	if err != nil {
		return Process{}, false
	}
	parent, err := strconv.Atoi(fields[1])
	if err != nil {
		return Process{}, false
	}
	handled, err := strconv.ParseUint(fields[31], 10, 64)
	return Process{PID: id, Parent: parent, Name: name, Handled: handled}, err == nil
}

const (
	// awaitTimeout is longer than HAProxy and nginx try to bind a port that is taken; nginx tries five times every 500
	// ms.
	awaitTimeout = 4 * time.Second
	// awaitInterval is the pause between two calls.
	awaitInterval = 20 * time.Millisecond
)

// Await calls seen repeatedly until it returns true. It returns false if ctx ends first, or after the time that a
// balancer needs to replace its processes.
func Await(ctx context.Context, seen func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	for !seen() {
		if !sleep.For(ctx, awaitInterval) {
			return false
		}
	}
	return true
}
