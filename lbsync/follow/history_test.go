package follow

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/lbsync/pool"
)

// A slowSource has a history, and needs longer than explainIdleTimeout for each change.
type slowSource struct {
	Source
	changes []Change
}

func (s slowSource) Next(ctx context.Context, _ string, after uint64) (Change, error) {
	var found <-chan time.Time
	next := slices.IndexFunc(s.changes, func(c Change) bool { return c.Index > after })
	if next >= 0 {
		found = time.After(2 * explainIdleTimeout)
	}
	select {
	case <-found:
		return s.changes[next], nil
	case <-ctx.Done():
		return Change{}, ctx.Err()
	}
}

// The history of another node is read from before the key was last seen, so it can have removals that explain nothing.
func TestHistoryHasTheLatestRemoval(t *testing.T) {
	t.Parallel()
	const seen, other = indexesPerNode + 60_000, 2*indexesPerNode + 60_000 // the same moment at two nodes
	change := func(kind ChangeKind, key string, index uint64) Change {
		return Change{Kind: kind, Entry: pool.Entry{Key: key}, Dir: key == "a", Index: index}
	}
	set := change(ChangeSet, "a/h", other-1)
	for name, want := range map[string][]Change{
		"after an expiry":              {change(ChangeExpired, "a/h", other-2), set, change(ChangeDeleted, "a/h", other+1)},
		"after a deletion":             {change(ChangeDeleted, "a/h", other-2), set, change(ChangeExpired, "a/h", other+1)},
		"after that of its directory":  {change(ChangeDeleted, "a", other-2), set, change(ChangeExpired, "a/h", other+1)},
		"the first node had missed it": {change(ChangeDeleted, "a/h", other-2)},
	} {
		synctest.Test(t, func(t *testing.T) {
			got, _ := history(t.Context(), slowSource{changes: want}, "/web", map[string]bool{"a/h": true}, seen, other+100)
			if !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", name, got, want)
			}
		})
	}
}
