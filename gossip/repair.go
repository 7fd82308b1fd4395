package gossip

import (
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	// answerTimeout is how long a first sync waits for the next part of an answer before it asks
	// another peer.
	answerTimeout = 2 * time.Second
	// firstPartTimeout is how long other requests wait for the first part of an answer.
	firstPartTimeout = 300 * time.Millisecond
	// gapPause is the time between a gap and the request for what is missing. Most often the
	// missing change is about to arrive on another stream.
	gapPause = 100 * time.Millisecond
	// busyPause is about the time between a busy answer and a request to another peer.
	busyPause = 300 * time.Millisecond
	// syncTick is how often a node that is not ready checks what it waits for.
	syncTick = 100 * time.Millisecond
	// overdueAsks is how many further requests are sent in each interval while no peer answers.
	overdueAsks = 4
	// forgetAsk is how long a request without an answer is kept.
	forgetAsk = time.Minute
)

// anyPeer is the author id that stands for a random peer.
const anyPeer = 0

// repair requests from peers what is missing here (anti-entropy): from a random one at intervals,
// from certain ones at once, and before the node is ready from one after the other.
type repair struct {
	node *Node
	wake chan struct{} // one slot: one of the fields below has changed

	mu      sync.Mutex // held for the time of one operation on memory
	lastID  uint64
	open    map[uint64]*exchange
	wanted  map[uint64]time.Time // when to ask whom, by author
	gaps    map[uint64]time.Time // the same for peers whose changes arrived with a gap before them
	asking  map[uint64]bool      // a request to that author is being sent
	busy    map[uint64]time.Time // when a first sync may ask that author again
	partial map[uint64]bool      // authors that answered in full and were not ready themselves
	synced  bool                 // a ready peer has answered in full
	last    uint64               // the last random peer; the next one is another
	overdue time.Time            // when to ask another peer, unless one has answered in full by then
}

func newRepair(n *Node) *repair {
	return &repair{
		node: n, wake: make(chan struct{}, 1),
		open: make(map[uint64]*exchange), wanted: make(map[uint64]time.Time), gaps: make(map[uint64]time.Time),
		asking: make(map[uint64]bool), busy: make(map[uint64]time.Time), partial: make(map[uint64]bool),
	}
}

// want requests what is missing from a peer at once.
func (r *repair) want(author uint64) { r.wantAt(author, time.Now()) }

// gap requests what is missing from a peer soon, unless it has arrived by then, because the peer
// has sent a change that others precede.
func (r *repair) gap(author uint64) { r.note(r.gaps, author, time.Now().Add(gapPause)) }

func (r *repair) wantAt(author uint64, at time.Time) { r.note(r.wanted, author, at) }

func (r *repair) note(in map[uint64]time.Time, author uint64, at time.Time) {
	r.mu.Lock()
	if old, ok := in[author]; !ok || at.Before(old) {
		in[author] = at
	}
	r.mu.Unlock()
	fill(r.wake)
}

// run sends requests until the context ends.
func (r *repair) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	regular := time.Now().Add(jitter(r.interval()))
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-timer.C:
		}
		now := time.Now()
		if !now.Before(regular) {
			r.wantAt(anyPeer, now)
			for _, p := range r.node.peers.list() {
				if r.node.replays.isAbsent(p.author) || p.stats(now).Stalled > 0 { // A random pick would see a recovery late.
					r.wantAt(p.author, now)
				}
			}
			regular = now.Add(jitter(r.interval()))
		}
		wait := min(regular.Sub(now), r.retryOverdue(now))
		if r.node.Ready() != nil {
			r.firstSync(now)
			wait = min(wait, syncTick)
		}
		timer.Reset(min(wait, r.askWanted(now)))
	}
}

// retryOverdue wants another peer if none has answered for a whole interval, and returns the time until its next check. A node
// that has missed a takeover lets the lease expire, and lacks a living host until a repair succeeds.
func (r *repair) retryOverdue(now time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !now.Before(r.overdue) {
		r.wanted[anyPeer], r.overdue = now, now.Add(r.interval()/overdueAsks)
	}
	return r.overdue.Sub(now)
}

// interval returns the digest interval for the current number of members:
// twice the configured one for 33 to 64, three times for up to 128.
func (r *repair) interval() time.Duration {
	scale := 1.0
	if n := len(r.node.peers.list()) + 1; n > 32 {
		scale += math.Ceil(math.Log2(float64(n) / 32))
	}
	return time.Duration(scale * float64(r.node.cfg.DigestInterval))
}

// askWanted asks the peers whose time has come, and returns the time until the next. It waits
// while an answer is arriving, so that nothing is sent twice. Before the node is ready, only
// firstSync asks.
func (r *repair) askWanted(now time.Time) time.Duration {
	r.mu.Lock()
	if r.node.Ready() != nil {
		clear(r.wanted)
		clear(r.gaps)
	}
	if r.arrivesLocked(now) {
		r.mu.Unlock()
		return gapPause
	}
	due, wait := takeDue(r.wanted, now)
	gaps, next := takeDue(r.gaps, now)
	r.mu.Unlock()
	if len(gaps) > 0 && r.node.state.HasGap() {
		due = append(due, gaps...)
	}
	for _, author := range due {
		p := r.node.peers.get(author)
		if author == anyPeer {
			p = r.another(r.node.peers.list())
		}
		if p != nil {
			r.ask(p, frameAsk)
		}
	}
	return min(wait, next)
}

// arrivesLocked reports whether parts of an answer are arriving, or may be about to.
func (r *repair) arrivesLocked(now time.Time) bool {
	for _, x := range r.open {
		since := now.Sub(x.last)
		if !x.failed && (since < firstPartTimeout || x.parts > 0 && since < answerTimeout) {
			return true
		}
	}
	return false
}

// takeDue removes and returns the authors whose time has come, with the time until the next.
func takeDue(from map[uint64]time.Time, now time.Time) (due []uint64, wait time.Duration) {
	wait = time.Hour
	for author, at := range from {
		if at.After(now) {
			wait = min(wait, at.Sub(now))
			continue
		}
		delete(from, author)
		due = append(due, author)
	}
	return due, wait
}

// pick returns a random peer, nil if there is none.
func pick(all []*peer) *peer {
	if len(all) == 0 {
		return nil
	}
	return all[rand.IntN(len(all))]
}

// another returns a random peer, not the one of the last time if there are others.
func (r *repair) another(all []*peer) *peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := pick(all)
	for p != nil && p.author == r.last && len(all) > 1 {
		p = pick(all)
	}
	if p != nil {
		r.last = p.author
	}
	return p
}

// firstSync asks the next peer that has not answered, unless an answer is arriving, and updates
// whether the node is ready.
func (r *repair) firstSync(now time.Time) {
	all := r.node.peers.list()
	var next []*peer
	missing := 0
	r.mu.Lock()
	synced := r.synced
	for _, p := range all {
		if !r.partial[p.author] {
			missing++
			if !r.asking[p.author] && !now.Before(r.busy[p.author]) {
				next = append(next, p)
			}
		}
	}
	waits := r.awaitsLocked(now)
	if missing == 0 && r.node.cfg.NeedsPeer && !synced {
		r.resetAnswersLocked(now, all)
	}
	r.mu.Unlock()
	if r.node.updateReadiness(now, synced, len(all), missing) || waits {
		return
	}
	if p := pick(next); p != nil {
		r.ask(p, frameAsk)
	}
}

// resetAnswersLocked makes firstSync ask all peers again after a pause, because none of them was
// ready.
func (r *repair) resetAnswersLocked(now time.Time, all []*peer) {
	clear(r.partial)
	for _, p := range all {
		r.busy[p.author] = now.Add(busyPause)
	}
}

// awaitsLocked reports whether an answer is awaited, and drops old requests.
func (r *repair) awaitsLocked(now time.Time) bool {
	waits := false
	for id, x := range r.open {
		switch since := now.Sub(x.last); {
		case since > forgetAsk:
			delete(r.open, id)
		case since < answerTimeout && !x.failed:
			waits = true
		}
	}
	return waits
}

// ask sends a request to a peer, unless one is being sent. It uses a goroutine because sending
// may take time.
func (r *repair) ask(p *peer, kind frameKind) {
	now := time.Now()
	r.mu.Lock()
	r.awaitsLocked(now)
	if r.asking[p.author] {
		r.mu.Unlock()
		return
	}
	p.asked(now)
	r.lastID++
	id := r.lastID
	r.asking[p.author] = true
	r.open[id] = &exchange{author: p.author, asked: now, last: now}
	r.mu.Unlock()
	r.node.tasks.run(func(context.Context) {
		err := r.node.send(p, kind, withID(id, r.node.state.Digest()))
		r.mu.Lock()
		delete(r.asking, p.author)
		if err != nil {
			delete(r.open, id)
			r.busy[p.author] = time.Now().Add(busyPause)
		}
		r.mu.Unlock()
		fill(r.wake)
	})
}

// askBack asks a peer that has just asked this node and has something that is missing here,
// unless an answer is arriving or the node is not ready.
func (r *repair) askBack(p *peer) {
	r.mu.Lock()
	arrives := r.arrivesLocked(time.Now())
	r.mu.Unlock()
	if !arrives && r.node.Ready() == nil {
		r.ask(p, frameAskBack)
	}
}

// forget drops what is kept of peers that are gone.
func (r *repair) forget(isLive func(author uint64) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for author := range r.partial {
		if !isLive(author) {
			delete(r.partial, author)
		}
	}
	for author := range r.busy {
		if !isLive(author) {
			delete(r.busy, author)
		}
	}
}
