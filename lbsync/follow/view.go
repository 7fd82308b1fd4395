package follow

import (
	"rollcall/internal/model/pool"
	"rollcall/lbsync/guard"
)

// A view collects the updates of a service between two decisions. It is not safe for concurrent use.
type view struct {
	entries entrySet
	removed map[string]guard.Cause // by key, since the last take
	dirty   bool                   // whether anything has changed since then
	// wasDeleted is true if the latest entries that have gone were all deleted.
	wasDeleted bool
}

func newView() *view {
	return &view{entries: newEntrySet(nil), removed: map[string]guard.Cause{}, dirty: true}
}

func (v *view) apply(u update) {
	v.entries = u.entries
	for _, e := range u.set {
		delete(v.removed, e.Key)
		v.dirty = true
	}
	if len(u.removed) > 0 {
		v.dirty = true
		v.wasDeleted = true
	}
	for key, cause := range u.removed {
		v.removed[key] = cause
		v.wasDeleted = v.wasDeleted && cause == guard.CauseDeleted
	}
}

// take returns the entries, sorted by key, and the causes why others have gone since the last call.
func (v *view) take() (entries []pool.Entry, gone map[string]guard.Cause) {
	gone = v.removed
	v.removed = map[string]guard.Cause{}
	v.dirty = false
	return v.entries.slice(), gone
}
