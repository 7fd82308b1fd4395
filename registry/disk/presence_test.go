package disk

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// No commit succeeds that the next start would not find.
func TestFilesAreGone(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(dir string) error{
		"deleted": os.RemoveAll,
		"moved":   func(dir string) error { return os.Rename(dir, dir+".old") },
		"replaced by a copy": func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.CopyFS(dir, os.DirFS(dir+".old")))
		},
		"logs cleaned up": func(dir string) error {
			logs, err := filepath.Glob(filepath.Join(dir, dbDir, "*.log"))
			for _, log := range logs {
				err = errors.Join(err, os.Remove(log))
			}
			return err
		},
	} {
		for _, load := range []string{"idle", "busy"} {
			t.Run(name+", "+load, func(t *testing.T) {
				t.Parallel()
				dir := filepath.Join(t.TempDir(), "data")
				if err := os.Mkdir(dir, 0o700); err != nil {
					t.Fatal(err)
				}
				db := mustOpen(t, dir)
				defer db.Close()
				db.pebble.TestOnlyWaitForCleaning() // Otherwise Pebble may delete a file while it is being copied.
				if err := lose(dir); err != nil {
					t.Fatal(err)
				}
				if load == "idle" {
					waitFor(t, "the fault shows", func() bool { return db.Err() != nil })
				}
				if err := <-commitLater(db, "1"); err == nil || !strings.Contains(err.Error(), "deleted, moved or replaced") {
					t.Errorf("commit: %v", err)
				}
			})
		}
	}
}

// Pebble deletes and reuses logs itself.
func TestRetiredLogsAreNoFault(t *testing.T) {
	t.Parallel()
	db := mustOpen(t, t.TempDir())
	first := db.presence.log
	for range 40 {
		if err := <-commitLater(db, strings.Repeat("x", memTableBytes/4)); err != nil {
			t.Fatal(err)
		}
	}
	if first.path == "" || db.presence.log.path == first.path {
		t.Errorf("the log is still %q", first.path)
	}
	if err := db.Close(); err != nil {
		t.Error(err)
	}
}

// A file server that fails to answer has lost nothing.
func TestFailedStatIsNoFault(t *testing.T) {
	t.Parallel()
	db, s, _ := openSick(t, func(op errorfs.Op) error {
		if op.Kind == errorfs.OpStat {
			return syscall.EIO
		}
		return nil
	})
	s.on.Store(true)
	if err := errors.Join(<-commitLater(db, "1"), db.Close()); err != nil {
		t.Error(err)
	}
}
