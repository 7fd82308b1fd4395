package registry

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/tidwall/btree"
)

// WatchOptions say what a watch sees.
type WatchOptions struct {
	// Since is the first index of interest (v2's waitIndex); 0 means from now on.
	Since uint64
	// Recursive includes the events below the key, hidden names left out.
	Recursive bool
	// Stream keeps the watch going after its first event.
	Stream bool
	// Passive is for a reader that can do without the watch. It leaves half of [Limits.Watches] to the others.
	Passive bool
}

// Watch follows the events of a key, in order, each once, with no gap. Its reader
// calls Next from one goroutine and Close at the end.
type Watch struct {
	// StartIndex is the node's index when the watch began. What happened up to it
	// and from Since on is delivered first.
	StartIndex uint64

	store *Store
	key   Key
	opts  WatchOptions
	pos   int // among the watches of the key, -1 when it is off; guarded by store.mu

	// behind: the reader has yet to read the history from index next on, and no event is
	// delivered until it has. The reader changes both while it holds store.mu for reading.
	behind bool
	next   uint64

	mu    sync.Mutex // below store.mu: may be taken while that is held
	queue []*Notice
	limit int // unread events allowed: what the history gave it comes on top
	lost  *Error
	ready chan struct{} // one slot: something to see in queue or lost
}

// Watch begins a watch. The error is an [*Error] with [CodeIndexCleared] when
// events from o.Since on may be lost: because the history no longer reaches back
// that far, or because the index is of another node or of an earlier run of this
// one whose journal does not tell. The reader then has to list again. It is one with
// [CodeLimit] when the watch would have to wait and [Limits.Watches] are waiting.
func (s *Store) Watch(key Key, o WatchOptions) (*Watch, error) {
	w := &Watch{store: s, key: key, opts: o, pos: -1, limit: s.watchQueue, ready: make(chan struct{}, 1)}
	if o.Since > 0 {
		if err := w.resume(); err != nil {
			return nil, err
		}
	}
	if len(w.queue) == 0 || o.Stream {
		if err := w.join(); err != nil {
			return nil, err
		}
	}
	s.stats.watches.Add(1)
	return w, nil
}

// resume begins to read the history, until there is an event to deliver or nothing more to read.
func (w *Watch) resume() error {
	s := w.store
	s.mu.RLock()
	from, err := s.firstUnread(w.key, w.opts.Since)
	w.behind, w.next, w.StartIndex = true, from, s.index.last
	s.mu.RUnlock()
	if err != nil {
		return err
	}
	for w.behind && len(w.queue) == 0 {
		w.readOn()
	}
	if w.lost != nil {
		return w.lost
	}
	return nil
}

// readOn reads some of the history. Many watches that resume at once, after a failover, hold up
// neither each other nor the heartbeats.
func (w *Watch) readOn() {
	w.store.mu.RLock()
	defer w.store.mu.RUnlock()
	w.readOnLocked()
}

func (w *Watch) readOnLocked() {
	s := w.store
	if s.history.lostBefore(w.key) >= w.next {
		w.behind = false
		w.lost = s.cleared(w.key, w.next)
		if w.pos >= 0 {
			s.stats.watchesLost.Add(1)
		}
		return
	}
	events := s.history.read(w.next, w.key)
	w.behind = len(events) == readBatch
	for _, e := range events {
		w.next = e.Index() + 1
		if !e.concerns(w.key, w.opts.Recursive) {
			continue
		}
		w.queue = append(w.queue, &Notice{Event: e})
		if !w.opts.Stream {
			w.behind = false
			break
		}
	}
	w.limit = s.watchQueue + len(w.queue)
}

// join lets a watch take part from now on, unless the event that it waits for has happened.
func (w *Watch) join() error {
	s := w.store
	s.mu.Lock()
	defer s.unlock()
	w.StartIndex = s.index.last
	for more := w.opts.Since > 0; more; more = w.behind && !w.opts.Stream {
		w.readOnLocked() // what has happened since it read last
	}
	if w.lost != nil {
		return w.lost
	}
	if len(w.queue) > 0 && !w.opts.Stream {
		return nil
	}
	if n := s.hub.n + 1; exceeds(n, s.limits.Watches) || w.opts.Passive && exceeds(2*n, s.limits.Watches) {
		return s.refuse(LimitWatches, int64(n), int64(s.limits.Watches))
	}
	s.hub.add(w)
	return nil
}

// firstUnread returns where a watch that resumes at an index begins to read the history. It
// refuses an index from which on this node cannot tell every event. An index without a tag is no
// node's: it asks for all there has been.
func (s *state) firstUnread(key Key, since uint64) (uint64, error) {
	lost := s.history.lostBefore(key)
	switch indexTag(since) {
	case 0:
		if lost < s.start {
			return lost + 1, nil
		}
	case s.index.tag:
		if since > lost && since <= s.index.last+maxLead && !isInGap(s.gaps, since) {
			return since, nil
		}
	}
	return 0, s.cleared(key, since)
}

func (s *state) cleared(key Key, since uint64) *Error {
	return &Error{
		Code:  CodeIndexCleared,
		Cause: fmt.Sprintf("the requested history has been cleared [%d/%d]", s.history.lostBefore(key)+1, since),
		Index: s.index.last,
	}
}

// Next returns the next event and waits for one if need be. It fails with the
// context's error, or with an [*Error] of [CodeIndexCleared] when the reader was so
// slow that events had to be dropped: the watch has ended then. After the one event
// of a watch that is no stream there is nothing to wait for but the context's end.
func (w *Watch) Next(ctx context.Context) (*Notice, error) {
	for {
		if e, err := w.take(); e != nil || err != nil {
			return e, err
		}
		if w.behind {
			w.readOn()
			continue
		}
		select {
		case <-w.ready:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (w *Watch) take() (*Notice, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lost != nil {
		return nil, w.lost
	}
	if len(w.queue) == 0 {
		return nil, nil //nolint:nilnil // nothing yet, and nothing wrong
	}
	e := w.queue[0]
	w.queue[0] = nil
	w.queue = w.queue[1:]
	return e, nil
}

// Backlog yields the events after an index that have already happened, as a watch that resumes there would get them. It never waits, and it
// ends where the history has a gap. It has no effect on Next.
func (w *Watch) Backlog(after uint64) iter.Seq[*Notice] {
	return func(yield func(*Notice) bool) {
		past := &Watch{store: w.store, key: w.key, opts: w.opts, pos: -1, behind: true, next: after + 1}
		past.opts.Stream = true
		for past.behind {
			past.queue = nil
			past.readOn()
			for _, n := range past.queue {
				if !yield(n) {
					return
				}
			}
		}
	}
}

// Close ends the watch; it may be called more than once.
func (w *Watch) Close() {
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	w.store.hub.remove(w)
}

// deliver queues a notice and tells whether the watch goes on. It never blocks: a
// reader that leaves too many events unread loses its place.
func (w *Watch) deliver(n *Notice) (goesOn bool) {
	if w.behind {
		return true // it reads the event from the history
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	defer w.signal()
	if len(w.queue) >= w.limit {
		w.loseLocked(n.Index())
		return false
	}
	w.queue = append(w.queue, n)
	return w.opts.Stream
}

// loseIfLate ends a watch that could not resume at its next event, and tells whether it did.
func (w *Watch) loseIfLate(kept *history) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.queue) == 0 || w.queue[0].Index() > kept.lostBefore(w.key) {
		return false
	}
	w.loseLocked(w.queue[len(w.queue)-1].Index())
	w.signal()
	return true
}

// loseLocked has the reader told that it lost its place, at an index.
func (w *Watch) loseLocked(index uint64) {
	w.lost = &Error{
		Code:  CodeIndexCleared,
		Cause: fmt.Sprintf("the watch was too slow: %d events were not read in time", len(w.queue)),
		Index: index,
	}
	w.queue = nil
	w.store.stats.watchesLost.Add(1)
}

func (w *Watch) signal() { fill(w.ready) }

// hub finds the watches that an event concerns. It is guarded by the store's mutex.
type hub struct {
	byKey btree.Map[Key, []*Watch]
	n     int
}

func (h *hub) add(w *Watch) {
	list, _ := h.byKey.Get(w.key)
	w.pos = len(list)
	h.byKey.Set(w.key, append(list, w))
	h.n++
}

func (h *hub) remove(w *Watch) {
	if w.pos < 0 {
		return
	}
	list, _ := h.byKey.Get(w.key)
	last := len(list) - 1
	list[last].pos = w.pos
	list[w.pos] = list[last]
	list[last] = nil
	w.pos = -1
	h.n--
	if last == 0 {
		h.byKey.Delete(w.key)
		return
	}
	h.byKey.Set(w.key, list[:last])
}

// notify delivers an event to all watches that it concerns.
func (h *hub) notify(e *Event) {
	if h.n == 0 {
		return
	}
	n := &Notice{Event: e}
	for key := e.Node.Key; ; key = key.Parent() {
		h.notifyKey(key, n)
		if key == Root {
			break
		}
	}
	if e.removesDir() {
		for _, key := range h.keysBelow(e.Node.Key) {
			h.notifyKey(key, n)
		}
	}
}

func (h *hub) notifyKey(key Key, n *Notice) {
	list, _ := h.byKey.Get(key)
	for _, w := range slices.Backward(list) {
		if n.Index() < w.opts.Since || !n.concerns(key, w.opts.Recursive) {
			continue
		}
		if !w.deliver(n) {
			h.remove(w)
		}
	}
}

// unreadShare is the part of the history's bytes that may have gone from it before watches are
// looked at for what they still hold of that.
const unreadShare = 8

// dropLate ends the watches that have not read what has gone from the history. What is unread
// thus takes little more memory than the history, however many watches there are.
func (h *hub) dropLate(kept *history) {
	var late []*Watch
	h.byKey.Scan(func(_ Key, list []*Watch) bool {
		for _, w := range list {
			if w.loseIfLate(kept) {
				late = append(late, w)
			}
		}
		return true
	})
	for _, w := range late {
		h.remove(w)
	}
}

func (h *hub) keysBelow(dir Key) []Key {
	var keys []Key
	prefix := string(dir) + "/"
	h.byKey.Ascend(Key(prefix), func(key Key, _ []*Watch) bool {
		if !strings.HasPrefix(string(key), prefix) {
			return false
		}
		keys = append(keys, key)
		return true
	})
	return keys
}
