package disk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// IndexBound keeps an upper bound of a node's indexes in a file. The bound is kept ahead of the
// indexes, so that it is written rarely, and never while nothing is written.
type IndexBound struct {
	path  string
	ahead uint64
	lock  *os.File // locked as long as the IndexBound is open
	fs    vfs.FS   // where the file is written

	mu    sync.Mutex // held while the file is written
	bound uint64     // what the file holds
}

const (
	indexFile = "index"
	lockFile  = "lock"
)

// ErrInUse is the error of OpenIndexBound when another process uses the directory.
var ErrInUse = errors.New("data directory is in use by another node")

// OpenIndexBound reads the bound in a data directory and locks the directory for this process. It
// makes the directory if need be. Ahead is how far the bound is set above the current index. Half
// of it must be more than the node can give out between two checks, 2 s apart.
func OpenIndexBound(dir string, ahead uint64) (*IndexBound, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	lock, err := takeLock(filepath.Join(dir, lockFile))
	if err != nil {
		return nil, err
	}
	m := &IndexBound{path: filepath.Join(dir, indexFile), ahead: ahead, lock: lock, fs: vfs.Default}
	if m.bound, err = readNumber(m.fs, m.path); errors.Is(err, errNoNumber) {
		err = fmt.Errorf("%w; restore it, or remove it and have all clients list again", err)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("index bound: %w", err), m.Close())
	}
	return m, nil
}

// takeLock locks a file until it is unlocked or the process ends.
func takeLock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = ErrInUse
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", filepath.Dir(path), err), f.Close())
	}
	return f, nil
}

// Close unlocks the directory. The IndexBound must not be used after that.
func (m *IndexBound) Close() error {
	// Closing the file alone leaves the lock with a child process that is between fork and exec.
	return errors.Join(syscall.Flock(int(m.lock.Fd()), syscall.LOCK_UN), m.lock.Close())
}

// Bound returns an index that is at least as high as any given out before, 0 if none was.
func (m *IndexBound) Bound() uint64 { return m.bound }

// indexBoundInterval is how often the bound is compared with the index.
const indexBoundInterval = 2 * time.Second

// Run keeps the bound ahead of the current index until the context ends. Then it writes the
// current index itself, because no more are given out. It tries again after a failure, and logs
// the first failure and the recovery. At the end it does not wait for a disk that hangs. Call
// Raise before the node gives out its first index.
func (m *IndexBound) Run(ctx context.Context, current func() uint64, log *slog.Logger) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		m.run(ctx, current, log)
	}()
	<-ctx.Done()
	select {
	case <-ended:
	case <-time.After(troubledCloseTimeout):
		log.Warn("failed to write the index bound at shutdown", "error", fmt.Errorf("the disk has not responded for %v", troubledCloseTimeout))
	}
}

func (m *IndexBound) run(ctx context.Context, current func() uint64, log *slog.Logger) {
	ticker := time.NewTicker(indexBoundInterval)
	defer ticker.Stop()
	for failing := false; ; {
		err := m.Raise(current())
		switch {
		case err != nil && !failing:
			log.Warn("failed to write the index bound; after a crash, indexes may repeat if the clock goes back", "error", err)
		case err == nil && failing:
			log.Info("index bound writes recovered")
		}
		failing = err != nil
		select {
		case <-ticker.C:
		case <-ctx.Done():
			if err := m.lower(current()); err != nil {
				log.Warn("failed to write the index bound at shutdown", "error", err)
			}
			return
		}
	}
}

// Raise writes a new bound if the index has used up half of the distance to the old one, or if the
// old one is so far above that it is of other indexes.
func (m *IndexBound) Raise(index uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.bound >= index+m.ahead/2 && m.bound <= index+m.ahead {
		return nil
	}
	return m.write(index + m.ahead)
}

// lower writes a bound even if it is below the one before.
func (m *IndexBound) lower(index uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.write(index)
}

// write replaces the file so that it has either the old or the new bound, also after a crash.
func (m *IndexBound) write(bound uint64) error {
	if err := writeNumber(m.fs, m.path, bound); err != nil {
		return fmt.Errorf("index bound: %w", err)
	}
	m.bound = bound
	return nil
}
