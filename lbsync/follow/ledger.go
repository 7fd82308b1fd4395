package follow

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/registry/client"
)

// A ledger remembers the latest change of each key of a mirror, so that no node can undo it: neither one that has missed it, nor one that
// has lost its data or was restored from a backup. Its [record] has the rules.
type ledger struct {
	ledgerRules
	dir       string
	endpoints []string
	path      string // of its file; empty for none
	log       *slog.Logger
	changed   chan struct{}     // one slot: the file lacks a change
	watchers  []chan<- struct{} // of newer

	mu     sync.Mutex // guards what follows
	record record
	// newer are the keys whose facts the node lacks.
	newer map[string]bool
}

// ledgerRules say what the keys of a prefix mean.
type ledgerRules struct {
	// ignores reports whether the node's word on a key always counts. A question has no fact, because an old one undoes nothing.
	ignores func(key string) bool
	// isVoid reports whether a value says the same as a missing key.
	isVoid func(value string) bool
	// yieldsToRestore reports whether a fact is a deletion that a restore is meant to undo.
	yieldsToRestore func(key string, f fact) bool
	// isFleeting reports whether a value is kept only while the node may be outdated. It may be nil.
	isFleeting func(value string) bool
	// putsBack has a newer value replace the node's. Otherwise the reader sees its key go without a cause, and keeps what it has.
	putsBack bool
	// isSuperseded reports whether a later change of another key cancels an ignored key. It may be nil.
	isSuperseded func(key string, v version, facts map[string]fact) bool
	// savesDigests keeps long values out of the file. After a restart, those cannot be put back.
	savesDigests bool
}

func isDeletion(_ string, f fact) bool { return f.Removed }

// behindRecheck is the time between two listings while a node lacks changes. A removal of a key that it never had is no event.
const behindRecheck = 5 * time.Second

// newLedger returns nil unless the source is a remote registry. path may be empty.
func (o Options) newLedger(dir, path string, rules ledgerRules) *ledger {
	source, isRemote := o.Source.(*registrySource)
	if !isRemote {
		return nil
	}
	l := &ledger{ledgerRules: rules, dir: dir, endpoints: source.client.Endpoints(), path: path, log: o.Logger}
	l.changed = make(chan struct{}, 1)
	l.record = record{Endpoints: l.endpoints, Facts: map[string]fact{}}
	l.load()
	return l
}

// continueFrom takes the record of an earlier run or configuration, unless that was about another cluster.
func (l *ledger) continueFrom(r record) {
	isOwn := func(endpoint string) bool { return slices.Contains(l.endpoints, endpoint) }
	if len(r.Endpoints) == 0 || slices.ContainsFunc(r.Endpoints, isOwn) {
		r.Endpoints = l.endpoints
		l.record = r
	}
}

// forget empties the record.
func (l *ledger) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.record.Facts)
	l.setNewerLocked(nil)
}

// inherit continues where the ledger of the previous configuration has stopped.
func (l *ledger) inherit(previous *ledger) {
	l.continueFrom(previous.snapshot())
	previous.mu.Lock()
	defer previous.mu.Unlock()
	l.newer = previous.newer
}

// factsOf returns what a listing says, apart from the ignored files.
func (l *ledger) factsOf(found fileListing) (listed map[string]fact, ignored []*client.Node) {
	listed = make(map[string]fact, len(found.files))
	for _, n := range found.files {
		if key := l.keyOf(n); l.ignores(key) {
			ignored = append(ignored, n)
		} else {
			listed[key] = factOf(n, found.outdated)
		}
	}
	return listed, ignored
}

func (l *ledger) keyOf(n *client.Node) string { return strings.TrimPrefix(n.Key, l.dir+"/") }

// missedIn returns the versions of the changes that a listing lacks, by absolute key. The node knows what has become of them.
func (l *ledger) missedIn(found fileListing) map[string]string {
	listed, _ := l.factsOf(found)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.restoreValuesLocked(listed)
	missed := map[string]string{}
	for key, known := range l.record.Facts {
		if !known.Version.isEstimated() && known.contradicts(shownIn(listed, key)) {
			missed[l.dir+"/"+key] = string(known.Version)
		}
	}
	return missed
}

// correctProvisionally keeps the missed changes until the node has said what has become of them. New changes need not wait for that.
func (l *ledger) correctProvisionally(found fileListing, missed map[string]string) listing {
	pending := make(map[string]client.Fate, len(missed))
	for key := range missed {
		pending[key] = client.Fate{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	corrected, _ := l.mergeLocked(found, pending)
	return corrected
}

// correct records a listing, and returns it without the changes that the node would undo. The fates are those of [ledger.missedIn].
func (l *ledger) correct(found fileListing, fates map[string]client.Fate) listing {
	l.mu.Lock()
	defer l.mu.Unlock()
	corrected, newer := l.mergeLocked(found, fates)
	if l.record.ListedAt.IsZero() {
		l.record.Since = time.Now()
		notify.Wake(l.changed)
	}
	l.record.ListedAt = time.Now()
	l.record.Index = found.index
	l.setNewerLocked(newer)
	if len(newer) > 0 {
		corrected.recheck = behindRecheck
	}
	return corrected
}

// mergeLocked settles each key, and also returns the keys whose facts the node lacks.
func (l *ledger) mergeLocked(found fileListing, fates map[string]client.Fate) (corrected listing, newer map[string]bool) {
	listed, ignored := l.factsOf(found)
	before := l.record
	isOutdated := found.outdated != 0
	l.record.Facts = make(map[string]fact, len(listed))
	corrected.Index = found.index
	corrected.unsure = gap{keys: missingKeys{}, after: before.Index, nodeStart: found.outdated}
	newer = map[string]bool{}
	keys := maps.Clone(listed)
	maps.Copy(keys, before.Facts)
	for key := range keys {
		shown := shownIn(listed, key)
		fate, isAnswered := fates[l.dir+"/"+key]
		f := before.settle(key, testimony{shown, fate, isAnswered, isOutdated}, l.ledgerRules)
		if l.isWorthKeeping(f, shown, isOutdated) {
			l.record.Facts[key] = f
		}
		if known, isKnown := before.Facts[key]; isKnown && !known.Removed && f.Removed && !f.Version.isEstimated() {
			corrected.deleted = append(corrected.deleted, key)
		}
		if l.differ(f, shown) {
			newer[key] = true
		}
		if newer[key] && shown.Removed && (!isAnswered || fate.IsUnknown) {
			corrected.unsure.keys[key] = momentOf(before.Index)
		}
		if !f.Removed && (f.saysSame(shown) || newer[key] && l.putsBack && !l.isDigest(f.Value)) {
			corrected.Entries = append(corrected.Entries, pool.Entry{Key: key, Value: f.Value})
		}
	}
	for _, n := range ignored {
		if !l.isSupersededLocked(l.keyOf(n), versionOf(n, found.outdated)) {
			corrected.Entries = append(corrected.Entries, pool.Entry{Key: l.keyOf(n), Value: n.Value})
		}
	}
	if !maps.Equal(before.Facts, l.record.Facts) {
		notify.Wake(l.changed)
	}
	return corrected, newer
}

// differ reports whether a reader could tell a fact from what the node shows.
func (r ledgerRules) differ(f, shown fact) bool {
	return !f.saysSame(shown) && (!r.isMissing(f) || !r.isMissing(shown))
}

func (r ledgerRules) isMissing(f fact) bool { return f.Removed || r.isVoid(f.Value) }

func (l *ledger) isSupersededLocked(key string, v version) bool {
	return l.isSuperseded != nil && l.isSuperseded(key, v, l.record.Facts)
}

func (l *ledger) setNewerLocked(newer map[string]bool) {
	switch {
	case len(newer) > 0 && len(l.newer) == 0:
		l.log.Warn("the registry node has missed changes; keeping the newer state", "directory", l.dir, "keys", len(newer))
	case len(newer) == 0 && len(l.newer) > 0:
		l.log.Info("the registry node has caught up", "directory", l.dir)
	}
	if !maps.Equal(newer, l.newer) {
		wake(l.watchers)
	}
	l.newer = newer
}

// newerChanges returns the changes that the node lacks.
func (l *ledger) newerChanges() (all []reports.Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(l.newer)) {
		f, isKnown := l.record.Facts[key]
		if !isKnown { // A provisional listing has settled it.
			continue
		}
		if l.savesDigests {
			f.Value = shorten(f.Value)
		}
		all = append(all, reports.Change{Key: l.dir + "/" + key, Value: f.Value, Deleted: f.Removed, Version: string(f.Version)})
	}
	return all
}

// values returns those of the facts, by key.
func (l *ledger) values() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	values := map[string]string{}
	for key, f := range l.record.Facts {
		if !f.Removed {
			values[key] = f.Value
		}
	}
	return values
}

// isUndeleted reports whether a restore has brought back a key.
func (l *ledger) isUndeleted(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.record.Facts[key].IsUndeleted
}

// admit records an event of the watch, and returns what it changes. Unless it plainly follows the facts, it takes a listing to judge it.
func (l *ledger) admit(e event) Change {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := factOfEvent(e)
	switch {
	case e.Kind == ChangeNone || e.Kind == ChangeOther || isOfEtcd(e.Index):
	case !e.Dir && l.ignores(e.Key):
		// The node may have caught up without an event, so a listing has to bring a question.
		if len(l.newer) > 0 || l.isSupersededLocked(e.Key, f.Version) {
			e.Kind = ChangeOther
		}
	case l.record.isFollowedBy(e):
		l.record.Index = e.Index
		if e.Kind == ChangeSet {
			l.recordLocked(e.Key, f)
		}
		for _, key := range e.removes(maps.Keys(l.record.Facts)) {
			l.recordLocked(key, f)
		}
	default:
		e.Kind = ChangeOther
	}
	return e.Change
}

func (l *ledger) recordLocked(key string, f fact) {
	l.record.Facts[key] = f
	l.record.ListedAt = time.Now()
	notify.Wake(l.changed)
	if l.newer[key] {
		rest := maps.Clone(l.newer)
		delete(rest, key)
		l.setNewerLocked(rest)
	}
}

// admitPast returns what an event in the history changes. It changes nothing if the node has missed a later value.
func (l *ledger) admitPast(e event) Change {
	l.mu.Lock()
	defer l.mu.Unlock()
	if known, isKnown := l.record.Facts[e.Key]; isKnown && !known.Removed && e.precedes(known) {
		e.Kind = ChangeNone
	}
	return e.Change
}

// noteRemoval records a removal that a search has found, and reports whether it is later than the key's value.
func (l *ledger) noteRemoval(key string, removal event) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	known, isKnown := l.record.Facts[key]
	if !isKnown || known.Removed {
		return true
	}
	if removal.precedes(known) {
		return false
	}
	l.recordLocked(key, factOfEvent(removal))
	return true
}
