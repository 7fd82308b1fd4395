package configfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"rollcall/internal/base/child/childtest"
)

func TestLock(t *testing.T) {
	f := diskFile{path: filepath.Join(t.TempDir(), "x.cfg")}
	release, err := f.lock()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.lock(); !errors.Is(err, ErrLocked) {
		t.Errorf("the second: %v", err)
	}
	release()
	if release, err = f.lock(); err != nil {
		t.Fatal(err)
	}
	release()
	if err := os.Remove(filepath.Dir(f.path) + "/.x.cfg.rollcall-lock"); err != nil {
		t.Error(err)
	}
	if release, err = (diskFile{path: "/proc/no/such/dir/x.cfg"}).lock(); err != nil {
		t.Errorf("a directory that cannot be written: %v", err)
	}
	release()
}

// A reload releases the lock and takes it again, while the process may be starting a checker or a balancer.
func TestLockIsReleasedWhileForking(t *testing.T) {
	f := diskFile{path: filepath.Join(t.TempDir(), "x.cfg")}
	childtest.KeepForking(t)
	for range 20_000 {
		release, err := f.lock()
		if err != nil {
			t.Fatal(err)
		}
		release()
	}
}
