package lbsyncd

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/pool"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
)

const (
	// directoryAge is how long a service stays whose directory is gone: all its hosts may have failed. One in use stays longer.
	directoryAge = 24 * time.Hour
	// maxDirectories is how many services one prefix can stand for. Each new one is a reload.
	maxDirectories = 5000
)

// directories are the services that were found below prefixes such as /services/*. They are saved, so that lbsync can start without the
// registry.
type directories struct {
	log      *slog.Logger
	appeared chan struct{} // one slot: the services have changed, or a review is due
	ignored  ignored
	// patience is how long listings must lack a presumed directory.
	patience time.Duration

	mu       sync.Mutex // guards what follows
	files    recordFiles
	names    record
	isSaved  bool // whether the files have the names
	presumed presumed
	// removed are the directories, by prefix and name, in which the latest change was a removal on purpose.
	removed map[string]bool
	// listed are the prefixes that the registry has listed since the start.
	listed []string
	// used are the empty directories, by prefix and name, that were in use at their latest review.
	used    map[string]bool
	reviews reviews
}

// load takes a configuration that is not expanded yet. The first call reads what an earlier run has found. A file that cannot be read is
// no reason not to start: the registry has the names, too.
func (d *directories) load(cfg *config.Config) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.files, d.isSaved = recordFilesOf(cfg), false
	if d.names == nil {
		var err error
		if d.names, err = d.files.load(); err != nil {
			d.log.Warn("failed to load saved service names", "error", err)
		}
		d.presumed = presume(cfg, d.names)
	}
	d.names[noPrefix] = map[string]time.Time{}
	for name, s := range cfg.Services {
		if !isWildcard(s) {
			d.names[noPrefix][name] = time.Time{}
		}
	}
}

// of returns the names below a prefix.
func (d *directories) of(prefix string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(slices.Values(slices.AppendSeq(d.presumed.below(prefix), maps.Keys(d.names[prefix]))))
}

// wereListed reports whether this run or an earlier one has listed all prefixes.
func (d *directories) wereListed(prefixes []string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.ContainsFunc(prefixes, func(prefix string) bool { return d.names[prefix] == nil })
}

// areEmpty reports whether the registry has listed all prefixes, and none has a directory.
func (d *directories) areEmpty(prefixes []string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.ContainsFunc(prefixes, func(prefix string) bool { return !slices.Contains(d.listed, prefix) || len(d.names[prefix]) > 0 })
}

// has returns a function that reports whether a name below a prefix is known.
func (d *directories) has(prefix string) func(name string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	names := d.names[prefix] // see replaces the map, and never changes it.
	return func(name string) bool {
		_, known := names[name]
		return known
	}
}

// see records the directories of entries, and reports whether the services change. Only a whole listing can lack a directory; one that is
// gone is forgotten if there is no room for a new one. Without a whole listing, there may be no room before that:
// then it returns false for hadRoom.
func (d *directories) see(prefix string, entries []pool.Entry, whole bool, now time.Time) (fresh, hadRoom bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.names[prefix]
	isNews := func(name string) bool { gone, known := before[name]; return !known || !gone.IsZero() }
	if !whole && !slices.ContainsFunc(namesOf(entries), isNews) {
		return false, true, nil
	}
	names := maps.Clone(before)
	if names == nil {
		names = map[string]time.Time{}
	}
	if whole && !slices.Contains(d.listed, prefix) {
		d.listed = append(d.listed, prefix)
	}
	if whole {
		for name, gone := range names {
			if gone.IsZero() {
				names[name] = now // The entries say otherwise below.
			}
		}
	}
	var found []string
	for _, name := range namesOf(entries) {
		if _, known := names[name]; known {
			names[name] = time.Time{}
		} else {
			found = append(found, name)
		}
	}
	hadRoom = true
	for _, name := range found {
		if len(names) >= maxDirectories && !d.makeRoom(prefix, names, now) {
			hadRoom = false
			break
		}
		fresh, names[name] = true, time.Time{}
	}
	fresh = d.settleLocked(prefix, entries, whole, now) || fresh
	if d.isSaved && before != nil && maps.Equal(names, before) {
		return fresh, hadRoom, nil
	}
	d.names[prefix], d.isSaved = names, true
	return fresh, hadRoom, d.files.save(d.names)
}

// namesOf returns the names of the directories that entries are in and that can be services, each once.
func namesOf(entries []pool.Entry) (names []string) {
	for _, e := range entries {
		name, _, isBelow := strings.Cut(e.Key, "/")
		isRepeated := len(names) > 0 && names[len(names)-1] == name // Those of a directory follow each other.
		if isBelow && !isRepeated && pool.IsServiceName(name) {
			names = append(names, name)
		}
	}
	return names
}

// makeRoom forgets the directory that is gone for longest. It returns false if there is none: one whose hosts have only stopped to send
// heartbeats stays for an hour, since its hosts may be alive.
func (d *directories) makeRoom(prefix string, names map[string]time.Time, now time.Time) bool {
	oldest := ""
	for name, gone := range names {
		isGone := !gone.IsZero() && (d.removed[prefix+"/"+name] || now.Sub(gone) > time.Hour)
		if isGone && !d.used[prefix+"/"+name] && (oldest == "" || gone.Before(names[oldest])) {
			oldest = name
		}
	}
	delete(names, oldest)
	delete(d.removed, prefix+"/"+oldest)
	return oldest != ""
}

// noteCause records whether the latest change in a directory was a removal on purpose.
func (d *directories) noteCause(prefix string, c follow.Change) {
	name, _, _ := strings.Cut(c.Key, "/")
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.names[prefix][name]; !known || c.Kind != follow.ChangeDeleted {
		delete(d.removed, prefix+"/"+name)
		return
	}
	if d.removed == nil {
		d.removed = map[string]bool{}
	}
	d.removed[prefix+"/"+name] = true
}

// settleLocked ends the presumptions that entries confirm or a whole listing refutes, and reports whether it has refuted any. An empty
// listing may be that of a registry that has lost its data.
func (d *directories) settleLocked(prefix string, entries []pool.Entry, whole bool, now time.Time) bool {
	for _, name := range namesOf(entries) {
		delete(d.presumed, name)
	}
	age := d.patience
	if len(entries) == 0 {
		age = directoryAge
	}
	return whole && d.presumed.expire(prefix, age, now)
}

// listTimeout bounds the only listing of lbsync --once and --dry-run.
const listTimeout = 5 * time.Second

// list asks once, and returns the entries. Without the registry, what an earlier run has found counts.
func (d *directories) list(ctx context.Context, cfg *config.Config, o *lbsync.Options, prefix string) (_ []pool.Entry, err error) {
	if o.Source == nil {
		if o.Source, err = follow.ConfiguredSource(cfg, o.Logger); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	listing, err := o.Source.List(ctx, prefix)
	if err != nil {
		return nil, nil // The syncer asks, too, and says it.
	}
	d.files = recordFiles{} // Only the daemon writes.
	_, _, err = d.see(prefix, listing.Entries, true, time.Now())
	return listing.Entries, err
}

// discovery returns what lets the directories see the listings and changes of prefixes.
func (d *directories) discovery(source follow.Source, prefixes []string) follow.Discovery {
	return follow.Discovery{
		Prefixes: prefixes,
		Listed:   func(prefix string, entries []pool.Entry) { d.note(prefix, entries, true) },
		Changed: func(ctx context.Context, prefix string, c follow.Change) (needsListing bool) {
			d.noteCause(prefix, c)
			if c.Kind == follow.ChangeDeleted || c.Kind == follow.ChangeExpired {
				d.ignored.see(prefix, lastEntries(ctx, source, d.ignored.forget(prefix, c.Key)...), false, d.has(prefix))
			}
			return c.Kind == follow.ChangeSet && !d.note(prefix, []pool.Entry{c.Entry}, false) // A listing shows which are gone.
		},
	}
}

// note records what was seen, and tells whether there was room for it.
func (d *directories) note(prefix string, entries []pool.Entry, whole bool) (hadRoom bool) {
	fresh, hadRoom, err := d.see(prefix, entries, whole, time.Now())
	if err != nil {
		d.log.Warn("failed to save service names", "error", err)
	}
	d.ignored.see(prefix, entries, whole, d.has(prefix))
	if whole && d.isReviewDue(prefix, len(entries) == 0, time.Now()) || fresh {
		notify.Wake(d.appeared)
	}
	return hadRoom
}
