package follow

import (
	"context"
	"maps"
	"slices"
	"time"
)

// A search reads a [history] in its own goroutine, so that a long one delays no new change.
type search struct {
	history *history      // belongs to the goroutine while that runs
	after   uint64        // the index at which its gap begins
	wanted  missingKeys   // the keys that still need a cause
	done    chan struct{} // closed when the goroutine has stopped; nil before it starts and after its results were collected
	retry   *time.Timer   // nil before the first interruption

	wasCollected bool // whether its first attempt is over
}

// resume starts the goroutine unless it runs. It calls stopped at its end.
func (s *search) resume(ctx context.Context, from upstream, upTo uint64, stopped func()) {
	if s.done != nil {
		return
	}
	if s.retry != nil {
		s.retry.Stop()
	}
	done := make(chan struct{})
	s.done = done
	go func() {
		s.history.read(ctx, from, upTo)
		close(done)
		stopped()
	}()
}

func (s *search) hasResults() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// searches are the unfinished searches of a mirror, which guards them. Each listing that lacks keys adds one, and they run side by side.
type searches []*search

// add adds and returns a search for the keys of a gap, except for keys whose search is about to resume.
func (all *searches) add(g gap) (added searches) {
	for _, s := range *all {
		if s.done == nil {
			maps.DeleteFunc(g.keys, func(key string, _ moment) bool { return s.wanted.has(key) })
		}
	}
	if len(g.keys) > 0 {
		added = searches{{history: newHistory(g), after: g.after, wanted: maps.Clone(g.keys)}}
	}
	*all = append(*all, added...)
	return added
}

// settledIndex returns where the oldest gap begins that still lacks a cause, or else the index of the entries.
func (all *searches) settledIndex(index uint64) uint64 {
	for _, s := range *all {
		if len(s.wanted) > 0 {
			return s.after
		}
	}
	return index
}

// drop ends the search for a key that has changed.
func (all *searches) drop(key string) {
	for _, s := range *all {
		delete(s.wanted, key)
	}
}

// dropListed ends the search for the keys that the node has again.
func (all *searches) dropListed(listed entrySet, unsure gap) {
	for _, s := range *all {
		maps.DeleteFunc(s.wanted, func(key string, _ moment) bool { return listed.has(key) && !unsure.keys.has(key) })
	}
}

// await waits until no search runs. The timeout may be nil.
func (all *searches) await(timeout <-chan time.Time) {
	for _, s := range *all {
		if s.done == nil {
			continue
		}
		select {
		case <-s.done:
		case <-timeout:
			return
		}
	}
}

// collect returns the removals that stopped searches have found, by key. For an interrupted search, it calls retry after a pause.
func (all *searches) collect(pause func(failures int) time.Duration, retry func()) map[string]event {
	found := map[string]event{}
	for _, s := range *all {
		if !s.hasResults() {
			continue
		}
		s.done = nil
		s.wasCollected = true
		for key, removal := range s.history.removals {
			if s.history.isUsable && s.wanted.has(key) {
				found[key] = removal
				all.drop(key)
			}
		}
		if s.history.isOver {
			clear(s.wanted)
		}
		if len(s.wanted) > 0 {
			s.retry = time.AfterFunc(pause(1+s.history.silences), retry)
		}
	}
	*all = slices.DeleteFunc(*all, func(s *search) bool { return s.done == nil && len(s.wanted) == 0 })
	return found
}
