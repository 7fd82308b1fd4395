package follow

import (
	"maps"
	"slices"
	"time"

	"rollcall/registry/client"
)

// A record is what a ledger knows, and the content of its file. Of two changes of a key, the one with the later version stands.
type record struct {
	// Endpoints are those of its cluster.
	Endpoints []string        `json:"endpoints,omitempty"`
	Facts     map[string]fact `json:"facts"`
	// Since and ListedAt are the times of the first listing and of the latest listing or change.
	Since    time.Time `json:"since,omitzero"`
	ListedAt time.Time `json:"listed_at,omitzero"`
	// Index is that of the latest listing or change.
	Index uint64 `json:"index"`
}

// A fact is the latest change of a key.
type fact struct {
	Version version `json:"version"`
	Value   string  `json:"value,omitempty"`
	Removed bool    `json:"removed,omitempty"`
	// WithDirectory is true for a removal of a directory above the key.
	WithDirectory bool `json:"with_directory,omitempty"`
	// RestoredAt is zero unless the value is from a backup. IsUndeleted is true if it has replaced a later deletion.
	RestoredAt  time.Time `json:"restored_at,omitzero"`
	IsUndeleted bool      `json:"undeleted,omitempty"`
	// Beats is the digest of an earlier value that a restore may show as later: a backup gives all values the time at which it was taken.
	Beats string `json:"beats,omitempty"`
	// SeenAt is when lbsync learned of it.
	SeenAt time.Time `json:"seen_at,omitzero"`
	// At is in the files of earlier releases, in place of Version.
	At moment `json:"at,omitempty"`
}

// A removal is remembered for removalMemory, or for partitionMemory while the node misses a peer. A missing peer is forgotten after that.
const (
	removalMemory   = 3 * unnoticedLag
	partitionMemory = 7 * 24 * time.Hour
)

// maxClockError is how far a version may be ahead of this machine's clock without suspicion.
const maxClockError = time.Minute

func factOf(n *client.Node, outdated uint64) fact {
	return fact{Version: versionOf(n, outdated), Value: n.Value, RestoredAt: n.Restored, SeenAt: time.Now()}
}

func factOfEvent(e event) fact {
	if e.Kind == ChangeSet {
		return factOf(e.response.Node, 0)
	}
	return fact{Version: versionOf(e.response.Node, 0), Removed: true, WithDirectory: e.Dir, SeenAt: time.Now()}
}

// shownIn returns what a listing says of a key. A missing key is a removal without a version.
func shownIn(listed map[string]fact, key string) fact {
	if f, isListed := listed[key]; isListed {
		return f
	}
	return fact{Removed: true}
}

func (f fact) saysSame(other fact) bool { return f.Removed == other.Removed && f.Value == other.Value }

// contradicts reports whether a node shows something else than a fact, and nothing later.
func (f fact) contradicts(shown fact) bool {
	if f.saysSame(shown) {
		return false
	}
	return shown.Version <= f.Version || shown.isRestored() && f.Beats == digestOf(shown.Value)
}

func (f fact) isRestored() bool { return !f.RestoredAt.IsZero() }

// isRestoredAfter reports whether a value was restored after another change. The time of a restore has only milliseconds.
func (f fact) isRestoredAfter(other fact) bool {
	return f.isRestored() && !other.Version.time().Truncate(time.Millisecond).After(f.RestoredAt)
}

// isWorthKeeping reports whether some node may still contradict a fact. A restore may undo the removal of a directory days later.
func (r ledgerRules) isWorthKeeping(f, shown fact, isOutdated bool) bool {
	switch {
	case !r.isMissing(f) || !shown.Removed:
		return true
	case isOutdated || f.WithDirectory || !f.Removed:
		return time.Since(f.SeenAt) < partitionMemory
	}
	return time.Since(f.SeenAt) < removalMemory
}

// isAhead reports whether a fact is from a clock that was ahead. If the registry has lost it, no change would beat it for that long.
func (f fact) isAhead() bool { return time.Until(f.Version.time()) > maxClockError }

// A testimony is what a node says about one key.
type testimony struct {
	shown fact
	// fate is that of the ledger's fact. isAnswered is false if the node cannot say, and true with a zero fate until it has.
	fate       client.Fate
	isAnswered bool
	isOutdated bool
}

// settle returns the fact that stands after a listing. A removal without an exact version has no known cause.
func (r *record) settle(key string, t testimony, rules ledgerRules) fact {
	shown := t.shown
	known, isKnown := r.Facts[key]
	if !isKnown && r.hasSeenEndOf(shown) {
		known = fact{Version: shown.Version, Removed: true, SeenAt: time.Now()}
		isKnown = true
	}
	isMoreExact := known.Version.isEstimated() || shown.Version > known.Version
	isFleeting := rules.isFleeting != nil && rules.isFleeting(known.Value)
	switch {
	case !isKnown:
		return shown
	case known.saysSame(shown) && (shown.Version.isEstimated() || !isMoreExact):
		return known
	case !known.contradicts(shown):
		return shown
	case shown.isRestoredAfter(known) && rules.yieldsToRestore(key, known):
		shown.IsUndeleted = true
		return shown
	case t.fate.Removal != "":
		return fact{Version: version(t.fate.Removal), Removed: true, SeenAt: time.Now()}
	case t.fate.IsReplaced && shown.Removed:
		return fact{Version: known.Version, Removed: true, Beats: digestOf(known.Value), SeenAt: time.Now()}
	case t.fate.IsReplaced:
		return shown
	case t.shouldHaveReceived(known) && !t.isAnswered && shown.Removed: // An outdated node must not bring it back.
		return fact{Version: estimatedVersion(time.Now()), Removed: true, SeenAt: time.Now()}
	case t.shouldHaveReceived(known) && (isFleeting || !t.isAnswered && !shown.isRestored()):
		return shown
	case shown.isRestored():
		known.Beats = digestOf(shown.Value)
	}
	return known
}

// hasSeenEndOf reports whether a value without a fact is from a backup, and was removed after that. The removal is long forgotten.
func (r *record) hasSeenEndOf(shown fact) bool {
	return shown.isRestored() && r.Since.Before(shown.RestoredAt) && r.ListedAt.After(shown.Version.time())
}

// shouldHaveReceived reports whether the node has had the time and the peers to receive a fact. That stands in for the fate at an older
// node. One that is cut off notices only after some seconds that it is outdated.
func (t testimony) shouldHaveReceived(known fact) bool {
	isRecent := time.Since(known.SeenAt).Abs() < unnoticedLag
	return !t.isOutdated && !isRecent
}

// isFollowedBy reports whether an event is plainly later than the facts that it changes. Without a version, a client's write always is.
func (r *record) isFollowedBy(e event) bool {
	if e.response.Node.Version == "" && e.Kind != ChangeExpired && !e.Dir {
		return true
	}
	keys := e.removes(maps.Keys(r.Facts))
	if e.Kind == ChangeSet {
		keys = []string{e.Key}
	}
	isRestored := e.Kind == ChangeSet && !e.response.Node.Restored.IsZero()
	return !isRestored && !slices.ContainsFunc(keys, func(key string) bool {
		known, isKnown := r.Facts[key]
		return isKnown && e.precedes(known) && (!known.isAhead() || e.response.Outdated != 0)
	})
}

// precedes reports whether an event is about an earlier value than a fact. The expiry at an older node names only that value.
func (e event) precedes(known fact) bool {
	v := versionOf(e.response.Node, 0)
	if expired := e.response.PrevNode; v.isEstimated() && e.Kind == ChangeExpired && expired != nil && !e.Dir {
		return expired.Value != known.Value
	}
	return v < known.Version
}
