// Package stall turns a write that hangs into an error, so that its caller can continue with work that needs no disk.
//
// A system call cannot be cancelled. A write that its caller has given up on is overdue: it takes effect when the disk responds again, and
// until then no other write to its path begins. So the writes to a path keep their order, and a stalled disk costs one thread for each path.
// This state belongs to the process, because an overdue write outlives whatever began it.
package stall

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// timeout is how long a caller waits for a write.
	timeout = 2 * time.Second
	// maxTimeout is that on a disk that is known to be slow.
	maxTimeout = 20 * time.Second
	// stalledAfter is how long a write runs before a probe reports it, whether or not its caller still waits.
	stalledAfter = 4 * time.Second
)

// ErrStalled is wrapped by the error for a write that is overdue, or that has not begun because an earlier one is.
var ErrStalled = errors.New("the disk is not responding")

// A write is one kind of operation on a path.
type write struct{ path, op string }

// A job is a write that runs.
type job struct {
	write
	began time.Time
	next  func() error // follows it; nil for nothing
}

var (
	mu      sync.Mutex // guards what follows
	enabled int
	running = map[*job]bool{}
	overdue = map[string]*job{}         // by path
	slow    = map[write]time.Duration{} // how long the latest one took, if that was long
)

// Enable limits the time of writes until disable is called. Otherwise they take as long as they need, which suits a command that has
// nothing else to do.
func Enable() (disable func()) {
	add := func(n int) {
		mu.Lock()
		defer mu.Unlock()
		enabled += n
	}
	add(1)
	return func() { add(-1) }
}

// Do calls f, which does an operation on a path, and which may still run after an error. If the same operation was slow the last time,
// Do waits longer, so that a retry succeeds on a disk that is only slow.
func Do(path, op string, f func() error) error {
	return run(write{path, op}, f, false)
}

// Save is [Do] for a write that replaces all earlier ones and needs no retry: the latest one happens when the disk responds again.
func Save(path string, f func() error) error {
	return run(write{path: path}, f, true)
}

func run(w write, f func() error, isSave bool) error {
	mu.Lock()
	earlier, isLimited, limit := overdue[w.path], enabled > 0, min(max(timeout, 2*slow[w]), maxTimeout)
	if earlier != nil && isSave {
		earlier.next = f
	}
	mu.Unlock()
	switch {
	case earlier != nil:
		return stalled(w.path)
	case !isLimited:
		return f()
	}

	own := &job{write: w, began: time.Now()}
	result := own.start(f, isSave)
	select {
	case err := <-result:
		return err
	case <-time.After(limit):
	}
	mu.Lock()
	defer mu.Unlock()
	if len(result) > 0 {
		return <-result
	}
	overdue[w.path] = own
	return stalled(w.path)
}

func (j *job) start(f func() error, isSave bool) <-chan error {
	mu.Lock()
	defer mu.Unlock()
	running[j] = true
	result := make(chan error, 1)
	go func() {
		err := f()
		mu.Lock()
		defer mu.Unlock()
		delete(slow, j.write)
		if took := time.Since(j.began); !isSave && took > timeout/2 && took < maxTimeout {
			slow[j.write] = took
		}
		result <- err
		j.finishLocked()
	}()
	return result
}

// finishLocked does the writes that have waited, and frees the path.
func (j *job) finishLocked() {
	for j.next != nil {
		f := j.next
		j.next, j.began = nil, time.Now()
		mu.Unlock()
		_ = f() // Its caller has had an error already.
		mu.Lock()
	}
	if delete(running, j); overdue[j.path] == j {
		delete(overdue, j.path)
	}
}

func stalled(path string) error { return fmt.Errorf("%s: %w", filepath.Dir(path), ErrStalled) }

// Overdue returns an error while an operation on a path is overdue.
func Overdue(path, op string) error {
	mu.Lock()
	defer mu.Unlock()
	if j := overdue[path]; j != nil && j.op == op {
		return stalled(path)
	}
	return nil
}

// Probe returns an error if a write below a directory has run for long, or if its file system is frozen. It writes nothing: it removes a
// file that does not exist, which waits for the file system as a write does.
func Probe(dir string) error {
	absent := filepath.Join(dir, ".rollcall-probe")
	if runsBelow(dir, stalledAfter) || errors.Is(Save(absent, func() error { return syscall.Unlink(absent) }), ErrStalled) {
		return stalled(absent)
	}
	return nil
}

// Await waits until no write runs below some directories, and reports whether that was before a deadline.
func Await(deadline time.Time, dirs ...string) bool {
	for time.Now().Before(deadline) {
		if !slices.ContainsFunc(dirs, func(dir string) bool { return runsBelow(dir, 0) }) {
			return true
		}
		time.Sleep(10 * time.Millisecond)
	}
	return false
}

func runsBelow(dir string, atLeast time.Duration) bool {
	mu.Lock()
	defer mu.Unlock()
	for j := range running {
		if below, err := filepath.Rel(dir, j.path); err == nil && filepath.IsLocal(below) && time.Since(j.began) >= atLeast {
			return true
		}
	}
	return false
}
