package guard

import (
	"time"

	"rollcall/internal/model/traffic"
)

// A backlog is the requests that wait for one host. Counters do not say which request an answer is for, so it counts for the newest.
// Then a long request is late once, and makes no other look late.
type backlog struct {
	// fresh are not late yet. The oldest come first.
	fresh []batch
	late  int
	// lateSince is when the oldest of the late ones was first seen.
	lateSince time.Time
	// These say nothing against the host: pinned ones have chosen it, and old ones were sent before it was lowered.
	pinned, old int
}

// A batch is the requests that one reading was the first to see.
type batch struct {
	seenAt time.Time
	count  int
}

// settled are the outcomes of a reading, without those of pinned and old requests.
type settled struct {
	prompt, answered, failed int
	// late have just waited for too long. They get one of the other outcomes later.
	late int
	// old is how many old requests were answered.
	old int
}

// add takes a reading. Requests that have waited for timeout are late.
func (b *backlog) add(now time.Time, o traffic.Outcomes, timeout time.Duration) (s settled) {
	if o.Balanced > 0 {
		b.fresh = append(b.fresh, batch{now, o.Balanced})
	}
	b.pinned += o.Pinned

	s.prompt = b.takeFresh(o.Answered)
	s.answered = s.prompt + take(&b.late, o.Answered-s.prompt)
	rest := o.Answered - s.answered
	rest -= take(&b.pinned, rest)
	s.old = take(&b.old, rest)

	failed := o.Failed - take(&b.pinned, o.Failed)
	failed -= take(&b.old, failed)
	s.failed = b.takeFresh(failed)
	s.failed += take(&b.late, failed-s.failed)

	abandoned := max(0, b.size()-o.Waiting)
	abandoned -= take(&b.old, abandoned)
	abandoned -= take(&b.late, abandoned)
	abandoned -= b.takeFresh(abandoned)
	take(&b.pinned, abandoned)

	s.late = b.expire(now.Add(-timeout))
	return s
}

// take subtracts up to n from a count, and returns how much that was.
func take(count *int, n int) int {
	n = min(n, *count)
	*count -= n
	return n
}

func (b *backlog) takeFresh(n int) (taken int) {
	for taken < n && len(b.fresh) > 0 {
		last := len(b.fresh) - 1
		taken += take(&b.fresh[last].count, n-taken)
		if b.fresh[last].count == 0 {
			b.fresh = b.fresh[:last]
		}
	}
	return taken
}

// expire makes the requests late that were seen by a time, and returns their number.
func (b *backlog) expire(seenBy time.Time) (n int) {
	for len(b.fresh) > 0 && !b.fresh[0].seenAt.After(seenBy) {
		if b.late+n == 0 {
			b.lateSince = b.fresh[0].seenAt
		}
		n += b.fresh[0].count
		b.fresh = b.fresh[1:]
	}
	b.late += n
	return n
}

func (b *backlog) size() int {
	n := b.late + b.pinned + b.old
	for _, one := range b.fresh {
		n += one.count
	}
	return n
}

func (b *backlog) makeOld() { *b = backlog{pinned: b.pinned, old: b.size() - b.pinned} }
