package registry

import (
	"fmt"
	"time"
)

// resetSession replaces this node's copy by that of a peer, because this node has missed
// tombstones that no node holds any more. The node keeps all its entries until all parts have
// arrived. Then it drops what the peer has received and no longer holds. The parts may arrive in
// any order.
type resetSession struct {
	token      uint64
	from       uint64    // the peer's author id
	lastPartAt time.Time // when the latest part began
	parts      map[uint64]bool
	last       *digest // what came with the last part, nil before
	lastPart   uint64
	confirmed  map[*author]map[uint64]struct{}
}

// confirm notes that the peer holds a record. A nil session is allowed.
func (r *resetSession) confirm(by *author, seq uint64) {
	if r == nil {
		return
	}
	if r.confirmed[by] == nil {
		r.confirmed[by] = make(map[uint64]struct{})
	}
	r.confirmed[by][seq] = struct{}{}
}

// isComplete tells whether all parts have arrived.
func (r *resetSession) isComplete() bool {
	return r.last != nil && uint64(len(r.parts)) == r.lastPart+1
}

// resetTimeout is how long a replacement may make no progress before another one takes its place.
const resetTimeout = 10 * time.Second

// beginPart returns the session that a delta is a part of. It returns nil if the delta is part of
// no session, or of one that has ended or competes with the current one: then it is applied like
// any other delta.
func (s *Store) beginPart(from uint64, head deltaHead) *resetSession {
	if head.flags&deltaReset == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.unlock()
	now := time.Now()
	switch {
	case head.token == s.lastReset:
		return nil
	case s.reset != nil && s.reset.token == head.token:
	case s.reset != nil && s.reset.from != from && now.Sub(s.reset.lastPartAt) < resetTimeout:
		return nil
	default:
		s.unclean = true
		s.reset = &resetSession{token: head.token, from: from, parts: map[uint64]bool{}, confirmed: map[*author]map[uint64]struct{}{}}
	}
	s.reset.lastPartAt = now
	return s.reset
}

// endPart notes that a part has been applied, and ends the session after the last of them.
func (s *Store) endPart(session *resetSession, head deltaHead, vector []byte) error {
	var last *digest
	if head.flags&deltaLast != 0 {
		var err error
		if last, err = parseDigest(vector); err != nil {
			return fmt.Errorf("finish reset: %w", err)
		}
	}
	s.mu.Lock()
	session.parts[head.part] = true
	if last != nil {
		session.last, session.lastPart = last, head.part
	}
	complete := s.reset == session && session.isComplete()
	if complete {
		s.reset, s.lastReset = nil, session.token
	}
	s.unlock()
	if complete {
		s.sweep(session)
	}
	return nil
}

// sweep drops what the peer has received and does not hold.
func (s *Store) sweep(session *resetSession) {
	dropped := 0
	var authors []*author
	s.update(func(time.Time) { authors = s.authorsWith(session.last) })
	for _, a := range authors {
		seen, listed := session.last.vector[a.id]
		s.eachRecord(a, func(now time.Time, r *record) {
			_, confirmed := session.confirmed[a][r.seq]
			if confirmed || r.is(derived) || !listed || r.seq > seen.have {
				return // not listed, or above seen.have: the peer has not received it
			}
			s.drop(now, r)
			dropped++
		})
		s.update(func(time.Time) { s.catchUp(a, seen.have) })
	}
	s.update(func(time.Time) { s.unclean = false })
	s.stats.resets.Add(1)
	s.log.Info("dropped entries that were deleted while this node was disconnected", "dropped", dropped)
}

// authorsWith returns the authors that this node or a digest knows.
func (s *state) authorsWith(d *digest) []*author {
	for id := range d.vector {
		s.author(id)
	}
	return s.authorsByID()
}

// catchUp notes that an author's records have been received up to a number, and that some of its
// tombstones are missing here.
func (s *state) catchUp(a *author, have uint64) {
	if a != s.self && have > 0 {
		a.receive(span{0, have})
		a.forgotten = max(a.forgotten, 1)
	}
}

// drop drops a record as if a tombstone had removed it and had been dropped since.
func (s *state) drop(now time.Time, r *record) {
	if !r.kind.isEntry() {
		s.tombstones.drop(r)
		return
	}
	at, err := s.tree.find(r.key)
	if err != nil || at.node.rec != r {
		return
	}
	if !at.node.IsDir() {
		s.removeFromTree(now, at, Delete, r)
		r.retire()
		return
	}
	node := *at.node
	s.leases.release(node.lease())
	node.rec, node.grant = nil, nil
	r.retire()
	s.tree.put(at, &node)
	s.removeEmptyDir(now, node.Key)
}
