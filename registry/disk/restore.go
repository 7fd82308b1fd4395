package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"rollcall/registry"
)

// ErrNotEmpty is the error of [Restore] for a directory that is not empty.
var ErrNotEmpty = errors.New("data directory is not empty")

// Restore makes a data directory for a node that continues after the given index, with a journal
// of what fill puts into it. It makes the directory if need be; the directory must be empty. It
// reads the journal back as a node would, and gives it its final name last, so that a journal
// with that name is complete.
func Restore(dir string, index uint64, o Options, fill func(put func([]registry.Change) error) error) error {
	if err := CheckEmpty(dir); err != nil {
		return err
	}
	bound, err := OpenIndexBound(dir, 0)
	if err != nil {
		return err
	}
	defer bound.Close()
	if err := CheckEmpty(dir); err != nil { // another process may have filled it before the lock
		return err
	}
	if err := restore(dir, o, func(db *pebble.DB, failed <-chan struct{}) error {
		if err := fillJournal(db, failed, fill); err != nil {
			return err
		}
		if err := readBack(dir, db, index); err != nil {
			return err
		}
		return bound.Raise(index)
	}); err != nil {
		return errors.Join(err, removeAll(filepath.Join(dir, dbDir+".new"), bound.path))
	}
	return replaceSynced(vfs.Default, filepath.Join(dir, syncedFile), "1\n")
}

// CheckEmpty tells whether [Restore] can use a directory: it does not exist, or holds nothing but
// what a file system or an interrupted Restore has left.
func CheckEmpty(dir string) error {
	files, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = f.Name()
	}
	empty := []string{"lost+found", lockFile}
	if slices.Contains(names, dbDir+".new") {
		empty = append(empty, dbDir+".new", indexFile, indexFile+".new")
	}
	for _, name := range names {
		if !slices.Contains(empty, name) {
			return fmt.Errorf("%s: %w: it contains %s", dir, ErrNotEmpty, name)
		}
	}
	return nil
}

func removeAll(paths ...string) error {
	var errs []error
	for _, path := range paths {
		errs = append(errs, os.RemoveAll(path))
	}
	return errors.Join(errs...)
}

// restore calls create in a goroutine of its own, because the database may not return when the
// disk fails. The journal has no log: an incomplete one is of no use, and a log on a full disk
// would end the process.
func restore(dir string, o Options, fill func(db *pebble.DB, failed <-chan struct{}) error) error {
	if o.fs == nil {
		o.fs = vfs.Default
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	db := &DB{dir: dir, faults: newFaults(o.Log), cache: pebble.NewCache(cacheBytes)}
	defer db.cache.Unref()
	options := db.options(o)
	options.DisableWAL, options.FS = true, untilFailure{options.FS, db.faults.failed}
	options.EventListener.BackgroundError = db.faults.fail
	made := make(chan error, 1)
	go func() {
		made <- create(dir, options, func(p *pebble.DB) error { return fill(p, db.faults.failed) })
	}()
	var err error
	select {
	case err = <-made:
	case <-db.faults.failed:
		select {
		case err = <-made:
		case <-time.After(troubledCloseTimeout):
			err = errDiskFailed
		}
	}
	if errors.Is(err, errDiskFailed) {
		return fmt.Errorf("data directory: %w", errors.Unwrap(db.faults.now())) // without the advice to a node
	}
	return err
}

// untilFailure creates no files once the disk has failed. The database retries its writes, even while its directory is being removed.
type untilFailure struct {
	vfs.FS
	failed <-chan struct{}
}

func (u untilFailure) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	select {
	case <-u.failed:
		return nil, errDiskFailed
	default:
		return u.FS.Create(name, category)
	}
}

// fillJournal makes one numbered commit of all that fill puts. It gives up when the disk fails.
func fillJournal(db *pebble.DB, failed <-chan struct{}, fill func(put func([]registry.Change) error) error) error {
	put := func(changes []registry.Change) error {
		b := db.NewBatch()
		for _, c := range changes {
			_ = b.Set(c.Key, c.Value, nil) // a batch takes everything
		}
		return errors.Join(db.Apply(b, pebble.NoSync), b.Close())
	}
	if err := fill(put); err != nil {
		return err
	}
	if err := db.Set(numberKey, binary.BigEndian.AppendUint64(nil, 1), pebble.NoSync); err != nil {
		return err
	}
	flushed, err := db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-failed:
		return errDiskFailed
	}
}

// errDiskFailed ends the making of a journal. The reason is in faults.
var errDiskFailed = errors.New("the disk has failed")

// readBack attaches a store to the journal.
func readBack(dir string, db *pebble.DB, index uint64) error {
	return registry.New(registry.Options{AfterIndex: index}).Attach(incomplete{dir, db})
}

// incomplete is a journal that is being made. It can only be loaded.
type incomplete struct {
	dir string
	db  *pebble.DB
}

func (u incomplete) Load(visit func(key, value []byte) error) error { return load(u.dir, u.db, visit) }
func (u incomplete) Commit([]registry.Change, bool) error           { return errIncomplete }
func (u incomplete) Err() error                                     { return errIncomplete }
func (u incomplete) Failed() <-chan struct{}                        { return nil }
func (u incomplete) Refusing() <-chan struct{}                      { return nil }

var errIncomplete = errors.New("the journal is incomplete")
