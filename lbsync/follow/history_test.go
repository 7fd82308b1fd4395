package follow

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/registry/client"
)

// A slowSource has a history, and needs longer than idleTimeout for each change.
type slowSource struct {
	Source
	changes []Change
	end     error  // what follows the last change; nil means silence
	start   uint64 // where the history begins
}

func (s slowSource) Next(ctx context.Context, _ string, after uint64) (Change, error) {
	if after < s.start {
		return Change{}, ErrLostPlace
	}
	var found <-chan time.Time
	next := slices.IndexFunc(s.changes, func(c Change) bool { return c.Index > after })
	if next >= 0 {
		found = time.After(2 * idleTimeout)
	} else if s.end != nil {
		return Change{}, s.end
	}
	select {
	case <-found:
		return s.changes[next], nil
	case <-ctx.Done():
		return Change{}, ctx.Err()
	}
}

// The same moment at two nodes.
const atFirst, atSecond = indexesPerNode + 60_000, 2*indexesPerNode + 60_000

// changeAt returns a change of the key a/h or of its directory.
func changeAt(kind ChangeKind, key string, index uint64) Change {
	return Change{Kind: kind, Key: key, Dir: key == "a", Index: index}
}

// The history of another node is read from before the key was last seen, so it can have removals that explain nothing.
func TestHistoryFindsTheLatestRemoval(t *testing.T) {
	t.Parallel()
	set := func(at int64) Change { return changeAt(ChangeSet, "a/h", uint64(atSecond+at)) }
	deleted := func(at int64) Change { return changeAt(ChangeDeleted, "a/h", uint64(atSecond+at)) }
	expired := func(at int64) Change { return changeAt(ChangeExpired, "a/h", uint64(atSecond+at)) }
	dirDeleted := func(at int64) Change { return changeAt(ChangeDeleted, "a", uint64(atSecond+at)) }
	for name, tt := range map[string]struct {
		changes     []Change
		end         error
		nodeStart   uint64
		want        Change
		isReadAgain bool
	}{
		"after an expiry":               {changes: []Change{expired(-2), set(-1), deleted(1)}, want: deleted(1)},
		"after a deletion":              {changes: []Change{deleted(-2), set(-1), expired(1)}, want: expired(1)},
		"after a deletion in the gap":   {changes: []Change{deleted(1), set(2), expired(3)}, want: expired(3)},
		"after a directory's deletion":  {changes: []Change{dirDeleted(-2), set(-1), expired(1)}, want: expired(1)},
		"with its directory":            {changes: []Change{dirDeleted(1)}, want: dirDeleted(1)},
		"the first node had missed it":  {changes: []Change{deleted(-2)}, want: deleted(-2), isReadAgain: true},
		"later than the listing":        {changes: []Change{deleted(101)}},
		"a node of 19 seconds":          {changes: []Change{deleted(-9500), set(101)}, nodeStart: atSecond - 19000, want: deleted(-9500)},
		"a node of 3 seconds":           {changes: []Change{deleted(-1500), set(101)}, nodeStart: atSecond - 3000, want: deleted(-1500)},
		"a node of one second":          {changes: []Change{deleted(-500), set(101)}, nodeStart: atSecond - 1000, want: deleted(-500)},
		"a node that is too young":      {changes: []Change{deleted(60)}, nodeStart: atSecond + 50},
		"silence after it is set again": {changes: []Change{deleted(-2), set(-1)}, isReadAgain: true},
		"a break after it is set again": {changes: []Change{deleted(-2), set(-1)}, end: ErrLostPlace, isReadAgain: true},
		"a break after a deletion":      {changes: []Change{deleted(1)}, end: ErrLostPlace, isReadAgain: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHistory(gap{keys: missingKeys{"a/h": momentOf(atFirst)}, after: atFirst})
			h.read(t.Context(), upstream{source: slowSource{changes: tt.changes, end: tt.end, start: tt.nodeStart}}, atSecond+100)
			var got Change
			if h.isUsable {
				got = h.removals["a/h"].Change
			}
			if got != tt.want || h.isOver == tt.isReadAgain {
				t.Errorf("%s: got %v, want %v; over: %t", name, got, tt.want, h.isOver)
			}
		})
	}
}

// Each attempt has time for one change. Together they reach the removal.
func TestHistoryResumes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		deleted := changeAt(ChangeDeleted, "a/h", atFirst+30)
		changes := []Change{changeAt(ChangeSet, "a/x", atFirst+10), changeAt(ChangeSet, "a/y", atFirst+20), deleted}
		h := newHistory(gap{keys: missingKeys{"a/h": momentOf(atFirst)}, after: atFirst})
		for range changes {
			ctx, cancel := context.WithTimeout(t.Context(), 3*idleTimeout)
			h.read(ctx, upstream{source: slowSource{changes: changes}}, deleted.Index)
			cancel()
		}
		if got := h.removals["a/h"].Change; got != deleted {
			t.Errorf("got %v, want %v", got, deleted)
		}
	})
}

// A listing overtakes many round trips, and not a single one, however slow that is.
func TestLag(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		waits     []time.Duration
		isTooLong bool
	}{
		"a few round trips":    {waits: slices.Repeat([]time.Duration{10 * time.Millisecond}, 20)},
		"many round trips":     {waits: slices.Repeat([]time.Duration{10 * time.Millisecond}, 30), isTooLong: true},
		"one slow batch":       {waits: []time.Duration{0, time.Second, 0, 0}},
		"two slow round trips": {waits: []time.Duration{0, time.Second, time.Second}, isTooLong: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := lag{limit: maxLag}
			for i, wait := range tt.waits {
				time.Sleep(wait)
				l.see(event{Change{Index: uint64(i)}, &client.Response{Index: 100}})
			}
			if l.isTooLong() != tt.isTooLong {
				t.Errorf("%s: too long is %t", name, l.isTooLong())
			}
		})
	}
}
