package registry

import (
	"slices"
	"time"
)

// upkeepInterval is how often Run shows that it is awake and does the periodic work.
const upkeepInterval = 200 * time.Millisecond

// pauseLimit is how late Run may be before the process counts as paused: by a signal, a debugger,
// or a virtual machine that stood still.
const pauseLimit = time.Second

// overloadSlowdown is how many times as long a lease lasts while the node is overloaded. So hosts outlive a long wait for the node, and a
// dead one still leaves in an overload that does not end.
const overloadSlowdown = 8

// forgetBatch bounds how many tombstones are dropped while the mutex is held once.
const forgetBatch = 256

// upkeep drops old tombstones, takes overdue leases over, and bounds what is kept of authors that
// are gone.
func (s *Store) upkeep() {
	s.forgetDue()
	s.update(func(now time.Time) {
		s.compensate(now)
		s.slowLeases(now)
		s.saveAge(now)
		s.takeOverOverdue(now)
		s.mergeUndisputed(now)
		if now.Sub(s.lastPrune) >= pruneInterval {
			s.lastPrune = now
			s.takeOverRecords()
			s.takeOverBeyondGaps(now, pruneInterval)
			s.pruneAuthors(now)
		}
	})
}

// compensate adds the time that the process was paused to all deadlines, because hosts
// could not send heartbeats in it.
func (s *state) compensate(now time.Time) {
	if s.lastTick.IsZero() {
		return
	}
	if late := now.Sub(s.lastTick) - upkeepInterval; late > pauseLimit {
		s.leases.epoch = s.leases.epoch.Add(late)
		for _, p := range s.pending {
			p.passive = true
		}
		s.stats.pauses.Add(1)
		s.log.Warn("process was paused; extending all leases by the length of the pause", "pause", late.String())
	}
	s.lastTick = now
}

// slowLeases adds most of the time since the previous upkeep to all deadlines, if the node is overloaded.
func (s *state) slowLeases(now time.Time) {
	passed := now.Sub(s.lastUpkeep)
	s.lastUpkeep = now
	isPause := passed > upkeepInterval+pauseLimit
	if s.isOverloaded != nil && s.isOverloaded() && !isPause && !s.leases.held {
		s.leases.epoch = s.leases.epoch.Add(passed - passed/overloadSlowdown)
	}
}

// forgetDue drops the tombstones whose retention is over. It releases the mutex between batches.
func (s *Store) forgetDue() {
	for more := true; more; {
		s.update(func(now time.Time) { more = s.forget(now) })
	}
}

func (s *state) forget(now time.Time) (more bool) {
	s.compensate(now)
	for range forgetBatch {
		r := s.tombstones.due(s.leases.instant(now))
		if r == nil {
			return false
		}
		r.author.forgotten = max(r.author.forgotten, r.seq)
		s.tombstones.drop(r)
	}
	return true
}

// pruneInterval is how often authors that are gone are checked.
const pruneInterval = 10 * time.Second

// maxForgotten bounds the authors that have no records left and are kept for the version vector.
const maxForgotten = 1024

// pruneAuthors drops authors that have no records left. It keeps the youngest of them,
// because the version vector tells a node that was away which of their entries are gone.
func (s *state) pruneAuthors(now time.Time) {
	kept := 0
	for _, a := range slices.Backward(s.authorsByID()) {
		if a.alive || a.records.Len() > 0 || now.Sub(a.lastUsed) < pruneInterval {
			continue
		}
		if kept++; kept > maxForgotten {
			delete(s.authors, a.id)
		}
	}
}
