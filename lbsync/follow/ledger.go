package follow

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/fleet/route"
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

	mu          sync.Mutex // guards what follows
	record      record
	historyFrom uint64 // the index from which the history is still to be read; 0 for none
	warned      bool   // whether the log says that a node is outdated
	// The node counts as outdated until doubtEnds, see [ledger.doubts]. isInDoubt is true if it did at the latest listing.
	doubtEnds time.Time
	isInDoubt bool
}

const (
	// removalMemory is how long a removal is remembered while the node is outdated. A missing peer is forgotten after that time.
	removalMemory = 7 * 24 * time.Hour
	// maxDrainLag is how long a drain may wait behind others, each of which takes a request.
	maxDrainLag = 250 * time.Millisecond
	// historyPause is the time between two listings while the history may have more undrains. Each listing reads a part of it.
	historyPause = 5 * time.Second
)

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
	found, err := l.listFiles(ctx, dir)
	if err != nil {
		return Listing{}, err
	}
	if l.doubts(found.index) && found.outdated == 0 {
		found.outdated = 1 // It has run since before any change.
	}
	listed, index := l.factsOf(found), found.index
	listing := Listing{Index: index, Entries: make([]pool.Entry, 0, len(listed))}
	for key, f := range listed {
		if l.isQuestion(key) {
			listing.Entries = append(listing.Entries, pool.Entry{Key: key, Value: f.Value})
			delete(listed, key)
		}
	}
	undrains := l.findUndrains(ctx, listed, index, found.outdated)
	if ctx.Err() != nil {
		return Listing{}, ctx.Err()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	before, behind := l.record.Facts, 0
	if found.outdated != 0 {
		l.record.Facts = maps.Clone(before)
		behind = l.record.merge(listed, found, undrains, l.dir == drain.Dir)
	} else {
		l.record.replace(listed, index)
	}
	if !maps.Equal(before, l.record.Facts) {
		Wake(l.changed)
	}
	l.warnLocked(behind)
	for key, f := range listed {
		listing.Entries = append(listing.Entries, pool.Entry{Key: key, Value: f.Value})
	}
	return listing, nil
}

// doubts reports whether the node of an index counts as outdated although it does not say so. One that is cut off notices that only after
// some seconds, so it may lack what the previous node has said in that time.
func (l *ledger) doubts(index uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.dir == drain.Dir && !isSameNode(l.record.Index, index) {
		var latest moment
		for _, f := range l.record.Facts {
			latest = max(latest, f.At)
		}
		age := time.Duration(momentOf(index)-min(latest, momentOf(index))) * time.Millisecond
		l.doubtEnds = time.Now().Add(unnoticedLag - age)
	}
	l.isInDoubt = time.Now().Before(l.doubtEnds)
	return l.isInDoubt
}

// isQuestion reports whether a key is that of a wait. It has no fact: it lasts for seconds, and an old one undoes nothing.
func (l *ledger) isQuestion(key string) bool {
	if l.dir == drain.Dir {
		_, _, is := drain.ParseQuestion(key)
		return is
	}
	_, id, _ := route.ParseMark(key)
	return id != ""
}

// needsListing reports whether the watch is not enough: it is behind, or the node is, which may catch up without an event.
func (l *ledger) needsListing() bool {
	isSlow := l.lag(l.dir) > maxDrainLag
	l.mu.Lock()
	defer l.mu.Unlock()
	return isSlow || l.warned
}

// isUnsettled reports whether a later listing may say more without any event: the history is not read to its end, or a doubt ends.
func (l *ledger) isUnsettled() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.historyFrom != 0 || l.warned && l.isInDoubt
}

// factsOf returns what a listing says. A node that starts gives its leases new indexes, which say nothing of their age.
func (l *ledger) factsOf(found fileListing) map[string]fact {
	l.mu.Lock()
	isFirst := !l.record.follows(found)
	l.mu.Unlock()
	facts := make(map[string]fact, len(found.files))
	for _, n := range found.files {
		at := momentOf(n.ModifiedIndex)
		if !n.Expiration.IsZero() && (n.ModifiedIndex <= found.outdated || isFirst && n.CreatedIndex <= found.outdated) {
			at = min(at, writtenAt(n.Value, found.index))
		}
		facts[strings.TrimPrefix(n.Key, l.dir+"/")] = fact{At: at, Value: n.Value}
	}
	return facts
}

// writtenAt returns when a drain mark was made, by the index of the present. Any other value counts as older than all.
func writtenAt(value string, index uint64) moment {
	return momentOf(index).before(time.Since(drain.Parse(value).At))
}

// follows reports whether the record's latest index is from the same run of an outdated node as a listing.
func (r *record) follows(found fileListing) bool {
	return isSameNode(r.Index, found.index) && r.Index >= found.outdated
}

// findUndrains reads the history of an outdated node, which has started at an index, if its listing lacks drains. It returns the deletions.
// The expiry of a mark proves nothing: the node may have had an older one.
func (l *ledger) findUndrains(ctx context.Context, listed map[string]fact, index, start uint64) []Change {
	l.mu.Lock()
	missing, after := missingKeys{}, cmp.Or(l.historyFrom, l.record.Index)
	if l.historyFrom = 0; start != 0 && l.dir == drain.Dir {
		for key, f := range l.record.Facts {
			if _, isListed := listed[key]; !isListed && f.drains() {
				missing[key] = f.At
			}
		}
	}
	l.mu.Unlock()
	if len(missing) == 0 {
		return nil
	}
	starts := historyStarts(after, index)
	if start > starts[0] && isSameNode(start, index) {
		starts = slices.Sorted(slices.Values(append(starts, start)))
	}
	changes, read := historyFromAny(ctx, l.registrySource, l.dir, missing, starts, index)
	if len(changes) > 0 {
		after = changes[len(changes)-1].Index
	}
	if !read {
		l.mu.Lock()
		l.historyFrom = after
		l.mu.Unlock()
	}
	return slices.DeleteFunc(changes, func(c Change) bool { return c.Kind != ChangeDeleted })
}

// drains reports whether the fact is a mark that has not ended.
func (f fact) drains() bool { return !f.Removed && !drain.Parse(f.Value).Over(time.Now()) }

func (l *ledger) warnLocked(behind int) {
	switch {
	case behind > 0 && !l.warned:
		l.log.Warn("the registry node has missed changes; keeping the newer state until its peers are back", "directory", l.dir, "keys", behind)
	case behind == 0 && l.warned:
		l.log.Info("the registry node has caught up", "directory", l.dir)
	}
	l.warned = behind > 0
}

// Next implements [Source].
func (l *ledger) Next(ctx context.Context, dir string, index uint64) (Change, error) {
	resp, err := l.next(ctx, dir, index)
	if err != nil {
		return Change{}, err
	}
	c := ChangeOf(resp, dir)
	l.mu.Lock()
	defer l.mu.Unlock()
	known, isKnown := l.record.Facts[c.Key]
	if c.Kind == ChangeExpired && resp.Outdated != 0 && isKnown && resp.PrevNode != nil && resp.PrevNode.Value != known.Value {
		c.Kind = ChangeNone // An older value has expired.
	}
	if c.Index <= l.record.Index && !known.Removed && momentOf(c.Index) < known.At {
		c.Kind = ChangeNone // The node's history lacks a later change.
	}
	if isSameNode(c.Index, l.record.Index) && c.Index > l.record.Index { // Others are history.
		if l.record.Index = c.Index; resp.Outdated == 0 {
			l.record.Complete = momentOf(c.Index)
		}
		if c.Dir || !l.isQuestion(c.Key) {
			l.record.apply(c, func(fact) bool { return true })
			Wake(l.changed)
		}
	}
	return c, nil
}

// apply records a change. A removal counts only for the facts that it concerns.
func (r *record) apply(c Change, concerns func(fact) bool) {
	if c.Kind == ChangeSet {
		r.Facts[c.Key] = fact{At: momentOf(c.Index), Value: c.Value}
	}
	for _, key := range c.removes(maps.Keys(r.Facts)) {
		if concerns(r.Facts[key]) {
			r.Facts[key] = fact{At: momentOf(c.Index), Removed: true}
		}
	}
}

// replace takes the listing of a node that is not outdated. A removal is kept until [record.Complete] covers it.
func (r *record) replace(listed map[string]fact, index uint64) {
	r.Index, r.Complete = index, momentOf(index)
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
func (r *record) merge(listed map[string]fact, found fileListing, undrains []Change, areDrains bool) int {
	isNew := func(at moment, known fact, isKnown bool) bool {
		switch {
		case r.follows(found): // Anything older was judged before. This holds also if the node's clock is wrong.
			return at > momentOf(r.Index)
		case isKnown:
			return at > known.At
		}
		return at >= r.Complete.before(unnoticedLag)
	}
	for _, c := range undrains {
		r.apply(c, func(known fact) bool { return momentOf(c.Index) > known.At || isNew(momentOf(c.Index), known, true) })
	}
	behind := map[string]bool{}
	for key, f := range listed {
		switch known, isKnown := r.Facts[key]; {
		case isKnown && !known.Removed && known.Value == f.Value:
		case isNew(f.At, known, isKnown):
			r.Facts[key] = f
		default:
			delete(listed, key)
			behind[key] = true
		}
	}
	for key, f := range r.Facts {
		switch _, isListed := listed[key]; {
		case isListed:
		case areDrains && f.drains():
			listed[key], behind[key] = f, true
		case f.Removed && !behind[key] && f.At < momentOf(found.index).before(removalMemory):
			delete(r.Facts, key)
		}
	}
	if !areDrains {
		maps.DeleteFunc(listed, r.isOldTombstone)
	}
	r.Index = found.index
	return len(behind)
}

// isOldTombstone reports whether a key is the tombstone of a route that was set again afterwards.
func (r *record) isOldTombstone(key string, tombstone fact) bool {
	name, id, isMark := route.ParseMark(key)
	return isMark && id == "" && slices.ContainsFunc([]string{name.Key(), name.HostKey()}, func(key string) bool {
		known := r.Facts[strings.TrimPrefix(key, route.Dir+"/")]
		return !known.Removed && known.At > tombstone.At
	})
}
