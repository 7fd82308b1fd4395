package registry

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// Author returns the id of this run of the node.
func (s *Store) Author() uint64 { return s.self.id }

// Digest returns what this node has received, so that a peer can find what is missing.
func (s *Store) Digest() []byte {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.digest().append(nil)
}

func (s *state) digest() *digest {
	d := s.vector()
	for id := range d.vector {
		if s.authors[id].isObsolete() {
			delete(d.vector, id)
		}
	}
	return d
}

// vector is a digest with all authors, also those that have nothing left.
func (s *state) vector() *digest {
	d := &digest{vector: make(map[uint64]progress, len(s.authors))}
	if s.tree.files+s.tree.dirs+s.tombstones.byKey.Len() == 0 {
		d.flags = digestEmpty
	}
	if s.unclean {
		d.flags |= digestUnclean
	}
	for id, a := range s.authors {
		if a.have == 0 && len(a.received) == 0 {
			continue
		}
		m := progress{have: a.have, resentTo: a.resentTo, sums: a.sums}
		if a.alive {
			m.flags = progressAlive
		}
		if a.resend {
			m.flags |= progressResend | progressUncertain
		}
		if len(a.received) > 0 {
			m.flags |= progressUncertain
		}
		d.vector[id] = m
	}
	return d
}

// Compare compares the digest of a peer with what this node has. It tells whether the peer has
// something that this node has not received, and returns the digest to give to Delta. That is the
// same one, unless both nodes have received the same and yet hold different entries in two
// comparisons in a row: then it requests everything again of the authors whose entries differ.
// Call it once for each digest that arrives.
func (s *Store) Compare(from uint64, have []byte) (lacks bool, request []byte) {
	d, err := parseDigest(have)
	if err != nil {
		return false, have // Delta returns the error
	}
	s.mu.Lock()
	defer s.unlock()
	s.renumber(d.vector[s.self.id].have)
	same := true
	for id, m := range d.vector {
		a := s.authors[id]
		lacks = lacks || a == nil && m.have > 0 || a != nil && m.have > a.have
		same = same && a != nil && m.have == a.have && m.flags&progressUncertain == 0 && len(a.received) == 0
	}
	if !same || s.unclean || d.flags&digestUnclean != 0 || !s.requestDifferent(s.author(from), d) {
		return lacks, have
	}
	return lacks, d.append(nil)
}

// renumber handles a peer that has received more records of this node than there are: wrong
// numbers have reached it. It would ignore new records with those numbers, so all records get
// numbers above them.
func (s *state) renumber(believed uint64) {
	if believed <= s.self.have || believed > maxSeq/2 {
		return
	}
	s.log.Error("a peer has seen more of this node's records than this node has; renumbering all records", "have", s.self.have, "peer_has", believed)
	s.self.have = believed
	for _, r := range s.self.records.Values() {
		s.self.records.Delete(r.seq)
		s.self.have++
		r.seq = s.self.have
		s.self.records.Set(r.seq, r)
		s.dirty.add(r.key, true)
	}
	s.notifyPeers()
}

// HasGap tells whether a record is missing here although later ones of its author have arrived.
func (s *Store) HasGap() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, a := range s.authors {
		if len(a.received) > 0 {
			return true
		}
	}
	return false
}

// Checksums may differ for a moment although both nodes have received the same. After resendAt
// comparisons in a row in which they differ, everything is sent again, and then after every
// resendEvery.
const (
	resendAt    = 2
	resendEvery = 16
)

// requestDifferent compares the checksums of a peer that has received the same as this node.
// It reports whether everything is to be sent again, and requests that in the digest.
func (s *state) requestDifferent(peer *author, d *digest) bool {
	differ := make(map[uint64]progress)
	for id, m := range d.vector {
		a := s.authors[id]
		if m.sums[0] != a.sums[0] || a.alive && m.flags&progressAlive != 0 && m.sums[1] != a.sums[1] {
			m.flags |= progressResend | progressUncertain
			differ[id] = m
		}
	}
	if len(differ) == 0 {
		peer.mismatches = 0
		return false
	}
	if peer.mismatches++; peer.mismatches%resendEvery != resendAt {
		return false
	}
	maps.Copy(d.vector, differ)
	s.stats.mismatches.Add(1)
	s.log.Warn("replica mismatch: a peer has different entries after the same updates; resending them", "author", peer.id)
	return true
}

// wants returns the number from which on a copy with the given progress needs an author's
// records.
func (s *state) wants(a *author, m progress, listed bool) (from uint64, wanted bool) {
	switch {
	case m.flags&progressResend != 0:
		return m.resentTo, m.resentTo < a.sendableTo()
	case a.sendableTo() > m.have:
		return m.have, listed || !a.isObsolete()
	default:
		return 0, false
	}
}

// Delta returns the next part of what is missing in a copy of the state with digest have, about
// most bytes of it, and the digest of that copy after it has applied the part; nil when nothing
// more is missing. It fails when have is malformed.
//
// A copy that has missed tombstones which this node no longer holds is replaced: it gets
// everything and drops what is not part of that.
func (s *Store) Delta(have []byte, most int) (delta, then []byte, err error) {
	d, err := parseDigest(have)
	if err != nil {
		return nil, nil, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.needsReset(d) {
		d = &digest{flags: digestReset, token: rand.Uint64(), vector: map[uint64]progress{}}
	}
	p := &packer{store: s, now: time.Now(), d: d, most: most}
	for _, a := range s.authorsByID() {
		m, listed := d.vector[a.id]
		if from, wanted := s.wants(a, m, listed); wanted && !p.full() {
			p.add(a, from)
		}
	}
	delta, then = p.finish()
	return delta, then, nil
}

// OwnDelta is Delta restricted to the records that this node replicates as their author. It never
// replaces the copy.
func (s *Store) OwnDelta(have []byte, most int) (delta, then []byte, err error) {
	d, err := parseDigest(have)
	if err != nil {
		return nil, nil, err
	}
	d.flags &^= digestReset
	s.mu.RLock()
	defer s.mu.RUnlock()
	p := &packer{store: s, now: time.Now(), d: d, most: most}
	if m := d.vector[s.self.id]; s.self.have > m.have {
		p.add(s.self, m.have)
	}
	delta, then = p.finish()
	return delta, then, nil
}

func (s *state) authorsByID() []*author {
	all := make([]*author, 0, len(s.authors))
	for _, a := range s.authors {
		all = append(all, a)
	}
	slices.SortFunc(all, func(a, b *author) int { return cmpID(a.id, b.id) })
	return all
}

// needsReset tells whether a copy has missed a tombstone that this node no longer holds.
func (s *state) needsReset(d *digest) bool {
	switch {
	case d.flags&(digestEmpty|digestReset) != 0:
		return false
	case d.flags&digestUnclean != 0:
		return true
	}
	for id, a := range s.authors {
		if a.forgotten > d.vector[id].have {
			return true
		}
	}
	return false
}

// packer builds one delta.
type packer struct {
	store *Store
	now   time.Time
	d     *digest // what the copy has; raised as records are added
	most  int
	body  []byte
	spans uint64
}

func (p *packer) full() bool { return len(p.body) >= p.most }

// add adds the records of an author after a number, as many as there is room for.
func (p *packer) add(a *author, from uint64) {
	head := spanHead{author: a.id, span: span{from, a.sendableTo()}, forgotten: a.forgotten}
	if a.incomplete {
		head.flags = spanWithheld
	}
	var records []byte
	a.records.Ascend(from+1, func(seq uint64, r *record) bool {
		if seq > head.to {
			return false
		}
		if len(p.body)+len(records) >= p.most {
			head.to = seq - 1
			return false
		}
		if r.is(derived) {
			head.flags |= spanWithheld
		}
		if in, ok := p.store.outgoing(p.now, r); ok {
			records = appendRecord(records, in)
			head.records++
		}
		return true
	})
	for i := range p.store.disputed { // a disputed expiry waits here, but is sent on at once
		if d := &p.store.disputed[i]; d.author == a && d.seq > from && d.seq <= head.to {
			records = appendRecord(records, d.incoming)
			head.records++
		}
	}
	p.body = append(head.append(p.body), records...)
	p.spans++
	m := progress{have: head.to, flags: progressUncertain}
	if before := p.d.vector[a.id]; before.flags&progressResend != 0 && head.to < before.have {
		m = progress{have: before.have, resentTo: head.to, flags: progressUncertain | progressResend}
	}
	p.d.vector[a.id] = m
}

// finish returns the delta and the digest after it, nil if the copy lacks nothing.
func (p *packer) finish() (delta, then []byte) {
	head := deltaHead{spans: p.spans}
	switch {
	case p.d.flags&digestReset == 0:
		if p.spans == 0 {
			return nil, nil
		}
		return append(head.encode(), p.body...), p.d.append(nil)
	case p.spans > 0:
		head.flags, head.token, head.part = deltaReset, p.d.token, p.d.part
		p.d.part++
		return append(head.encode(), p.body...), p.d.append(nil)
	default:
		head.flags, head.token, head.part = deltaReset|deltaLast, p.d.token, p.d.part
		vector := p.store.vector()
		vector.flags &^= digestUnclean
		return vector.append(head.encode()), vector.append(nil)
	}
}

// outgoing returns a record as it is sent; false for one that is not sent.
func (s *state) outgoing(now time.Time, r *record) (incoming, bool) {
	in := incoming{record: r}
	if r.is(derived) {
		return in, false
	}
	if !r.kind.isEntry() {
		in.residual = max(s.leases.time(r.until).Sub(now), 1) // never 0, which means unknown
		return in, true
	}
	at, err := s.tree.find(r.key)
	if err != nil || at.node.rec != r {
		s.log.Error("internal error: a record has no tree node; please report this bug", "key", r.key)
		return in, false
	}
	in.value, in.ttl = at.node.Value, at.node.TTL()
	if l := at.node.lease(); l != nil && r.author != s.self {
		in.residual = max(s.leases.time(l.deadline).Sub(now), 1)
	}
	return in, true
}

// applyBatch bounds how many records are merged while the mutex is held once.
const applyBatch = 64

// Apply merges a delta that came from the node with the given author id. Changed tells whether it
// held something that this node had not received, gap whether something before it is missing. A
// malformed record is dropped alone. The error is for a delta that cannot be read on.
func (s *Store) Apply(from uint64, delta []byte) (changed, gap bool, err error) {
	r := &reader{b: delta}
	head, err := r.deltaHead()
	if err != nil {
		return false, false, err
	}
	session := s.beginPart(from, head)
	for range head.spans {
		sp, err := r.spanHead()
		if err != nil {
			return changed, gap, err
		}
		n, g, err := s.applySpan(session, sp, r)
		changed, gap = changed || n, gap || g
		if err != nil {
			return changed, gap, err
		}
	}
	if session != nil {
		return changed, gap, s.endPart(session, head, r.b)
	}
	return changed, gap, nil
}

// applySpan merges the records of one author.
func (s *Store) applySpan(session *resetSession, head spanHead, r *reader) (changed, gap bool, err error) {
	var by *author
	s.update(func(time.Time) { by = s.author(head.author) })
	batch := make([]incoming, 0, min(head.records, applyBatch))
	for range head.records {
		b := r.bytes(r.uvarint())
		if r.bad {
			return changed, true, errMalformed
		}
		in, err := parseRecord(b, by)
		if err == nil && (in.seq <= head.from || in.seq > head.to) {
			err = errMalformed
		}
		if err != nil {
			s.update(func(now time.Time) { s.logInvalid(now, by, "dropped an invalid record", err) })
			continue
		}
		if batch = append(batch, in); len(batch) == applyBatch {
			s.update(func(now time.Time) { s.applyAll(now, session, by, batch) })
			batch = batch[:0]
		}
	}
	s.update(func(now time.Time) {
		s.applyAll(now, session, by, batch)
		changed, gap = s.receiveSpan(by, head)
	})
	return changed, gap, nil
}

// applyAll applies records of one author that another node has sent.
func (s *state) applyAll(now time.Time, session *resetSession, by *author, batch []incoming) {
	for i := range batch {
		in := &batch[i]
		if by == s.self && in.seq > s.self.have {
			s.logInvalid(now, by, "dropped a record attributed to this node that it did not write", nil)
			continue
		}
		if ahead := s.clock.ahead(now, in.time); ahead > maxSkew {
			s.logSkew(now, by, ahead)
		}
		s.clock.observe(now, in.time)
		if _, changed := s.apply(now, in); changed {
			s.stats.merged.Add(1)
		}
		session.confirm(by, in.seq)
	}
}

// receiveSpan notes that a span of an author has been received, unless the sender left out
// something that a living owner still has.
func (s *state) receiveSpan(by *author, head spanHead) (changed, gap bool) {
	withheld := head.flags&spanWithheld != 0
	if by == s.self || withheld && by.alive {
		return false, false
	}
	s.hadPeers = true
	by.incomplete = by.incomplete || withheld
	if head.from < head.forgotten {
		by.forgotten = max(by.forgotten, head.forgotten) // tombstones that the delta no longer has
	}
	changed = !by.has(head.to)
	by.receive(head.span)
	return changed, by.have < head.to
}

// invalidLogInterval is the least time between two log lines about one author's invalid records.
const invalidLogInterval = time.Minute

func (s *state) logInvalid(now time.Time, by *author, what string, err error) {
	s.stats.refused.Add(1)
	if now.Sub(by.invalidLogged) < invalidLogInterval {
		return
	}
	by.invalidLogged = now
	//nolint:sloglint // one of a few messages
	s.log.Warn(what, "author", by.id, "error", err)
}

func (s *state) logSkew(now time.Time, by *author, ahead time.Duration) {
	if now.Sub(by.invalidLogged) < invalidLogInterval {
		return
	}
	by.invalidLogged = now
	s.log.Warn("clock skew: another node's clock is ahead of this node's", "author", by.id, "ahead", ahead.String())
}
