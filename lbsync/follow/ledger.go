package follow

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"rollcall/internal/route"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/pool"
)

// A ledger is the [Source] for the directory of the drains or of the routes. It remembers when each key last changed, so that the
// listing of an outdated node cannot undo what other nodes have said. Changes that arrive by the watch always count.
type ledger struct {
	*registrySource
	dir     string
	path    string // of its file; empty for none
	log     *slog.Logger
	changed chan struct{} // one slot: the file lacks a change

	mu     sync.Mutex // guards what follows
	record record
	warned bool // whether the log says that a node is outdated
}

// A record is what a ledger knows. It is also the content of its file.
type record struct {
	// Index is that of the latest listing or change.
	Index uint64 `json:"index"`
	// Complete is the latest moment of a node that was not outdated. An older key without a fact did not exist then.
	Complete moment          `json:"complete"`
	Facts    map[string]fact `json:"facts"`
}

// A fact is the latest change of a key.
type fact struct {
	At      moment `json:"at"`
	Value   string `json:"value,omitempty"`
	Removed bool   `json:"removed,omitempty"`
}

// newLedger returns a source for a directory, which is the registry itself if that cannot be outdated. path may be empty.
func (o Options) newLedger(dir, path string) Source {
	source, isRemote := o.Source.(*registrySource)
	if !isRemote {
		return o.Source
	}
	l := &ledger{registrySource: source, dir: dir, path: path, log: o.Logger, changed: make(chan struct{}, 1), record: record{Facts: map[string]fact{}}}
	l.load()
	return l
}

// List implements [Source].
func (l *ledger) List(ctx context.Context, dir string) (Listing, error) {
	listed := map[string]fact{}
	index, err := l.walk(ctx, dir, func(e pool.Entry, index uint64) { listed[e.Key] = fact{At: momentOf(index), Value: e.Value} })
	if err != nil {
		return Listing{}, err
	}
	var deletions []Change
	_, isOutdated := l.outdated()
	if missing, after := l.missingIn(listed); isOutdated && len(missing) > 0 {
		deletions, _ = history(ctx, l.registrySource, dir, missing, after, index)
	}
	if ctx.Err() != nil {
		return Listing{}, ctx.Err()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.record.Index = index
	before, ignored := l.record.Facts, 0
	if isOutdated {
		l.record.Facts = maps.Clone(before)
		ignored = l.record.merge(listed, deletions, l.dir == drain.Dir)
	} else {
		l.record.replace(listed)
	}
	if !maps.Equal(before, l.record.Facts) {
		Wake(l.changed)
	}
	l.warnLocked(ignored)
	listing := Listing{Index: index, Entries: make([]pool.Entry, 0, len(listed))}
	for key, f := range listed {
		listing.Entries = append(listing.Entries, pool.Entry{Key: key, Value: f.Value})
	}
	return listing, nil
}

// missingIn returns the drains that a listing lacks, and an index at which they were there.
func (l *ledger) missingIn(listed map[string]fact) (missing map[string]bool, after uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	missing = map[string]bool{}
	for key, f := range l.record.Facts {
		if _, isListed := listed[key]; !isListed && l.dir != route.Dir && f.drains() {
			missing[key] = true
		}
	}
	return missing, l.record.Index
}

// drains reports whether the fact is a mark that has not ended.
func (f fact) drains() bool { return !f.Removed && !drain.Parse(f.Value).Over(time.Now()) }

func (l *ledger) warnLocked(ignored int) {
	switch {
	case ignored > 0 && !l.warned:
		l.log.Warn("the registry node has missed changes; keeping the newer state until its peers are back", "directory", l.dir, "keys", ignored)
	case ignored == 0 && l.warned:
		l.log.Info("the registry node has caught up", "directory", l.dir)
	}
	l.warned = ignored > 0
}

// Next implements [Source].
func (l *ledger) Next(ctx context.Context, dir string, index uint64) (Change, error) {
	c, err := l.registrySource.Next(ctx, dir, index)
	_, isOutdated := l.outdated()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && isSameNode(c.Index, l.record.Index) && c.Index > l.record.Index { // Others are history.
		if l.record.Index = c.Index; !isOutdated {
			l.record.Complete = momentOf(c.Index)
		}
		l.record.apply(c)
		Wake(l.changed)
	}
	return c, err
}

// apply records a change.
func (r *record) apply(c Change) {
	if c.Kind == ChangeSet {
		r.Facts[c.Key] = fact{At: momentOf(c.Index), Value: c.Value}
		return
	}
	r.remove(c, 0)
}

// remove records the removals of a change, except for keys that have changed since a moment; 0 excepts none.
func (r *record) remove(c Change, since moment) {
	if c.Kind != ChangeDeleted && c.Kind != ChangeExpired {
		return
	}
	take := func(key string) {
		if since == 0 || r.Facts[key].At <= since {
			r.Facts[key] = fact{At: momentOf(c.Index), Removed: true}
		}
	}
	if !c.Dir {
		take(c.Key)
		return
	}
	for key := range r.Facts {
		if isBelow(key, c.Key) {
			take(key)
		}
	}
}

// replace takes the listing of a node that is not outdated. A removal is kept until [record.Complete] covers it.
func (r *record) replace(listed map[string]fact) {
	r.Complete = momentOf(r.Index)
	facts := maps.Clone(listed)
	for key, f := range r.Facts {
		if _, isListed := listed[key]; !isListed && !f.Removed {
			facts[key] = fact{At: r.Complete, Removed: true}
		} else if !isListed && f.At >= r.Complete.before(unnoticedLag) {
			facts[key] = f
		}
	}
	r.Facts = facts
}

// merge takes what is new in the listing of an outdated node, and removes from the listing what is old. It returns the number of keys in
// which the node is behind. Drains are put back into the listing. Routes are not: a load balancer keeps a route that is missing, and reports it.
func (r *record) merge(listed map[string]fact, history []Change, areDrains bool) (behind int) {
	for _, c := range history {
		r.remove(c, momentOf(c.Index))
	}
	for key, f := range listed {
		known, isKnown := r.Facts[key]
		switch {
		case isKnown && !known.Removed && known.Value == f.Value:
		case isKnown && f.At > known.At || !isKnown && f.At >= r.Complete.before(unnoticedLag):
			r.Facts[key] = f
		default:
			delete(listed, key)
			if !areDrains || !known.drains() || !isKnown {
				behind++
			}
		}
	}
	for key, f := range r.Facts {
		if _, isListed := listed[key]; !isListed && areDrains && f.drains() {
			listed[key] = f
			behind++
		}
	}
	return behind
}
