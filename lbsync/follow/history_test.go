package follow

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/lbsync/guard"
	"rollcall/lbsync/pool"
)

// A slowSource has a history, and needs longer than explainIdleTimeout for each change.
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
		found = time.After(2 * explainIdleTimeout)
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
	return Change{Kind: kind, Entry: pool.Entry{Key: key}, Dir: key == "a", Index: index}
}

// The history of another node is read from before the key was last seen, so it can have removals that explain nothing.
func TestHistoryHasTheLatestRemoval(t *testing.T) {
	t.Parallel()
	set := changeAt(ChangeSet, "a/h", atSecond-1)
	for name, want := range map[string][]Change{
		"after an expiry":              {changeAt(ChangeExpired, "a/h", atSecond-2), set, changeAt(ChangeDeleted, "a/h", atSecond+1)},
		"after a deletion":             {changeAt(ChangeDeleted, "a/h", atSecond-2), set, changeAt(ChangeExpired, "a/h", atSecond+1)},
		"after that of its directory":  {changeAt(ChangeDeleted, "a", atSecond-2), set, changeAt(ChangeExpired, "a/h", atSecond+1)},
		"the first node had missed it": {changeAt(ChangeDeleted, "a/h", atSecond-2)},
	} {
		synctest.Test(t, func(t *testing.T) {
			got, _ := history(t.Context(), slowSource{changes: want}, "/web", map[string]bool{"a/h": true}, atFirst, atSecond+100)
			if !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", name, got, want)
			}
		})
	}
}

// The second node started less than unnoticedLag ago. It still knows the deletion that the first one has missed.
func TestHistoryOfAYoungNode(t *testing.T) {
	t.Parallel()
	for _, age := range []uint64{19_000, 3000, 1000} {
		synctest.Test(t, func(t *testing.T) {
			want := []Change{changeAt(ChangeDeleted, "a/h", atSecond-age/2)}
			got, _ := history(t.Context(), slowSource{changes: want, start: atSecond - age}, "/web", map[string]bool{"a/h": true}, atFirst, atSecond+100)
			if !slices.Equal(got, want) {
				t.Errorf("%d ms after its start: got %v, want %v", age, got, want)
			}
		})
	}
}

// If the history breaks off after a key was set again, the removal before that is not why it is missing.
func TestBrokenOffHistoryIsReadAgain(t *testing.T) {
	t.Parallel()
	part := []Change{changeAt(ChangeDeleted, "a/h", atSecond-2), changeAt(ChangeSet, "a/h", atSecond-1)}
	for _, end := range []error{nil, ErrLostPlace} {
		synctest.Test(t, func(t *testing.T) {
			v := newView()
			v.apply(part[1])
			changes, read := history(t.Context(), slowSource{changes: part, end: end}, "/web", v.missing(nil), atFirst, atSecond+100)
			v.replace(nil, changes)
			if _, gone := v.take(); read || gone["a/h"] != guard.CauseUnknown || !v.missing(nil)["a/h"] {
				t.Errorf("end %v: read %t, causes %v, still to explain %v", end, read, gone, v.missing(nil))
			}
		})
	}
}
