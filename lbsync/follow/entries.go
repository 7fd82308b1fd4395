package follow

import (
	"iter"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/guard"
)

// An entrySet has the entries below a prefix, sorted by key.
type entrySet struct{ values *btree.Map[string, string] }

func newEntrySet(entries []pool.Entry) entrySet {
	s := entrySet{new(btree.Map[string, string])}
	for _, e := range entries {
		s.values.Load(e.Key, e.Value)
	}
	return s
}

// clone returns a copy in constant time. It counts as a write.
func (s entrySet) clone() entrySet { return entrySet{s.values.Copy()} }

func (s entrySet) put(e pool.Entry)  { s.values.Set(e.Key, e.Value) }
func (s entrySet) remove(key string) { s.values.Delete(key) }
func (s entrySet) len() int          { return s.values.Len() }

func (s entrySet) has(key string) bool {
	_, found := s.values.Get(key)
	return found
}

func (s entrySet) get(key string) (value string, found bool) { return s.values.Get(key) }

// contains reports whether the set has the key with the same value.
func (s entrySet) contains(e pool.Entry) bool {
	value, found := s.values.Get(e.Key)
	return found && value == e.Value
}

func (s entrySet) all(yield func(pool.Entry) bool) {
	s.values.Scan(func(key, value string) bool { return yield(pool.Entry{Key: key, Value: value}) })
}

func (s entrySet) slice() []pool.Entry {
	return slices.AppendSeq(make([]pool.Entry, 0, s.len()), s.all)
}

func (s entrySet) keys(yield func(string) bool) {
	s.values.Scan(func(key, _ string) bool { return yield(key) })
}

// below yields the keys below a directory.
func (s entrySet) below(dir string) iter.Seq[string] {
	if dir == "" {
		return s.keys
	}
	return func(yield func(string) bool) {
		s.values.Ascend(dir+"/", func(key, _ string) bool { return isBelow(key, dir) && yield(key) })
	}
}

// changedSince returns the entries that a previous set lacks, or has with another value.
func (s entrySet) changedSince(previous entrySet) (changed []pool.Entry) {
	for e := range s.all {
		if !previous.contains(e) {
			changed = append(changed, e)
		}
	}
	return changed
}

// isBelow reports whether a key is below a directory. Every key is below the empty one.
func isBelow(key, dir string) bool {
	return dir == "" || len(key) > len(dir) && key[len(dir)] == '/' && strings.HasPrefix(key, dir)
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

// cause returns why the keys of a deletion or an expiry are gone.
func (c Change) cause() guard.Cause {
	if c.Kind == ChangeExpired {
		return guard.CauseExpired
	}
	return guard.CauseDeleted
}
