package follow

import (
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"

	"rollcall/lbsync/pool"
)

// A ledger remembers when each key of a mirror last changed, so that the listing of an outdated node cannot undo what other nodes have
// said. Changes that arrive by the watch always count.
type ledger struct {
	ledgerRules
	dir     string
	path    string // of its file; empty for none
	log     *slog.Logger
	changed chan struct{} // one slot: the file lacks a change

	mu       sync.Mutex // guards what follows
	record   record
	isBehind bool // whether the latest listing lacked a change
}

// ledgerRules say what the keys of a prefix mean. Each may be nil.
type ledgerRules struct {
	// isQuestion reports whether a key belongs to a wait. It has no fact: it lasts for seconds, and an old one undoes nothing.
	isQuestion func(key string) bool
	// keeps reports whether a value is put back into a listing that lacks it. Otherwise the reader sees its key go without a cause.
	keeps func(value string) bool
	// writtenAt returns when a value with a lease was made. Without it, the leases of a restarted node count as older than all.
	writtenAt func(value string) time.Time
	// isSuperseded reports whether a later change of another key makes a listed one void.
	isSuperseded func(key string, listed fact, facts map[string]fact) bool
	// savesDigests keeps long values out of the file. After a restart, the reader gets the digest of a value that an outdated node lacks.
	savesDigests bool
}

func (r ledgerRules) ignores(key string) bool { return r.isQuestion != nil && r.isQuestion(key) }

func (r ledgerRules) putsBack(f fact) bool { return r.keeps != nil && !f.Removed && r.keeps(f.Value) }

const (
	// removalMemory is how long a removal is remembered while the node is outdated. A missing peer is forgotten after that time.
	removalMemory = 7 * 24 * time.Hour
	// behindRecheck is the time between two listings while a node lacks kept values, or is doubted. Both can end without an event.
	behindRecheck = 5 * time.Second
)

// A record is what a ledger knows. It is also the content of its file.
type record struct {
	// Index is that of the latest listing or change.
	Index uint64 `json:"index"`
	// Complete is the latest moment of a node that was not outdated. An older key without a fact did not exist then.
	Complete moment          `json:"complete"`
	Facts    map[string]fact `json:"facts"`
	// DoubtEnds is the time until which the node counts as outdated, see [ledger.doubtsLocked].
	DoubtEnds time.Time `json:"doubt_ends,omitzero"`

	completeSeenAt time.Time
}

// A fact is the latest change of a key.
type fact struct {
	At      moment `json:"at"`
	Value   string `json:"value,omitempty"`
	Removed bool   `json:"removed,omitempty"`

	seenAt time.Time // when lbsync learned of it, at the latest
}

func removalAt(index uint64) fact {
	return fact{At: momentOf(index), Removed: true, seenAt: time.Now()}
}

// newLedger returns nil if the registry cannot be outdated. path may be empty.
func (o Options) newLedger(dir, path string, rules ledgerRules) *ledger {
	if _, isRemote := o.Source.(*registrySource); !isRemote {
		return nil
	}
	l := &ledger{ledgerRules: rules, dir: dir, path: path, log: o.Logger, changed: make(chan struct{}, 1)}
	l.record.Facts = map[string]fact{}
	l.load()
	return l
}

// correct records a listing, and returns it without the changes that the node would undo.
func (l *ledger) correct(found fileListing) listing {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !isSameNode(l.record.Index, found.index) {
		l.record.dropLead(found.index)
	}
	isInDoubt := l.doubtsLocked(found.index)
	if isInDoubt && found.outdated == 0 {
		found.outdated = 1 // It has run since before any change.
	}
	listed, questions := l.factsOfLocked(found)
	l.restoreValuesLocked(listed)
	corrected := listing{Listing: Listing{Index: found.index, Entries: questions}}
	before := l.record.Facts
	behind := 0
	if found.outdated != 0 {
		corrected.kept = l.keptLocked(listed, found)
		l.record.Facts = maps.Clone(before)
		behind = l.record.merge(listed, found, l.ledgerRules)
	} else {
		l.record.replace(listed, found.index)
	}
	if !maps.Equal(before, l.record.Facts) {
		Wake(l.changed)
	}
	l.noteBehindLocked(behind)
	if l.mayKeepValuesLocked() || l.isBehind && isInDoubt {
		corrected.recheck = behindRecheck
	}
	for key, f := range listed {
		corrected.Entries = append(corrected.Entries, pool.Entry{Key: key, Value: f.Value})
	}
	return corrected
}

// doubtsLocked reports whether the node of an index counts as outdated although it does not say so. One that is cut off notices that only
// after some seconds, so it may lack the changes that the previous node has sent in that time.
func (l *ledger) doubtsLocked(index uint64) bool {
	if !isSameNode(l.record.Index, index) {
		var latest moment
		for _, f := range l.record.Facts {
			latest = max(latest, f.At)
		}
		age := time.Duration(momentOf(index)-min(latest, momentOf(index))) * time.Millisecond
		l.record.DoubtEnds = time.Now().Add(max(unnoticedLag-age, 0))
	}
	left := time.Until(l.record.DoubtEnds)
	return left > 0 && left <= unnoticedLag // More is left if the clock was set back.
}

// factsOfLocked returns what a listing says. A node that starts gives its leases new indexes, which say nothing of their age.
func (l *ledger) factsOfLocked(found fileListing) (facts map[string]fact, questions []pool.Entry) {
	isFirst := !l.record.follows(found)
	facts = make(map[string]fact, len(found.files))
	for _, n := range found.files {
		key := strings.TrimPrefix(n.Key, l.dir+"/")
		if l.ignores(key) {
			questions = append(questions, pool.Entry{Key: key, Value: n.Value})
			continue
		}
		at := momentOf(n.ModifiedIndex)
		if !n.Expiration.IsZero() && (n.ModifiedIndex <= found.outdated || isFirst && n.CreatedIndex <= found.outdated) {
			at = min(at, l.momentOfValue(n.Value, found.index))
		}
		seenAt := time.Now()
		if known, isKnown := l.record.Facts[key]; isKnown && known.At == at {
			seenAt = known.seenAt
		}
		facts[key] = fact{At: at, Value: n.Value, seenAt: seenAt}
	}
	return facts, questions
}

// momentOfValue returns when a value was made, by the index of the present.
func (l *ledger) momentOfValue(value string, index uint64) moment {
	if l.writtenAt == nil {
		return 0
	}
	return momentOf(index).before(time.Since(l.writtenAt(value)))
}

// keptLocked returns the keys that an outdated node lacks, and that stay unless it has deleted them.
func (l *ledger) keptLocked(listed map[string]fact, found fileListing) gap {
	kept := gap{keys: missingKeys{}, after: l.record.Index, nodeStart: found.outdated, isKept: true}
	for key, f := range l.record.Facts {
		if _, isListed := listed[key]; isListed || !l.putsBack(f) {
			continue
		}
		kept.keys[key] = f.At
		if l.record.follows(found) { // Any deletion since then counts, also if the node's clock is wrong.
			kept.keys[key] = min(f.At, momentOf(l.record.Index))
		}
	}
	return kept
}

// noteRemoval records a removal that a search has found, unless a listing has proved it already.
func (l *ledger) noteRemoval(key string, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.record.Facts[key].Removed {
		l.record.Facts[key] = removalAt(index)
		Wake(l.changed)
	}
}

func (l *ledger) noteBehindLocked(keys int) {
	switch {
	case keys > 0 && !l.isBehind:
		l.log.Warn("the registry node has missed changes; keeping the newer state until its peers are back", "directory", l.dir, "keys", keys)
	case keys == 0 && l.isBehind:
		l.log.Info("the registry node has caught up", "directory", l.dir)
	}
	l.isBehind = keys > 0
}

// admit records an event of the watch, and returns what it changes.
func (l *ledger) admit(e event) Change {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isOldExpiryLocked(e) {
		e.Kind = ChangeNone
	}
	l.record.Index = e.Index
	if e.response.Outdated == 0 {
		l.record.setComplete(e.Index)
	}
	if e.Dir || !l.ignores(e.Key) {
		l.record.apply(e.Change)
		Wake(l.changed)
	}
	if l.mayKeepValuesLocked() && l.ignores(e.Key) { // The node may have caught up, so a listing has to bring the question.
		e.Kind = ChangeOther
	}
	return e.Change
}

// mayKeepValuesLocked reports whether the latest listing may have had values put back.
func (l *ledger) mayKeepValuesLocked() bool { return l.isBehind && l.keeps != nil }

// admitPast returns what an event in the history changes. It changes nothing if the node has missed a later value.
func (l *ledger) admitPast(e event) Change {
	l.mu.Lock()
	defer l.mu.Unlock()
	known := l.record.Facts[e.Key]
	isOvertaken := !known.Removed && momentOf(e.Index) < known.At && !l.putsBack(known) // For a kept key, its gap has that moment.
	if isOvertaken || l.isOldExpiryLocked(e) {
		e.Kind = ChangeNone
	}
	return e.Change
}

// isOldExpiryLocked reports whether an event is the expiry of a value that another node has replaced.
func (l *ledger) isOldExpiryLocked(e event) bool {
	known, isKnown := l.record.Facts[e.Key]
	expired := e.response.PrevNode
	return e.Kind == ChangeExpired && e.response.Outdated != 0 && isKnown && expired != nil && expired.Value != known.Value
}

// follows reports whether the record's latest index is from the same run of an outdated node as a listing.
func (r *record) follows(found fileListing) bool {
	return isSameNode(r.Index, found.index) && r.Index >= found.outdated
}

func (r *record) setComplete(index uint64) {
	r.Complete = momentOf(index)
	r.completeSeenAt = time.Now()
}

// dropLead prepares the record for the node of an index, see [moment.withoutLead].
func (r *record) dropLead(index uint64) {
	r.Complete = r.Complete.withoutLead(r.completeSeenAt, index)
	for key, f := range r.Facts {
		f.At = f.At.withoutLead(f.seenAt, index)
		r.Facts[key] = f
	}
}

func (r *record) apply(c Change) {
	if c.Kind == ChangeSet {
		r.Facts[c.Key] = fact{At: momentOf(c.Index), Value: c.Value, seenAt: time.Now()}
	}
	for _, key := range c.removes(maps.Keys(r.Facts)) {
		r.Facts[key] = removalAt(c.Index)
	}
}

// replace takes the listing of a node that is not outdated. A removal is kept until [record.Complete] covers it.
func (r *record) replace(listed map[string]fact, index uint64) {
	r.Index = index
	r.setComplete(index)
	facts := maps.Clone(listed)
	for key, f := range r.Facts {
		if _, isListed := listed[key]; !isListed && !f.Removed {
			facts[key] = removalAt(index)
		} else if !isListed && f.At >= r.Complete.before(unnoticedLag) {
			facts[key] = f
		}
	}
	r.Facts = facts
}

// merge takes what is new in the listing of an outdated node, and removes from the listing what is old. It returns the number of keys in
// which the node is behind. Values that the rules keep are put back into the listing.
func (r *record) merge(listed map[string]fact, found fileListing, rules ledgerRules) int {
	isNew := func(at moment, known fact, isKnown bool) bool {
		switch {
		case r.follows(found): // Anything older was judged before. This holds also if the node's clock is wrong.
			return at > momentOf(r.Index)
		case isKnown:
			return at > known.At
		}
		return at >= r.Complete.before(unnoticedLag)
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
		case rules.putsBack(f):
			listed[key], behind[key] = f, true
		case f.Removed && !behind[key] && f.At < momentOf(found.index).before(removalMemory):
			delete(r.Facts, key)
		}
	}
	if rules.isSuperseded != nil {
		maps.DeleteFunc(listed, func(key string, f fact) bool { return rules.isSuperseded(key, f, r.Facts) })
	}
	r.Index = found.index
	return len(behind)
}
