package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// presenceInterval is how often an idle journal checks that its files are in place.
const presenceInterval = time.Second

// presence detects that the journal was deleted, moved or replaced. Writes and syncs to its open files still succeed then, but the next
// start does not find them.
type presence struct {
	fs vfs.FS

	mu       sync.Mutex // held during a check, so that Pebble cannot retire the log that is being checked
	dir, log knownFile
}

// A knownFile is a path and the inode that it had. The journal keeps the file open, so the number is not reused.
type knownFile struct {
	path  string // empty for none
	inode uint64
}

// record remembers the file that is at a path now.
func (p *presence) record(into *knownFile, path string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	*into = knownFile{}
	if inode, err := p.inode(path); err == nil {
		*into = knownFile{path, inode}
	}
}

// check returns an error if a file is certainly gone. Other failures, such as a file server's time-out, are no evidence of that.
func (p *presence) check() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range []knownFile{p.dir, p.log} {
		if f.path == "" {
			continue
		}
		inode, err := p.inode(f.path)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || err == nil && inode != f.inode {
			return fmt.Errorf(`%s was deleted, moved or replaced; save the entries with "registry backup"`, f.path)
		}
	}
	return nil
}

// inode returns 0 on a file system that has none.
func (p *presence) inode(path string) (uint64, error) {
	info, err := p.fs.Stat(path)
	if err != nil {
		return 0, err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Ino, nil
	}
	return 0, nil
}

// checkPresence fails the journal if its files are gone.
func (db *DB) checkPresence() error {
	err := db.presence.check()
	if err == nil {
		return nil
	}
	db.faults.fail(err)
	return db.faults.now()
}

// watchPresence checks the files until the journal closes or they are gone.
func (db *DB) watchPresence() {
	tick := time.NewTicker(presenceInterval)
	defer tick.Stop()
	for db.checkPresence() == nil {
		select {
		case <-tick.C:
		case <-db.closing:
			return
		}
	}
}
