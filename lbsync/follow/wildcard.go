package follow

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/model/pool"
)

// A Discovery sees all that is below prefixes such as /services/*, through the watch that their services share. That watch waits for its
// functions. The zero value sees nothing.
type Discovery struct {
	// Prefixes are without the wildcard, as in /services.
	Prefixes []string
	// Listed gets each listing of a prefix.
	Listed func(prefix string, entries []pool.Entry)
	// Changed gets the changes after a listing. It returns true to have the next listing within seconds.
	Changed func(ctx context.Context, prefix string, c Change) (needsListing bool)
}

// discoveryGap is the shortest time between a listing and one that a Discovery asks for.
const discoveryGap = 10 * time.Second

// A wildcard reads a prefix such as /services/*, and knows its directories. The mirrors of its services are parts of its own.
type wildcard struct {
	mirror    *mirror
	discovery *Discovery // nil: none
	listed    func()     // is called after each listing, if there is a discovery

	// Only updates use these.
	listedAt time.Time
	relist   *time.Timer // nil unless the discovery has asked for a listing

	mu    sync.Mutex      // guards names
	names map[string]bool // of the directories in the latest listing, and of later ones; nil before the first listing
}

// wildcardOf returns the one for a prefix in the registry of these options.
func (o Options) wildcardOf(prefix string) *wildcard {
	if w := o.wildcards[prefix]; w != nil {
		return w
	}
	w := &wildcard{}
	w.mirror = o.newMirror(prefix, w)
	w.mirror.ready = o.ready
	w.mirror.parts = &parts{asked: make(chan struct{}, 1), retry: o.Timing.Retry, byName: map[string]*mirror{}}
	o.wildcards[prefix] = w
	return w
}

// discover shows the prefix to a discovery.
func (w *wildcard) discover(d *Discovery, listed func()) {
	w.discovery = d
	w.listed = listed
	w.mirror.parts.retry = w.mirror.timing.RegistryRetry // New services wait for it.
}

func (w *wildcard) fail(err error) { w.mirror.parts.fail(err) }

func (w *wildcard) update(ctx context.Context, u update) {
	switch {
	case w.discovery == nil:
	case u.isListing:
		w.useListing(u.entries.slice())
	case u.change != nil:
		w.mu.Lock()
		addDirectories(w.names, u.set)
		w.mu.Unlock()
		needsListing := w.discovery.Changed(ctx, w.mirror.prefix, *u.change)
		if needsListing && w.relist == nil {
			w.relist = time.AfterFunc(discoveryGap-time.Since(w.listedAt), w.mirror.ask)
		}
	}
}

func (w *wildcard) useListing(entries []pool.Entry) {
	w.listedAt = time.Now()
	if w.relist != nil {
		w.relist.Stop()
		w.relist = nil
	}
	names := map[string]bool{}
	addDirectories(names, entries)
	w.mu.Lock()
	w.names = names
	w.mu.Unlock()
	w.listed()
	w.discovery.Listed(w.mirror.prefix, entries)
}

// addDirectories adds the names of the directories that entries are in and that can be services.
func addDirectories(names map[string]bool, entries []pool.Entry) {
	for _, e := range entries {
		name, _, isBelow := strings.Cut(e.Key, "/")
		if isBelow && !names[name] && pool.IsServiceName(name) {
			names[name] = true
		}
	}
}

func (w *wildcard) directories() (names []string, isListed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.AppendSeq(make([]string, 0, len(w.names)), maps.Keys(w.names)), w.names != nil
}
