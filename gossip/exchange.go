package gossip

import "time"

// exchange is a request that was sent and the state of its answer.
type exchange struct {
	author uint64
	asked  time.Time // when the request was made
	last   time.Time // when the latest part of the answer arrived
	parts  uint32    // parts that were applied
	failed bool      // a part could not be applied
	end    *answerEnd
}

// peerBusy handles a busy answer.
func (r *repair) peerBusy(from, id uint64) {
	r.node.counters.busyReceived.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if x := r.open[id]; x == nil || x.author != from {
		return
	}
	delete(r.open, id)
	if p := r.node.peers.get(from); p != nil {
		p.wasBusy()
	}
	at := time.Now().Add(jitter(busyPause))
	r.busy[from] = at
	if _, ok := r.wanted[anyPeer]; !ok {
		r.wanted[anyPeer] = at
	}
	fill(r.wake)
}

// applied notes that a part of an answer was applied, or could not be.
func (r *repair) applied(from, id uint64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.open[id]
	if x == nil || x.author != from {
		return
	}
	x.last = time.Now()
	x.parts++
	x.failed = x.failed || err != nil
	r.finishLocked(id, x)
}

// ended handles the end of an answer.
func (r *repair) ended(from uint64, e answerEnd) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.open[e.id]
	if x == nil || x.author != from {
		return
	}
	x.last, x.end = time.Now(), &e
	r.finishLocked(e.id, x)
}

// finishLocked closes an exchange if all of the answer has arrived. The end may arrive before the
// last parts, which have streams of their own.
func (r *repair) finishLocked(id uint64, x *exchange) {
	if x.end == nil || x.parts < x.end.parts {
		return
	}
	delete(r.open, id)
	if x.failed {
		r.busy[x.author] = time.Now().Add(busyPause)
		return
	}
	now := time.Now()
	r.overdue = now.Add(r.interval())
	if p := r.node.peers.get(x.author); p != nil {
		p.exchanged(x.asked, now)
		p.ready.Store(x.end.ready)
	}
	if x.end.ready {
		r.synced = true
		r.node.hasMetSeeds.Store(true)
		r.busy[x.author] = now.Add(clockInterval) // it is asked again while this node's clock is wrong
	} else {
		r.partial[x.author] = true
	}
	fill(r.wake)
}
