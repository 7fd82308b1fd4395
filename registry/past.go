package registry

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Events returns what has happened to a key and to what is below it, oldest first, as far as it is remembered. A hidden name below the key
// is left out.
func (s *Store) Events(key Key) []*Event {
	s.mu.RLock()
	next := s.history.lostBefore(key) + 1
	s.mu.RUnlock()
	var events []*Event
	for {
		s.mu.RLock()
		batch := s.history.read(next, key)
		s.mu.RUnlock()
		for _, e := range batch {
			next = e.Index() + 1
			if e.concerns(key, true) {
				events = append(events, e)
			}
		}
		if len(batch) < readBatch {
			return events
		}
	}
}

// ListAt returns a directory with all files below it, as they were at a time. They have no leases. The error is an [*Error], with
// [CodeIndexCleared] if that is not remembered.
func (s *Store) ListAt(key Key, at time.Time) (Listing, error) {
	now, missing := s.read(key, GetOptions{Recursive: true})
	events := s.Events(key)
	if from := s.remembersFrom(key, events); at.Before(from) {
		return Listing{}, forgotten(now.Index, "the content of %s before %s", key, from.UTC().Format(time.RFC3339))
	}
	if missing != nil && len(events) == 0 {
		return Listing{}, missing
	}
	files := map[Key]*Node{}
	if missing == nil {
		now.eachFile(func(n *Node) { files[n.Key] = n })
	}
	for _, e := range slices.Backward(events) {
		switch {
		case !e.Time().After(at):
			continue
		case e.removesDir() && e.Prev.dir == lostEntries:
			return Listing{}, forgotten(now.Index, "the content of %s when it was removed at %s", e.Node.Key, e.Time().Format(time.RFC3339))
		case e.Prev == nil || e.Prev.IsDir():
			delete(files, e.Node.Key)
		default:
			files[e.Node.Key] = e.Prev
		}
	}
	l := Listing{Node: &Node{Key: key, dir: noEntries}}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		file := *files[name]
		file.grant = nil
		l.Entries = append(l.Entries, Listing{Node: &file})
	}
	return l, nil
}

func forgotten(index uint64, format string, args ...any) error {
	return &Error{Code: CodeIndexCleared, Cause: fmt.Sprintf(format, args...) + " is not in the history", Index: index}
}

// eachFile calls do with each file of a listing.
func (l Listing) eachFile(do func(*Node)) {
	if !l.IsDir() {
		do(l.Node)
	}
	for _, e := range l.Entries {
		e.eachFile(do)
	}
}

// remembersFrom returns since when all events of a key are remembered. These are the events that are.
func (s *Store) remembersFrom(key Key, events []*Event) time.Time {
	s.mu.RLock()
	defer s.mu.RUnlock()
	isWhole := s.history.lostBefore(key) <= s.history.floor
	switch {
	case len(events) == 0 && !isWhole:
		return time.Now()
	case len(events) == 0 || isWhole && s.synced.Before(events[0].Time()):
		return s.synced
	}
	return events[0].Time()
}
