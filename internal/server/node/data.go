package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/base/atomicfile"
	"rollcall/metrics"
	"rollcall/registry"
	"rollcall/registry/disk"
	"rollcall/registry/httpapi"
)

const (
	// indexRoom is how far the bound on disk is set above the indexes: four seconds of half a million changes each. After a crash the
	// indexes go on from the bound, up to half an hour ahead of the clock.
	indexRoom = 2_000_000
	// notableIndexLead is how far the indexes of a node that starts are ahead of its clock if only a wrong clock explains it.
	notableIndexLead = 24 * time.Hour

	// flushTimeout is how long a node that stops waits for its last changes to reach the disk.
	flushTimeout = 5 * time.Second
	// troubledFlushTimeout is flushTimeout for a disk that is in trouble already.
	troubledFlushTimeout = time.Second
)

// data is a node's data directory. A nil one is none: then nothing is kept.
type data struct {
	dir     string
	indexes *disk.IndexBound
	db      journal
	ended   *registry.Store // whose last changes are on disk; nil before
	metrics *metrics.Disk
	log     *slog.Logger
}

// A journal is a [disk.DB]. With that type in a field of the node, each importing package would compile Pebble's generic code again.
type journal interface {
	registry.Journal
	Err() error
	Close() error
}

// openData opens the data directory of a configuration, nil if it has none.
func openData(cfg *Config, log *slog.Logger) (_ *data, err error) {
	if cfg.DataDir == "" {
		log.Info("no --data-dir: data is kept in memory only, and keys without a TTL are lost when the node stops")
		return nil, nil //nolint:nilnil // a nil *data is none
	}
	d := &data{dir: cfg.DataDir, metrics: metrics.NewDisk(), log: log}
	if d.indexes, err = disk.OpenIndexBound(d.dir, indexRoom); err != nil {
		return nil, err
	}
	if err := d.openJournal(cfg); err != nil {
		return nil, errors.Join(err, d.indexes.Close())
	}
	return d, nil
}

// openJournal opens the journal, an empty one if all is to come from other nodes.
func (d *data) openJournal(cfg *Config) error {
	if cfg.Resync || d.isResyncing() {
		if len(cfg.Gossip.Join) == 0 {
			return fmt.Errorf("data directory %s: an unfinished resync needs other nodes; start with --join, or restore a backup into an empty directory",
				d.dir)
		}
		if err := disk.SetAside(d.dir); err != nil {
			return err
		}
		d.log.Warn("resyncing all data from the other nodes; this node serves requests when that is complete", "data_dir", d.dir)
	}
	db, err := disk.Open(d.dir, disk.Options{Log: d.log, ObserveCommit: d.metrics.Observe})
	if err != nil {
		return err
	}
	d.db = db
	d.metrics.Watch(db.Stats)
	return nil
}

// attach gives the store what the journal holds.
func (d *data) attach(store *registry.Store) error {
	if d == nil {
		return nil
	}
	began := time.Now()
	if err := store.Attach(d.db); err != nil {
		return err
	}
	if stats := store.Stats(); stats.Files+stats.Dirs > 0 {
		d.log.Info("state restored from disk", "entries", stats.Files, "leases", stats.Leases, "took", time.Since(began).Round(time.Millisecond).String())
	}
	if err := d.loadHistory(store); err != nil {
		d.log.Warn("failed to load the saved history; some watches must list again", "error", err)
	}
	index := store.Index()
	if ahead, _ := registry.IndexAhead(index, time.Now()); ahead > notableIndexLead {
		d.log.Warn("the clock was ahead in a previous run or is behind now; indexes continue from the highest one, so no action is needed",
			"ahead", ahead.Round(time.Hour).String(), "index", index)
	}
	return d.indexes.Raise(index)
}

// historyFile is what a run that has ended in good order leaves to the next, so that watches resume.
const historyFile = "history"

func (d *data) loadHistory(store *registry.Store) error {
	history, err := os.ReadFile(filepath.Join(d.dir, historyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return store.LoadHistory(history)
}

// saveHistory does not wait for a disk that hangs.
func (d *data) saveHistory() error {
	history, err := d.ended.SaveHistory()
	if err != nil {
		return err
	}
	saved := make(chan error, 1)
	go func() { saved <- atomicfile.WriteBytes(filepath.Join(d.dir, historyFile), history) }()
	select {
	case err := <-saved:
		return err
	case <-time.After(flushTimeout):
		return fmt.Errorf("the disk has not responded for %v", flushTimeout)
	}
}

// raise writes a higher index bound to disk at once, so that indexes do not go back after a crash.
func (d *data) raise(index uint64) {
	if d == nil {
		return
	}
	if err := d.indexes.Raise(index); err != nil {
		d.log.Warn("failed to write the index bound", "error", err)
	}
}

// run keeps the store on disk until the context ends, and then for as long as its last
// changes take.
func (d *data) run(ctx context.Context, store *registry.Store) {
	if d == nil {
		return
	}
	if err := os.Remove(filepath.Join(d.dir, historyFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("failed to remove the saved history", "error", err)
	}
	kept := make(chan error, 1)
	go func() { kept <- store.Persist(ctx) }()
	d.indexes.Run(ctx, store.Index, d.log)
	wait := flushTimeout
	if d.db.Err() != nil {
		wait = troubledFlushTimeout
	}
	select {
	case err := <-kept:
		if err == nil { // the journal has logged the error
			d.ended = store
		}
	case <-time.After(wait): // closing the journal returns the error
	}
}

// isResyncing reports whether a resync has begun and not ended: the directory does not hold the whole state then.
func (d *data) isResyncing() bool { return d != nil && disk.IsResyncing(d.dir) }

// endResync notes that the store has what the other nodes have, once that is on disk, too.
func (d *data) endResync(ctx context.Context, store *registry.Store) {
	if !d.isResyncing() {
		return
	}
	err := store.Flush(ctx)
	if err == nil {
		err = disk.EndResync(d.dir)
	}
	if err != nil {
		d.log.Warn("failed to complete the resync; it restarts at the next start", "error", err)
		return
	}
	d.log.Info("resync complete; the damaged data is in db.damaged and can be removed")
}

// checks are the health checks of the disk.
func (d *data) checks() []httpapi.Check {
	if d == nil {
		return nil
	}
	return []httpapi.Check{{Name: "disk", Fail: d.db.Err}}
}

// collectors are the metrics of the directory.
func (d *data) collectors() []prometheus.Collector {
	if d == nil {
		return nil
	}
	return []prometheus.Collector{d.metrics}
}

// close closes the journal and unlocks the directory.
func (d *data) close() error {
	if d == nil {
		return nil
	}
	err := d.db.Close()
	if err == nil && d.ended != nil {
		if err := d.saveHistory(); err != nil {
			d.log.Warn("failed to save the history; some watches must list again", "error", err)
		}
	}
	return errors.Join(err, d.indexes.Close())
}
