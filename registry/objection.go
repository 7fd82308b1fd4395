package registry

import "time"

// A partition can make a node end a lease that is still renewed elsewhere: the node takes the
// lease over because of one heartbeat, the host goes on at the old owner, and the lease runs out.
// This expiry has a newer version than the entry on the other nodes, so it would remove the entry
// there. The owner therefore objects: it writes the entry again under a higher version. The other
// nodes wait for that before they apply the expiry.

// objectionDelay is the time that an owner has to object. In it the message to the owner must
// arrive, also when it is lost once and sent again, and then the owner's new record.
const objectionDelay = 5 * time.Second

// disputedExpiry is an expiry that waits for an objection.
type disputedExpiry struct {
	incoming
	until time.Time
}

// isDisputed tells whether a record is the expiry of a lease that another living node may
// still be renewing under an older version.
func (s *state) isDisputed(held *record, in *incoming) bool {
	return in.kind == kindExpire && !in.waitedForObjection && held != nil && held.kind == kindFile && held.is(leased) &&
		held.author.alive && held.author != in.author && in.beats(held) &&
		(held.time != in.time || held.node != in.node)
}

// disputeExpiry objects to an expiry if this node owns the lease. Otherwise it tells the
// owner and lets the expiry wait.
func (s *state) disputeExpiry(now time.Time, held *record, in *incoming) {
	if held.author == s.self {
		s.object(now, held.key, in.version())
		return
	}
	for i := range s.disputed {
		if d := &s.disputed[i]; d.author == in.author && d.seq == in.seq {
			return
		}
	}
	in.waitedForObjection = true
	s.disputed = append(s.disputed, disputedExpiry{*in, now.Add(objectionDelay)})
	to := &held.author.outgoing
	to.messages = append(to.messages, leaseMessage{key: in.key, time: in.time, node: in.node, kind: expiryDisputed})
	s.notifyPeers()
}

// object writes an entry again under a version above an expiry, if this node owns the lease
// and it has not run out.
func (s *state) object(now time.Time, key Key, end version) {
	at, err := s.tree.find(key)
	if err != nil || at.node.rec == nil || at.node.rec.author != s.self || at.node.lease() == nil || !at.node.rec.version().isBelow(end) {
		return
	}
	lives := &pendingHeartbeat{value: at.node.Value, ttl: at.node.TTL(), until: s.leases.time(at.node.lease().deadline)}
	if s.rewrite(now, at.node.rec, end.time+1, lives) {
		s.stats.reasserted.Add(1)
	}
}

// takeOverPending takes over a lease that has run out at its owner while a heartbeat that
// came here was on its way there. The heartbeat was answered, so the entry must stay.
func (s *state) takeOverPending(now time.Time, end *record) {
	p := s.pending[end.key]
	if end.kind == kindExpire && p != nil && p.rec.time == end.time && p.rec.node == end.node {
		s.takeOver(now, end.key, p)
	}
}

// replicateDerived sends the derived expiries that have removed an entry of a living node.
// That node cannot know of them: its clock may be behind, and it may never have heard of the
// earlier entry. It objects once it has them. An expiry that has only beaten a tombstone is
// just noted, because sending it could remove a living host beyond a partition.
func (s *state) replicateDerived(lost *record) {
	if s.tombstones.byKey.Len() == 0 {
		return
	}
	for key := range lost.key.path() {
		at := s.tombstones.at(key)
		for _, r := range []*record{at.entry, at.subtree} {
			switch {
			case r == nil || !r.is(derived) || !lost.version().isBelow(r.version()):
			case !lost.kind.isEntry():
				lost.author.hiddenBy = r
			default:
				s.tombstones.add(s.replicate(&record{
					key: r.key, time: r.time, node: r.node, kind: r.kind, action: r.action,
				}), r.until)
			}
		}
	}
}

// mergeUndisputed applies the expiries to which no owner has objected in time.
func (s *state) mergeUndisputed(now time.Time) {
	for len(s.disputed) > 0 && !now.Before(s.disputed[0].until) {
		in := s.disputed[0].incoming
		s.disputed = s.disputed[1:]
		_, _ = s.apply(now, &in)
	}
}
