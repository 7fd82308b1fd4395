package registry

import (
	"container/heap"
	"time"
)

// A journal's age is how long nodes have run on it, by the monotonic clock. Tombstones end at an age, so neither a restart nor a wrong
// wall clock changes their retention.
//
// In place of an entry's two indexes, a tombstone has the age when it was written and the age at which it ends, in seconds. The next run
// continues from the highest age that was written. Earlier releases ignore both numbers and write 0.

const (
	// ageInterval is how often a tombstone is rewritten to record the age. A restart can add that much to the retention.
	ageInterval = time.Minute
	// undatedBatch is how many tombstones of an earlier release one upkeep rewrites.
	undatedBatch = 1024
)

// journalAge is guarded by the store's mutex.
type journalAge struct {
	start, now time.Duration // at instant 0 of this run, and at the latest upkeep
	saved      time.Duration
	savedIn    Key
	undated    []Key // whose tombstones have no end in the journal yet
}

// persisted returns the two numbers of a tombstone, rounded so that it never ends early.
func (a *journalAge) persisted(r *record) (written, end uint64) {
	return uint64(a.now / time.Second), uint64((a.start + time.Duration(r.until) + time.Second - 1) / time.Second)
}

// tombstone adds one whose end is an age, until [loader.resumeTombstones] converts it.
func (l *loader) tombstone(r *record, written, end uint64) {
	s := l.store
	s.age.start = max(s.age.start, time.Duration(written)*time.Second)
	s.tombstones.add(r, instant(time.Duration(end)*time.Second))
}

// resumeTombstones gives the loaded ones the time that they had left, or the whole retention if that is unknown.
func (l *loader) resumeTombstones() {
	s := l.store
	s.age.now, s.age.saved = s.age.start, s.age.start
	whole := s.leases.instant(l.now.Add(s.retention))
	for _, r := range s.tombstones.order {
		if r.until == 0 {
			r.until, s.age.undated = whole, append(s.age.undated, r.key)
		} else {
			r.until = min(r.until-instant(s.age.start), whole)
		}
	}
	heap.Init(&s.tombstones.order)
}

// saveAge keeps the age in the journal up to date. Call it after compensate: like the time until [Store.Synced], a pause does not count.
func (s *state) saveAge(now time.Time) {
	a := &s.age
	if !s.leases.held {
		a.now = a.start + time.Duration(s.leases.instant(now))
	}
	if key, _, found := s.tombstones.byKey.Min(); found && (key != a.savedIn || a.now-a.saved >= ageInterval) {
		a.saved, a.savedIn = a.now, key
		s.dirty.add(key, false)
	}
	n := min(len(a.undated), undatedBatch)
	for _, key := range a.undated[:n] {
		s.dirty.add(key, false)
	}
	if a.undated = a.undated[n:]; n == 0 {
		a.undated = nil
	}
}
