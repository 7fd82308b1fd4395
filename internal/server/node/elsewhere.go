package node

import (
	"sync"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/registry"
)

// An lbsync may report in another directory than the default. Commands are told that by a flag; a node has to search its keys. These are the
// times for which a result is used.
const (
	searchPeriod     = time.Second
	pageSearchPeriod = 10 * time.Second
)

// elsewhere has the other directories of reports. It is safe for concurrent use.
type elsewhere struct {
	mu       sync.Mutex
	dirs     []string
	searched time.Time
}

func (e *elsewhere) get(store *registry.Store, maxAge time.Duration) []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.searched) > maxAge {
		e.dirs, e.searched = snapshot.ReportDirs(store, dirs.Reports), time.Now()
	}
	return e.dirs
}

func (n *Node) reportsElsewhere() []string { return n.elsewhere.get(n.store, searchPeriod) }
