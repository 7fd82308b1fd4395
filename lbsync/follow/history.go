package follow

import (
	"context"
	"errors"
	"maps"
	"time"
)

const (
	// explainTimeout limits how long the history is read. Without an answer the hosts are held.
	explainTimeout = time.Second
	// explainIdleTimeout is the limit once every missing key is explained. If the remaining changes are of other
	// prefixes, the registry sends nothing.
	explainIdleTimeout = 50 * time.Millisecond
	// unnoticedLag is how far a node may be behind the others before it notices that and its clients have moved.
	unnoticedLag = 20 * time.Second
	// indexesPerNode is the size of the range of indexes that a node has. Within it, an index counts milliseconds. The first range is
	// no node's: etcd's indexes are there.
	indexesPerNode = 3_125_000_000_000
)

// A moment is the time of an index, in milliseconds. Unlike indexes, those of different nodes can be compared.
type moment uint64

func momentOf(index uint64) moment { return moment(index % indexesPerNode) }

func (m moment) before(d time.Duration) moment { return m - min(m, moment(max(d.Milliseconds(), 0))) }

// indexAt returns the index that the node of another index had at this moment.
func (m moment) indexAt(other uint64) uint64 { return other - other%indexesPerNode + uint64(m) }

func isSameNode(a, b uint64) bool { return a/indexesPerNode == b/indexesPerNode }

// missingKeys has the keys that a listing lacks, each with a moment at which it existed.
type missingKeys map[string]moment

// explain drops the keys that a change has certainly removed. After an older removal, a key may have been set again.
func (m missingKeys) explain(c Change) {
	switch at := momentOf(c.Index); {
	case c.Kind != ChangeDeleted && c.Kind != ChangeExpired:
	case c.Dir:
		maps.DeleteFunc(m, func(key string, existed moment) bool { return at > existed && (key == c.Key || isBelow(key, c.Key)) })
	case at > m[c.Key]:
		delete(m, c.Key)
	}
}

// history reads the changes from one index to another to find out why keys are missing. read is false if a later try
// may find more. It finds nothing if the history does not reach back far enough, or belongs to another registry.
func history(ctx context.Context, source Source, prefix string, keys map[string]bool, after, upTo uint64) (changes []Change, read bool) {
	missing := make(missingKeys, len(keys))
	for key := range keys {
		missing[key] = momentOf(after)
	}
	return historyFromAny(ctx, source, prefix, missing, historyStarts(after, upTo), upTo)
}

// historyFromAny is [history] from the first of some indexes that the node accepts. It refuses those of a time when it did not run.
func historyFromAny(ctx context.Context, source Source, prefix string, missing missingKeys, starts []uint64, upTo uint64) (_ []Change, read bool) {
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	for _, start := range starts {
		changes, err := readHistory(ctx, source, prefix, missing, start, upTo)
		if len(changes) > 0 || !errors.Is(err, ErrLostPlace) {
			return changes, err == nil || len(missing) == 0
		}
	}
	return nil, true
}

// historyStarts returns the indexes from which to read the history of the node that upTo is from, the best first. If after is from
// another node, its time counts, and that node may have lagged. A node that has just started accepts only the later indexes.
func historyStarts(after, upTo uint64) (starts []uint64) {
	if isSameNode(after, upTo) || min(after, upTo) < indexesPerNode {
		return []uint64{after}
	}
	known := min(momentOf(after), momentOf(upTo))
	for lag := unnoticedLag; lag >= time.Second/2; lag /= 2 {
		starts = append(starts, known.before(lag).indexAt(upTo))
	}
	return append(starts, known.indexAt(upTo))
}

// readHistory returns the changes from one index to another of the same node, as far as it gets.
func readHistory(ctx context.Context, source Source, prefix string, missing missingKeys, after, upTo uint64) (changes []Change, _ error) {
	for after < upTo {
		c, err := nextInHistory(ctx, source, prefix, len(missing) == 0, after)
		if err != nil || c.Index > upTo || c.Index <= after {
			return changes, err
		}
		changes = append(changes, c)
		after = c.Index
		missing.explain(c)
	}
	return changes, nil
}

// nextInHistory returns the first change after an index.
func nextInHistory(ctx context.Context, source Source, prefix string, explained bool, after uint64) (Change, error) {
	if explained {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, explainIdleTimeout)
		defer cancel()
	}
	return source.Next(ctx, prefix, after)
}
