package registry

import (
	"container/heap"
	"time"
)

// lease is a leased entry's place in the expiry queue. It outlives the versions of its entry: a
// heartbeat moves the deadline and leaves the queue alone. [Store.expire] ends those that
// have run out.
type lease struct {
	key      Key
	deadline instant // when the entry really expires
	queued   instant // when the queue checks it next, never after deadline
	pos      int     // index in the heap

	client *client // who holds it; nil: unknown
	from   *author // the node that forwarded the latest heartbeats; nil: they came here directly
	streak int32   // how many of them in a row
	orphan bool    // the owner is gone
}

// client counts the leases that a client holds at this node.
type client struct {
	id     ClientID
	leases int
}

// instant is a time as nanoseconds since the queue's epoch on the monotonic clock. It has a third
// of the size of a time.Time, which matters with one for each lease.
type instant int64

// leases is the expiry queue, a heap by queued time. A heartbeat is by far the most frequent
// change. It writes the deadline only; the queue moves the lease when its queued time comes.
type leases struct {
	epoch   time.Time
	heap    leaseHeap
	orphans int
	held    bool    // no lease ends
	since   instant // since when none does
	clients map[ClientID]*client
}

func (q *leases) instant(t time.Time) instant { return instant(t.Sub(q.epoch)) }
func (q *leases) time(i instant) time.Time    { return q.epoch.Add(time.Duration(i)) }

// add puts a new lease into the queue.
func (q *leases) add(key Key, deadline time.Time) *lease {
	l := &lease{key: key, deadline: q.instant(deadline), queued: q.instant(deadline)}
	heap.Push(&q.heap, l)
	return l
}

// move gives the lease another deadline.
func (q *leases) move(l *lease, deadline time.Time) {
	l.deadline = q.instant(deadline)
	if l.deadline < l.queued {
		l.queued = l.deadline
		heap.Fix(&q.heap, l.pos)
	}
}

// release takes the lease out of the queue. A nil lease is none.
func (q *leases) release(l *lease) {
	if l != nil {
		q.setOrphan(l, false)
		heap.Remove(&q.heap, l.pos)
		if c := l.client; c != nil {
			if c.leases--; c.leases == 0 {
				delete(q.clients, c.id)
			}
		}
	}
}

// setClient notes who holds a lease, unless that is known. A nil lease is none.
func (q *leases) setClient(l *lease, id ClientID) {
	if l == nil || l.client != nil || id == (ClientID{}) {
		return
	}
	c := q.clients[id]
	if c == nil {
		c = &client{id: id}
		q.clients[id] = c
	}
	c.leases++
	l.client = c
}

// heldBy returns how many leases a client holds.
func (q *leases) heldBy(id ClientID) int {
	if c := q.clients[id]; c != nil {
		return c.leases
	}
	return 0
}

// setOrphan notes whether the lease's owner is gone.
func (q *leases) setOrphan(l *lease, gone bool) {
	switch {
	case gone && !l.orphan:
		q.orphans++
	case !gone && l.orphan:
		q.orphans--
	}
	l.orphan = gone
}

// hold stops all leases from ending until free.
func (q *leases) hold(now time.Time) { q.held, q.since = true, q.instant(now) }

// free lets leases end again. Each deadline moves by the time that they were held.
func (q *leases) free(now time.Time) {
	if q.held {
		q.held, q.epoch = false, q.epoch.Add(now.Sub(q.time(q.since)))
	}
}

// next returns when the queue must be checked; false when it is empty or held.
func (q *leases) next() (time.Time, bool) {
	if len(q.heap) == 0 || q.held {
		return time.Time{}, false
	}
	return q.time(q.heap[0].queued), true
}

// skipRenewed moves renewed leases from the front of the queue to their deadlines, at most a batch. Otherwise the node would wake up for
// each of them.
func (q *leases) skipRenewed() {
	for range min(expiryBatch, len(q.heap)) {
		l := q.heap[0]
		if l.deadline <= l.queued {
			return
		}
		l.queued = l.deadline
		heap.Fix(&q.heap, 0)
	}
}

// isDue tells whether a lease may have run out at time now.
func (q *leases) isDue(now time.Time) bool {
	return len(q.heap) > 0 && !q.held && q.heap[0].queued <= q.instant(now)
}

// expired returns a lease that has run out at time now, the earliest first, or nil.
// It stays in the queue.
func (q *leases) expired(now time.Time) *lease {
	for q.isDue(now) {
		l := q.heap[0]
		if l.deadline <= l.queued {
			return l
		}
		l.queued = l.deadline
		heap.Fix(&q.heap, 0)
	}
	return nil
}

// leaseHeap implements heap.Interface.
type leaseHeap []*lease

func (h leaseHeap) Len() int           { return len(h) }
func (h leaseHeap) Less(i, j int) bool { return h[i].queued < h[j].queued }

func (h leaseHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].pos, h[j].pos = i, j
}

func (h *leaseHeap) Push(x any) {
	l := x.(*lease)
	l.pos = len(*h)
	*h = append(*h, l)
}

func (h *leaseHeap) Pop() any {
	last := len(*h) - 1
	l := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return l
}

// expireDue ends what is due before a read, so that no reader sees an entry whose lease has run out.
func (s *Store) expireDue(now time.Time) {
	s.mu.RLock()
	due := s.leases.isDue(now)
	s.mu.RUnlock()
	if due {
		s.update(func(time.Time) {})
	}
}

// expire ends leases that have run out, the earliest first, at most a batch.
func (s *state) expire(now time.Time) {
	s.compensate(now)
	for range expiryBatch {
		l := s.leases.expired(now)
		if l == nil {
			return
		}
		at, err := s.tree.find(l.key)
		if err != nil || at.node.lease() != l {
			panic("registry: a lease without its node: " + string(l.key))
		}
		s.stats.expirations.Add(1)
		s.end(now, at)
	}
}
