package follow

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"rollcall/lbsync/guard"
	"rollcall/lbsync/pool"
)

// A view has the entries below a prefix as the registry has them, and the causes why others have gone. It is not safe
// for concurrent use.
type view struct {
	entries btree.Map[string, string]
	removed map[string]guard.Cause // by key; of keys that were there at the last take
	dirty   bool                   // whether anything has changed since then
	// unexplained are keys that were missing in a listing, as long as the history may still tell why.
	unexplained map[string]bool
	// lastCause is why the latest entry has gone.
	lastCause guard.Cause
}

func newView() *view {
	return &view{removed: map[string]guard.Cause{}, dirty: true, unexplained: map[string]bool{}}
}

// missing returns the keys that a listing lacks and whose absence has no explanation yet.
func (v *view) missing(entries []pool.Entry) map[string]bool {
	missing := maps.Clone(v.unexplained)
	for _, key := range v.entries.Keys() {
		missing[key] = true
	}
	for _, e := range entries {
		delete(missing, e.Key)
	}
	return missing
}

// replace replaces the entries by those of a listing. changes, in their order, tell why entries are missing.
func (v *view) replace(entries []pool.Entry, changes []Change) {
	var now btree.Map[string, string]
	for _, e := range entries {
		now.Set(e.Key, e.Value)
		delete(v.removed, e.Key)
		old, there := v.entries.Get(e.Key)
		v.dirty = v.dirty || !there || old != e.Value
	}
	v.dirty = v.dirty || now.Len() != v.entries.Len()
	for _, key := range v.entries.Keys() {
		if _, there := now.Get(key); !there {
			v.unexplained[key] = true
		}
	}
	maps.DeleteFunc(v.unexplained, func(key string, _ bool) bool { _, there := now.Get(key); return there })
	for key := range v.unexplained {
		v.removed[key], v.lastCause = guard.CauseUnknown, guard.CauseUnknown
	}
	v.entries = now
	for _, c := range changes {
		v.explain(c)
	}
	maps.DeleteFunc(v.unexplained, func(key string, _ bool) bool {
		explained := v.removed[key] != guard.CauseUnknown
		v.dirty = v.dirty || explained
		return explained
	})
}

// apply applies one change. It returns whether it has changed an entry, and whether the view is still valid; if not, a
// listing is needed.
func (v *view) apply(c Change) (changed, valid bool) {
	switch c.Kind {
	case ChangeSet:
		old, there := v.entries.Set(c.Key, c.Value)
		delete(v.removed, c.Key)
		delete(v.unexplained, c.Key)
		changed = !there || old != c.Value
		v.dirty = v.dirty || changed
		return changed, true
	case ChangeDeleted:
		return v.remove(c, guard.CauseDeleted), true
	case ChangeExpired:
		return v.remove(c, guard.CauseExpired), true
	case ChangeNone:
		return false, true
	case ChangeOther:
	}
	return false, false
}

// remove removes a key, or a directory with all keys below it.
func (v *view) remove(c Change, why guard.Cause) (removed bool) {
	for _, key := range c.removes(v.keys) {
		if _, there := v.entries.Delete(key); there {
			v.removed[key], v.lastCause, v.dirty = why, why, true
			removed = true
		}
	}
	return removed
}

func (v *view) keys(yield func(string) bool) {
	v.entries.Scan(func(key, _ string) bool { return yield(key) })
}

// removes returns the key of a deletion or an expiry. For a directory it returns the known keys below it.
func (c Change) removes(known iter.Seq[string]) []string {
	switch {
	case c.Kind != ChangeDeleted && c.Kind != ChangeExpired:
		return nil
	case !c.Dir:
		return []string{c.Key}
	}
	return slices.DeleteFunc(slices.Collect(known), func(key string) bool { return !isBelow(key, c.Key) })
}

// isBelow tells whether a key is below a directory. Every key is below the empty one.
func isBelow(key, dir string) bool {
	return dir == "" || len(key) > len(dir) && key[len(dir)] == '/' && strings.HasPrefix(key, dir)
}

// explain records why keys are missing that a change has removed. A key that was set again needs a later removal.
func (v *view) explain(c Change) {
	why := guard.CauseDeleted
	switch c.Kind {
	case ChangeDeleted:
	case ChangeExpired:
		why = guard.CauseExpired
	case ChangeSet:
		if v.unexplained[c.Key] {
			v.removed[c.Key] = guard.CauseUnknown
		}
		return
	case ChangeNone, ChangeOther:
		return
	}
	if _, missing := v.removed[c.Key]; missing {
		v.removed[c.Key] = why
	}
	if !c.Dir {
		return
	}
	for key := range v.removed {
		if isBelow(key, c.Key) {
			v.removed[key] = why
		}
	}
}

// take returns the entries, sorted by key, and the causes why others have gone since the last call.
func (v *view) take() (entries []pool.Entry, gone map[string]guard.Cause) {
	entries = make([]pool.Entry, 0, v.entries.Len())
	v.entries.Scan(func(key, value string) bool {
		entries = append(entries, pool.Entry{Key: key, Value: value})
		return true
	})
	gone, v.removed, v.dirty = v.removed, map[string]guard.Cause{}, false
	return entries, gone
}
