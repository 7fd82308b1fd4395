package follow

import (
	"iter"
	"strings"
	"time"

	"github.com/tidwall/btree"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
)

// A drainSet has the marks at one moment. Nobody changes it. Marks outlast their hosts, so there may be far more marks than hosts.
type drainSet struct {
	marks *btree.Map[string, *drain.Mark] // by the key of the entry, without its first slash, or the id of the machine
	next  time.Time                       // none ends before; zero: none ends by itself
}

// markEdits are new marks by their keys; nil removes one.
type markEdits map[string]*drain.Mark

// with returns a set with some edits. It shares all else with s, which may be nil. One goroutine at a time may call it.
func (s *drainSet) with(edits markEdits) *drainSet {
	next := &drainSet{marks: new(btree.Map[string, *drain.Mark])}
	if s != nil {
		next.marks, next.next = s.marks.Copy(), s.next
	}
	for key, m := range edits {
		if m == nil {
			next.marks.Delete(key)
		} else {
			next.marks.Set(key, m)
			next.next = earlier(next.next, m.Until)
		}
	}
	return next
}

// withoutEnded returns the set without the marks that have ended. One goroutine at a time may call it.
func (s *drainSet) withoutEnded(now time.Time) *drainSet {
	if s == nil || s.next.IsZero() || now.Before(s.next) {
		return s
	}
	next := &drainSet{marks: s.marks.Copy()}
	for key, m := range s.marks.Scan {
		if m.Over(now) {
			next.marks.Delete(key)
		} else {
			next.next = earlier(next.next, m.Until)
		}
	}
	return next
}

// earlier returns the earlier of two times; zero is never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// get returns the mark with a key. The set may be nil.
func (s *drainSet) get(key string) (_ drain.Mark, found bool) {
	if s != nil {
		if m, found := s.marks.Get(key); found {
			return *m, true
		}
	}
	return drain.Mark{}, false
}

// below yields the marks for keys below a prefix. The set may be nil.
func (s *drainSet) below(prefix string) iter.Seq[*drain.Mark] {
	prefix = strings.Trim(prefix, "/") + "/"
	return func(yield func(*drain.Mark) bool) {
		if s != nil {
			s.marks.Ascend(prefix, func(key string, m *drain.Mark) bool { return strings.HasPrefix(key, prefix) && yield(m) })
		}
	}
}

// nextEnd returns when the next mark ends that is for a key below a prefix, or for one of the machines; zero is never.
func (s *drainSet) nextEnd(prefix string, machines []string) (next time.Time) {
	if s == nil || s.next.IsZero() {
		return next
	}
	for m := range s.below(prefix) {
		next = earlier(next, m.Until)
	}
	for _, id := range machines {
		m, _ := s.get(id)
		next = earlier(next, m.Until)
	}
	return next
}

// maxOldMarks is how many old marks a report confirms besides those of known hosts. The pages of older nodes look for them.
const maxOldMarks = 100

// idsBelow returns the ids to confirm for keys below a prefix, whether or not they have hosts. See [hoststate.IsOldMark].
func (s *drainSet) idsBelow(prefix string, now time.Time) (ids []string) {
	old := 0
	for m := range s.below(prefix) {
		if m.ID == "" {
			continue
		}
		if hoststate.IsOldMark(m.At, now) {
			if old++; old > maxOldMarks {
				continue
			}
		}
		ids = append(ids, m.ID)
	}
	return ids
}

// of is [hoststate.DrainOf] for a key below a prefix.
func (s *drainSet) of(prefix, key, instanceID string) (m drain.Mark, drained bool) {
	if s == nil || s.marks.Len() == 0 {
		return m, false
	}
	return hoststate.DrainOf(strings.Trim(prefix, "/")+"/"+key, drain.Machine(key, instanceID), s.get)
}
