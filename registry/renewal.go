package registry

import (
	"slices"
	"time"
)

// A lease is kept by its owner, the node that accepted the entry's latest write. A heartbeat that
// arrives at another node is answered at once and forwarded to the owner. The owner replies
// whether it still keeps the lease. The other node takes the lease over, with a record of its
// own, when the owner is gone, when it does not reply in time, or when it says that the host now
// uses the other node.

// takeOverAfter is how many heartbeats in a row must come through the same other node before the
// owner gives it the lease. Hosts behind a balancer use another node each time.
const takeOverAfter = 3

// A Heartbeat is about one leased entry, see [Store.Renew].
type Heartbeat struct {
	Key   Key
	Value string
}

// renewBatch bounds how many heartbeats are done while the mutex is held once.
const renewBatch = 128

// Renew does many heartbeats at once. An entry that has the value and the TTL gets its TTL again. Nothing else changes, and no watch
// wakes. It returns the keys that it did not renew: a write would change their entries, or make them.
func (s *Store) Renew(heartbeats []Heartbeat, ttl time.Duration, client ClientID) (others []Key) {
	for batch := range slices.Chunk(heartbeats, renewBatch) {
		s.update(func(now time.Time) {
			for _, h := range batch {
				o := PutOptions{Value: h.Value, TTL: ttl, Refresh: true, Client: client}
				at, err := s.tree.find(h.Key)
				if err != nil || !at.node.isRepeatedBy(o) {
					others = append(others, h.Key)
					continue
				}
				s.renew(now, write{PutOptions: o, key: h.Key, action: Update, at: at})
			}
		})
	}
	return others
}

// pendingHeartbeat is a heartbeat that was forwarded and that no owner has confirmed yet.
type pendingHeartbeat struct {
	rec      *record // the entry's record, whose author gets the heartbeat
	value    string
	ttl      time.Duration
	since    time.Time
	until    time.Time // when the lease ends according to this heartbeat
	extended bool      // a later heartbeat has moved until since the message was sent

	// passive marks a heartbeat that may be outdated, because the entry was written elsewhere or this node was paused. It still
	// extends the lease and prevents an early expiry, but takes no running lease over.
	passive bool
}

// outgoingLeases are the lease messages that wait for one other node. The number of entries
// bounds them, because a heartbeat that is pending is not forwarded again.
type outgoingLeases struct {
	heartbeats []*pendingHeartbeat
	messages   []leaseMessage
}

// leaseMessage is a heartbeat on its way to the lease's owner, the owner's reply, or a notice
// about a disputed expiry.
type leaseMessage struct {
	key        Key
	time, node uint64 // the version of the entry's record
	kind       messageKind
	left       time.Duration // of a heartbeat: how long the lease lasts by it
}

// messageKind says what a lease message is. The numbers are part of the protocol.
type messageKind uint8

const (
	heartbeat messageKind = iota

	replyRenewed  // the lease is renewed
	replyTakeOver // the lease is renewed, and the node that asked owns it from now on
	replyExpired  // the lease had run out before: the node that asked must write the entry again
	replyChanged  // the entry has changed or is gone; the node that asked will receive the record

	// expiryDisputed tells an owner that a third node has let a later version of the entry run
	// out. The owner objects if it still renews the lease.
	expiryDisputed
)

// keepRecord returns the record that an entry has after a heartbeat: that of before, unless this node
// becomes the owner of the lease.
func (s *state) keepRecord(now time.Time, n *Node) *record {
	r := n.rec
	switch {
	case r.author == s.self:
		if l := n.lease(); l != nil {
			l.from, l.streak = nil, 0
		}
		return r
	case r.author.alive:
		s.forward(now, n, now.Add(n.TTL()))
		return r
	default:
		r.retire()
		s.stats.takeovers.Add(1)
		own := s.newRecord(now, n.Key, r.kind, Update, quiet|leased)
		own.addToAuthor()
		return own
	}
}

// forward forwards a heartbeat to the lease's owner. By the heartbeat the lease ends at the
// given time.
func (s *state) forward(now time.Time, n *Node, until time.Time) {
	s.compensate(now) // The pending one may be from before a pause.
	if p := s.pending[n.Key]; p != nil && p.rec == n.rec && !p.passive {
		p.until, p.extended = until, true
		return
	}
	s.queueHeartbeat(pendingHeartbeat{rec: n.rec, value: n.Value, ttl: n.TTL(), since: now, until: until})
}

// queueHeartbeat makes a heartbeat the pending one of its entry, and queues it for the owner.
func (s *state) queueHeartbeat(p pendingHeartbeat) {
	s.pending[p.rec.key] = &p
	to := &p.rec.author.outgoing
	to.heartbeats = append(to.heartbeats, &p)
	s.stats.forwarded.Add(1)
	s.notifyPeers()
}

// tellNewOwner tells the node that has taken a lease over how long it lasts by the heartbeats that came here, whether this
// node was the owner or has forwarded one. The host may send its next heartbeat only later.
func (s *state) tellNewOwner(now time.Time, n, prev *Node) {
	if prev == nil || n.rec.author == s.self || !prev.isRepeatedBy(PutOptions{Value: n.Value, TTL: n.TTL(), Dir: n.IsDir()}) {
		return
	}
	var last pendingHeartbeat
	if l := prev.lease(); l != nil && prev.rec.author == s.self {
		last = pendingHeartbeat{value: n.Value, ttl: n.TTL(), since: now, until: s.leases.time(l.deadline)}
	} else if p := s.pending[n.Key]; p != nil && p.rec == prev.rec {
		last = *p
	}
	if last.until.After(now) {
		last.rec, last.passive = n.rec, true
		s.queueHeartbeat(last)
	}
}

// takeOverBatch bounds how many leases are taken over while the mutex is held once.
const takeOverBatch = 1024

// takeOverOverdue takes over the leases whose owners have not replied to a heartbeat for a
// quarter of the TTL.
func (s *state) takeOverOverdue(now time.Time) {
	taken := 0
	for key, p := range s.pending {
		if taken == takeOverBatch {
			return // the next upkeep takes the rest
		}
		switch {
		case p.passive:
			if s.isObsolete(now, p) {
				delete(s.pending, key)
			}
		case !p.rec.author.alive || now.Sub(p.since) >= p.ttl/4:
			s.takeOver(now, key, p)
			taken++
		}
	}
}

// takeOver makes this node the owner of a lease because of a heartbeat that it forwarded.
// If the entry has run out in the meantime it is written again: the answer to the heartbeat has
// promised that it stays.
func (s *state) takeOver(now time.Time, key Key, p *pendingHeartbeat) {
	delete(s.pending, key)
	if s.isObsolete(now, p) {
		return
	}
	// The value is as old as the heartbeat: a newer one must win.
	if s.rewrite(now, p.rec, max(p.rec.time+1, s.clock.wall(p.since)), p) {
		s.stats.takeovers.Add(1)
	}
}

// isObsolete reports whether a heartbeat's TTL has passed, or a write or a removal has replaced its entry.
func (s *state) isObsolete(now time.Time, p *pendingHeartbeat) bool {
	return !p.until.After(now) || s.currentRecord(p.rec.key) != p.rec && !s.hasExpired(p.rec.key, p.rec)
}

// rewrite writes a leased entry again, under a version with the given time.
func (s *state) rewrite(now time.Time, old *record, stamp uint64, p *pendingHeartbeat) bool {
	k, action := kindFile, Set
	if old.kind == kindDir {
		k = kindDir
	}
	if held := s.currentRecord(old.key); held != nil && held.kind.isEntry() {
		action = Update
	}
	s.clock.observe(now, stamp) // so that no other record gets this version
	r := s.number(&record{key: old.key, time: stamp, node: s.self.id, kind: k, action: action, flags: quiet | leased})
	_, changed := s.apply(now, &incoming{record: r, value: p.value, ttl: p.ttl, residual: p.until.Sub(now)})
	return changed
}

// hasExpired tells whether the version of a record is known to have run out.
func (s *state) hasExpired(key Key, r *record) bool {
	end := s.tombstones.at(key).entry
	return end != nil && end.kind == kindExpire && end.time == r.time && end.node == r.node
}

// renewForPeer handles a heartbeat that came to another node, and returns the reply.
func (s *state) renewForPeer(now time.Time, from *author, v leaseMessage) messageKind {
	at, err := s.tree.find(v.key)
	if err != nil || at.node.rec == nil || at.node.rec.time != v.time || at.node.rec.node != v.node {
		if end := s.tombstones.at(v.key).entry; end != nil && end.kind == kindExpire && end.time == v.time && end.node == v.node {
			return replyExpired
		}
		return replyChanged
	}
	if at.node.rec.author != s.self || at.node.lease() == nil {
		return replyTakeOver // this node does not own the lease either
	}
	l := at.node.lease()
	if until := now.Add(min(v.left, at.node.TTL())); until.After(s.leases.time(l.deadline)) {
		node := *at.node
		s.leaseUntil(&node, at.node, at.node.grant.requestedTTL(), until)
		s.tree.put(at, &node)
	}
	if l.from != from {
		l.from, l.streak = from, 0
	}
	if l.streak++; l.streak >= takeOverAfter {
		return replyTakeOver
	}
	return replyRenewed
}

// handleLeaseReply handles an owner's reply to a heartbeat.
func (s *state) handleLeaseReply(now time.Time, v leaseMessage) {
	p := s.pending[v.key]
	if p == nil || p.rec.time != v.time || p.rec.node != v.node {
		return
	}
	switch {
	case v.kind == replyTakeOver && !p.passive, v.kind == replyExpired:
		s.takeOver(now, v.key, p)
	case v.kind == replyChanged: // The record may show that only the owner has changed.
		p.passive = true
	case p.extended:
		p.since = p.until.Add(-p.ttl)
		s.queueHeartbeat(*p)
	default:
		delete(s.pending, v.key)
	}
}

// PendingChanges returns a channel with one slot. It is filled when there may be something to
// send to another node: see OwnDelta, Delta and LeaseMessages.
func (s *Store) PendingChanges() <-chan struct{} { return s.changes }

// LeaseMessages returns the heartbeats and replies that wait for the node with an author id,
// about most bytes of them, and removes them; nil when there are none.
func (s *Store) LeaseMessages(to uint64, most int) []byte {
	s.mu.Lock()
	defer s.unlock()
	a := s.authors[to]
	if a == nil || len(a.outgoing.heartbeats)+len(a.outgoing.messages) == 0 {
		return nil
	}
	now := time.Now()
	b := []byte{wireVersion}
	for len(b) < most && len(a.outgoing.messages) > 0 {
		b = appendLeaseMessage(b, a.outgoing.messages[0])
		a.outgoing.messages = a.outgoing.messages[1:]
	}
	for len(b) < most && len(a.outgoing.heartbeats) > 0 {
		p := a.outgoing.heartbeats[0]
		a.outgoing.heartbeats = a.outgoing.heartbeats[1:]
		p.extended = false
		b = appendLeaseMessage(b, leaseMessage{key: p.rec.key, time: p.rec.time, node: p.rec.node, left: max(p.until.Sub(now), 0)})
	}
	return b
}

// leaseMessageBatch bounds how many messages are handled while the mutex is held once.
const leaseMessageBatch = 128

// HandleLeaseMessages handles what LeaseMessages returned at another node for this one.
func (s *Store) HandleLeaseMessages(from uint64, encoded []byte) error {
	messages, err := parseLeaseMessages(encoded)
	for len(messages) > 0 {
		n := min(len(messages), leaseMessageBatch)
		s.update(func(now time.Time) { s.handleLeaseMessages(now, from, messages[:n]) })
		messages = messages[n:]
	}
	return err
}

func (s *state) handleLeaseMessages(now time.Time, from uint64, messages []leaseMessage) {
	s.compensate(now) // The replies may have waited through a pause.
	a := s.author(from)
	for _, v := range messages {
		switch v.kind {
		case heartbeat:
			v.kind = s.renewForPeer(now, a, v)
			if a.alive {
				a.outgoing.messages = append(a.outgoing.messages, v)
				s.notifyPeers()
			}
		case expiryDisputed:
			s.object(now, v.key, version{v.time, v.node, true})
		default:
			s.handleLeaseReply(now, v)
		}
	}
}
