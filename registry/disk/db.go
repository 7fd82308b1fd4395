package disk

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"rollcall/registry"
)

const dbDir = "db"

// The database's own limits. Its content is in memory anyway. It is read only when it is opened
// and for a backup, so it needs almost no cache.
const (
	cacheBytes    = 8 << 20
	memTableBytes = 1 << 20
	maxOpenFiles  = 256
)

// numberKey holds the number of the latest commit. No key of the journal begins with this byte.
var numberKey = []byte{0}

// Options configure a [DB]. The zero value is ready to use.
type Options struct {
	// Log is told when the disk begins to fail and when it works again; nil discards that.
	Log *slog.Logger
	// ObserveCommit is called with the time that each synced commit took. It may be nil.
	ObserveCommit func(time.Duration)

	fs vfs.FS // tests; nil is the system's
}

// DB is the journal of a node in its data directory. While the disk fails, commits wait, see
// [DB.Err]. A failing disk never ends the process.
type DB struct {
	pebble  *pebble.DB
	dir     string
	faults  *faults
	observe func(time.Duration)
	cache   *pebble.Cache

	presence presence

	closing chan struct{} // closed when commits are refused

	busy   sync.Mutex // held during a commit, which may never return
	number uint64     // of the latest commit
	synced *syncedCommit
}

// Open opens the journal in a data directory, which an [IndexBound] must have locked. It makes an
// empty journal if there was none. It fails with [ErrDamaged] if acknowledged writes are missing.
func Open(dir string, o Options) (*DB, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.fs == nil {
		o.fs = vfs.Default
	}
	db := &DB{
		dir: dir, faults: newFaults(o.Log), observe: o.ObserveCommit, cache: pebble.NewCache(cacheBytes),
		closing: make(chan struct{}), presence: presence{fs: o.fs},
	}
	defer db.cache.Unref() // the database keeps its own reference
	opened := make(chan error, 1)
	go func() { opened <- db.open(o) }()
	select {
	case err := <-opened:
		if err != nil {
			return nil, err
		}
	case <-db.faults.failed: // open may never return
	}
	if err := db.faults.stuck(); err != nil {
		return nil, damaged(dir, err)
	}
	if err := db.faults.now(); err != nil {
		return nil, errors.Join(damaged(dir, err), db.pebble.Close(), db.synced.close())
	}
	db.faults.arm()
	go db.watchPresence()
	return db, nil
}

func (db *DB) open(o Options) (err error) {
	options := db.options(o)
	if err := prepare(db.dir, options); err != nil {
		return err
	}
	options.EventListener.WALCreated = func(i pebble.WALCreateInfo) { db.presence.record(&db.presence.log, i.Path) }
	if db.pebble, err = pebble.Open(filepath.Join(db.dir, dbDir), options); err != nil {
		return damaged(db.dir, err)
	}
	db.presence.record(&db.presence.dir, filepath.Join(db.dir, dbDir))
	if db.number, err = db.readNumber(); err == nil {
		db.synced, err = openSyncedCommit(o.fs, db.dir, db.number)
	}
	if err != nil {
		return errors.Join(err, db.pebble.Close())
	}
	return nil
}

func (db *DB) options(o Options) *pebble.Options {
	return &pebble.Options{
		FS:                 retryFS{o.fs, db.faults},
		FormatMajorVersion: pebble.FormatWALSyncChunks,
		Cache:              db.cache,
		MemTableSize:       memTableBytes,
		MaxOpenFiles:       maxOpenFiles,
		Logger:             pebbleLog{o.Log, db.faults},
		EventListener: &pebble.EventListener{
			DataCorruption: func(i pebble.DataCorruptionInfo) {
				db.faults.corrupt(fmt.Errorf("%w: %s: %w", ErrDamaged, i.Path, i.Details))
			},
			BackgroundError: func(err error) {
				o.Log.Warn("journal", "text", fmt.Sprintf("background error: %v", err))
				db.faults.background(err)
			},
		},
	}
}

// readNumber returns the number of the latest commit, 0 if there was none.
func (db *DB) readNumber() (uint64, error) {
	value, closer, err := db.pebble.Get(numberKey)
	if errors.Is(err, pebble.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, damaged(db.dir, err)
	}
	defer closer.Close()
	if len(value) != 8 {
		return 0, damaged(db.dir, errors.New("invalid latest commit number"))
	}
	return binary.BigEndian.Uint64(value), nil
}

// Load calls visit for all keys in order.
func (db *DB) Load(visit func(key, value []byte) error) error {
	return load(db.dir, db.pebble, visit)
}

func load(dir string, from pebble.Reader, visit func(key, value []byte) error) error {
	it, err := from.NewIter(nil)
	if err != nil {
		return damaged(dir, err)
	}
	for ok := it.First(); ok; ok = it.Next() {
		if bytes.Equal(it.Key(), numberKey) {
			continue
		}
		if err := visit(it.Key(), it.Value()); err != nil {
			return errors.Join(damaged(dir, err), it.Close())
		}
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return damaged(dir, err)
	}
	return nil
}

// Commit makes all changes or none. While the disk does not answer, it does not return. After the
// disk has failed for good it never returns, see [DB.Failed].
func (db *DB) Commit(changes []registry.Change, sync bool) error {
	if err := db.refusal(); err != nil {
		return err // a commit would never return
	}
	db.busy.Lock()
	defer db.busy.Unlock()
	if err := db.refusal(); err != nil {
		return err
	}
	b := db.pebble.NewBatch()
	for _, c := range changes {
		if c.Value == nil {
			_ = b.Delete(c.Key, nil) // a batch accepts everything
		} else {
			_ = b.Set(c.Key, c.Value, nil)
		}
	}
	number := db.number + 1
	_ = b.Set(numberKey, binary.BigEndian.AppendUint64(nil, number), nil)
	db.faults.start()
	err := db.apply(b)
	if err == nil {
		err = db.checkPresence()
	}
	if took := db.faults.finish(); sync && db.observe != nil {
		db.observe(took)
	}
	if err != nil {
		return err
	}
	db.number = number
	if sync {
		db.synced.note(number)
	}
	return nil
}

// refusal returns why commits are refused, nil if they are not.
func (db *DB) refusal() error {
	select {
	case <-db.closing:
		return errClosed
	default:
		return db.faults.stuck()
	}
}

// apply always syncs. Without that Pebble keeps the last commits in memory until there are 32 KiB of them, and a killed process
// loses them.
func (db *DB) apply(b *pebble.Batch) error {
	err := db.pebble.Apply(b, pebble.Sync)
	if err != nil {
		db.faults.fail(err)
	}
	return errors.Join(err, b.Close())
}

// Failed is closed when the journal can keep nothing more.
func (db *DB) Failed() <-chan struct{} { return db.faults.failed }

// Refusing returns a channel that is closed while the disk refuses writes.
func (db *DB) Refusing() <-chan struct{} { return db.faults.refusal() }

// Stats are the figures of a journal.
type Stats struct {
	Err   error  // as [DB.Err]
	Bytes uint64 // size of its files
}

// Stats returns the current figures.
func (db *DB) Stats() Stats { return Stats{Err: db.Err(), Bytes: db.pebble.Metrics().DiskSpaceUsage()} }

// Err returns what is wrong with the disk now, nil if nothing is.
func (db *DB) Err() error { return db.faults.now() }

const (
	// closeTimeout bounds how long Close waits for the disk.
	closeTimeout = 5 * time.Second
	// troubledCloseTimeout is closeTimeout for a disk that already has a fault.
	troubledCloseTimeout = time.Second
)

// errClosed is the error of commits after Close.
var errClosed = errors.New("the journal is closed")

// Close ends the journal. A Commit that the disk blocks does not return, and later ones fail.
// Acknowledged writes are on disk, even if Close fails.
func (db *DB) Close() error {
	trouble, wait := db.Err(), closeTimeout
	if trouble != nil {
		wait = troubledCloseTimeout
	}
	done := make(chan error, 1)
	close(db.closing)
	go func() {
		db.busy.Lock() // never unlocked: nothing is committed after this
		done <- errors.Join(db.pebble.Close(), db.synced.close())
	}()
	var err error
	select {
	case err = <-done:
	case <-time.After(wait):
		err = fmt.Errorf("the disk has not responded for %v", wait)
	}
	db.faults.end()
	if err = cmp.Or(trouble, err); err != nil {
		return fmt.Errorf("failed to close data directory %s cleanly: %w", db.dir, err)
	}
	return nil
}

// pebbleLog writes the database's log.
type pebbleLog struct {
	log    *slog.Logger
	faults *faults
}

func (l pebbleLog) Infof(format string, args ...any) {
	l.log.Debug("journal", "text", fmt.Sprintf(format, args...))
}

func (l pebbleLog) Errorf(format string, args ...any) {
	l.log.Warn("journal", "text", fmt.Sprintf(format, args...))
}

// Fatalf must not return. It blocks its goroutine, so that the rest of the process can go on.
func (l pebbleLog) Fatalf(format string, args ...any) {
	l.faults.fail(fmt.Errorf(format, args...))
	select {}
}
