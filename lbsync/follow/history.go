package follow

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"
)

// A node does not say where its history ends. If its last changes are of other prefixes, it just sends nothing.
const (
	// silenceTimeout ends the first attempt to read the history. Each attempt that brings nothing adds as much for the next.
	silenceTimeout = time.Second
	// idleTimeout, added to two round trips, replaces it once every key has a cause.
	idleTimeout = 50 * time.Millisecond
	// maxSilences is how many attempts in a row may bring nothing. Then the causes stay unknown.
	maxSilences = 5
	// maxFailures is the same for attempts that fail, as they do at a node's limit on watches.
	maxFailures = 60
	// maxFailuresIfCertain replaces it once every key has a cause.
	maxFailuresIfCertain = 3
)

// missingKeys has the keys that a listing lacks, each with a moment at which it existed.
type missingKeys map[string]moment

func (m missingKeys) has(key string) bool {
	_, found := m[key]
	return found
}

// A gap is a time in which the watch may have missed the removal of some keys.
type gap struct {
	keys  missingKeys
	after uint64 // the index at which it begins
	// nodeStart is the index at which the node has started; 0 for unknown.
	nodeStart uint64
}

// A history reads the changes in a gap to find the last removal of each key. It is not safe for concurrent use.
type history struct {
	gap                       // after advances with each change
	removals map[string]event // by key; the latest so far
	// certain are the keys with a removal from after they existed. After an earlier one, a key was probably set again.
	certain   map[string]bool
	roundTrip time.Duration // the longest wait for a change
	// These count the attempts since the latest change.
	silences, failures int

	hasSkipped bool // whether the beginning of the gap is lost
	isUsable   bool // whether no later change of the keys is to be expected
	isOver     bool // whether another attempt is pointless
}

func newHistory(g gap) *history {
	return &history{gap: g, removals: map[string]event{}, certain: map[string]bool{}}
}

func (h *history) isCertain() bool { return len(h.certain) == len(h.keys) }

// read continues up to the index of a listing, for as long as changes come. If the history does not reach back far enough, the next
// attempt reads what is left of it: nobody waits for that one.
func (h *history) read(ctx context.Context, from upstream, upTo uint64) {
	began := h.after
	var err error
	isRefused := false
	for _, start := range h.starts(upTo) {
		err = h.readFrom(ctx, from, start, upTo)
		hasLeftNode := errors.Is(err, errOtherNode) && isSameNode(start, upTo)
		isRefused = errors.Is(err, ErrLostPlace) && !hasLeftNode && h.after == began
		if !isRefused {
			break
		}
	}
	if isRefused {
		isRefused = !h.skipToOldest(err, upTo)
	}
	isSilent := errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil
	switch {
	case h.after != began || ctx.Err() != nil:
		h.silences = 0
		h.failures = 0
	case isSilent:
		h.silences++
	default:
		h.failures++
	}
	h.isOver = err == nil || isRefused || h.hasTriedEnough(isSilent)
	h.isUsable = h.isOver || isSilent
}

// skipToOldest moves to the oldest change that a refusal names, and reports whether there is one to read. It does so once, because a full
// history keeps moving.
func (h *history) skipToOldest(refusal error, upTo uint64) bool {
	cleared, _ := errors.AsType[clearedError](refusal)
	if cleared.first == 0 || cleared.first > upTo || h.hasSkipped {
		return false
	}
	h.after = cleared.first - 1
	h.hasSkipped = true
	return true
}

func (h *history) hasTriedEnough(isSilent bool) bool {
	if h.isCertain() {
		return isSilent || h.failures >= maxFailuresIfCertain
	}
	return h.silences >= maxSilences || h.failures >= maxFailures
}

// starts returns the indexes from which to try, the best first. A node refuses those of a time when it did not run.
func (h *history) starts(upTo uint64) []uint64 {
	starts := historyStarts(h.after, upTo)
	if h.nodeStart > starts[0] && isSameNode(h.nodeStart, upTo) {
		starts = append(starts, h.nodeStart)
		slices.Sort(starts)
	}
	return starts
}

func (h *history) readFrom(ctx context.Context, from upstream, after, upTo uint64) error {
	changes := from.cursor(after)
	for after < upTo {
		e, err := h.next(ctx, changes)
		if err != nil || e.Index > upTo || e.Index <= after {
			return err
		}
		after = e.Index
		e.Change = from.admitPast(e)
		h.note(e)
	}
	return nil
}

func (h *history) next(ctx context.Context, changes *cursor) (event, error) {
	timeout := time.Duration(1+h.silences) * silenceTimeout
	if h.isCertain() {
		timeout = min(timeout, idleTimeout+2*h.roundTrip)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := time.Now()
	e, err := changes.next(ctx)
	if err != nil {
		return e, cmp.Or(ctx.Err(), err) // A Source may return any error when ctx ends.
	}
	h.roundTrip = max(h.roundTrip, time.Since(began))
	return e, nil
}

// note records a change. A key that was set again needs a later removal.
func (h *history) note(c event) {
	h.after = c.Index
	if c.Kind == ChangeSet {
		delete(h.removals, c.Key)
		delete(h.certain, c.Key)
	}
	for _, key := range c.removes(maps.Keys(h.keys)) {
		existed, isMissing := h.keys[key]
		if isMissing { // An earlier removal counts too, because the previous node may have missed it.
			h.removals[key] = c
		}
		if isMissing && momentOf(c.Index) > existed {
			h.certain[key] = true
		}
	}
}

// historyStarts returns the indexes from which to read the history of the node that upTo is from, the best first. If after is from
// another node, its time counts, and that node may have lagged. A node that has just started accepts only the later indexes.
func historyStarts(after, upTo uint64) (starts []uint64) {
	if isSameNode(after, upTo) || isOfEtcd(min(after, upTo)) {
		return []uint64{after}
	}
	known := min(momentOf(after), momentOf(upTo))
	for lag := unnoticedLag; lag >= time.Second/2; lag /= 2 {
		starts = append(starts, known.before(lag).indexAt(upTo))
	}
	return append(starts, known.indexAt(upTo))
}
