package lbsyncd

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"rollcall/internal/base/lastgood"
	"rollcall/internal/base/stall"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/config"
)

// The directories of the package. "registry join --root" has them below another directory.
const (
	packageSettings = "/etc/rollcall/"
	packageState    = "/var/lib/rollcall/lbsync"
)

// A home is the directory in which a packaged lbsync keeps its last good settings and, without a state_dir, its state. It follows from the
// path of lbsync.yaml alone, because that file may be invalid. It is empty for an lbsync that has none.
type home string

// homeOf returns the home for an lbsync.yaml. A pod has none: invalid settings must stop its rollout.
func homeOf(path string) home {
	path, err := filepath.Abs(path)
	if err != nil || isPod() {
		return ""
	}
	name := filepath.Base(path) + "." + reports.ValueHash(path)
	if root, _, found := strings.Cut(path, packageSettings); found {
		if _, err := os.Stat(filepath.Dir(root + packageState)); err == nil {
			return home(filepath.Join(root+packageState, name))
		}
	}
	for _, dir := range filepath.SplitList(os.Getenv("STATE_DIRECTORY")) { // A drop-in may give the unit another file.
		if strings.HasSuffix(dir, packageState) {
			return home(filepath.Join(dir, name))
		}
	}
	return ""
}

func isPod() bool { return os.Getenv("KUBERNETES_SERVICE_HOST") != "" }

// openHome creates and locks the home for an lbsync.yaml. It returns none if this user cannot use it, or another lbsync has it.
func openHome(path string, log *slog.Logger) (h home, unlock func()) {
	h = homeOf(path)
	if h == "" {
		return "", func() {}
	}
	unlock, err := h.lock()
	if err != nil {
		log.Info("running without a directory for the last good settings", "directory", string(h), "error", err)
		return "", func() {}
	}
	return h, unlock
}

func (h home) lock() (unlock func(), err error) {
	if err := os.MkdirAll(string(h), 0o750); err != nil {
		return nil, err
	}
	if err := h.checkAccess(); err != nil {
		return nil, err
	}
	dir, err := os.Open(string(h))
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) { // A file system that cannot lock is still of use.
		return nil, errors.Join(errors.New("another lbsync uses it"), dir.Close())
	}
	return func() {
		_ = syscall.Flock(int(dir.Fd()), syscall.LOCK_UN) // Close alone leaves the lock with a child between fork and exec.
		_ = dir.Close()
	}, nil
}

func (h home) checkAccess() error { return unix.Access(string(h), unix.R_OK|unix.W_OK|unix.X_OK) }

// SavedState lets a single round use the state that a packaged lbsync has saved for an lbsync.yaml. It creates nothing.
func SavedState(path string) config.Option {
	return func(c *config.Config) {
		if h := homeOf(path); h.checkAccess() == nil {
			c.DefaultStateDir = string(h)
		}
	}
}

func (h home) settingsFile() string { return filepath.Join(string(h), "last-good.yaml") }

// lastGood returns the latest lbsync.yaml that was in use.
func (h home) lastGood() ([]byte, error) {
	if h == "" {
		return nil, fs.ErrNotExist
	}
	return lastgood.Read(h.settingsFile())
}

// saveLastGood keeps a copy of lbsync.yaml.
func (h home) saveLastGood(text []byte) error {
	if h == "" {
		return nil
	}
	defer stall.Enable()() // No syncer runs now, and the next one must not wait for the disk.
	return stall.Save(h.settingsFile(), func() error { return lastgood.Save(h.settingsFile(), text) })
}
