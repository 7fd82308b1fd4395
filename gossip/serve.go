package gossip

import (
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"rollcall/internal/base/sleep"
)

const (
	// maxServed is how many peers get missing changes at once. Others get a busy answer and ask
	// elsewhere. A peer that misses nothing always gets its answer.
	maxServed = 3
	// serveRate bounds what all answers send together, in bytes a second.
	serveRate = 64 << 20
	// serveTries is how often a part of an answer is sent before the answer is given up.
	serveTries = 4
	// unknownSenderWait is how long a request waits for its sender to become a member here:
	// memberlist may report it a little later.
	unknownSenderWait = 1500 * time.Millisecond
	// maxUnknownSenders bounds the requests that wait for that.
	maxUnknownSenders = 64
)

// server answers the requests of peers.
type server struct {
	node *Node
	rate *rate.Limiter

	mu     sync.Mutex      // held for the time of one operation on memory
	served map[uint64]bool // authors that are being answered
	slots  int             // taken by answers that have something to send
	waits  int             // requests of unknown senders
}

func newServer(n *Node) *server {
	return &server{node: n, rate: rate.NewLimiter(serveRate, chunkSize), served: make(map[uint64]bool)}
}

// take starts to answer a request, on a goroutine of its own. It reports false when the same peer
// is being answered.
func (s *server) take(f frame) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.served[f.author] {
		return false
	}
	s.served[f.author] = true
	begun := s.node.tasks.run(func(ctx context.Context) {
		s.answer(ctx, f)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.served, f.author)
	})
	if !begun {
		delete(s.served, f.author)
	}
	return begun
}

// answer sends a peer what its digest lacks. If this node lacks something itself, it asks back,
// unless the request was already one that asks back.
func (s *server) answer(ctx context.Context, f frame) {
	p := s.find(ctx, f.author)
	if p == nil {
		s.node.counters.dropped.Add(1)
		if f.to != 0 { // A plain request may be a replay.
			s.node.joiner.rejoin(f.author)
		}
		return
	}
	id, digest := f.id()
	lacks, request := s.node.state.Compare(f.author, digest)
	s.sendMissing(ctx, p, id, request)
	if f.kind == frameAsk && lacks {
		s.node.repair.askBack(p)
	}
}

// find returns the peer with an author id. It waits for a while if the peer is not known yet.
func (s *server) find(ctx context.Context, author uint64) *peer {
	if p := s.node.peers.get(author); p != nil {
		return p
	}
	if !s.addWait() {
		return nil
	}
	defer s.endWait()
	const step = unknownSenderWait / 15
	for waited := time.Duration(0); waited < unknownSenderWait; waited += step {
		if !sleep.For(ctx, step) {
			return nil
		}
		if p := s.node.peers.get(author); p != nil {
			return p
		}
	}
	return nil
}

func (s *server) addWait() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waits >= maxUnknownSenders {
		return false
	}
	s.waits++
	return true
}

func (s *server) endWait() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waits--
}

// sendMissing sends the answer: parts and an end, or that this node is busy.
func (s *server) sendMissing(ctx context.Context, p *peer, id uint64, digest []byte) {
	n := s.node
	ready := n.Ready() == nil
	delta, then, err := n.state.Delta(digest, chunkSize)
	if err != nil {
		n.counters.malformed.Add(1)
		n.logError("failed to parse a peer's digest", err)
		return
	}
	if delta != nil {
		if !s.takeSlot() {
			n.counters.busyGiven.Add(1)
			_ = n.send(p, frameBusy, withID(id, nil)) // if this fails, the peer asks another after a time-out
			return
		}
		defer s.giveSlot()
	}
	parts := uint32(0)
	for ; delta != nil; parts++ {
		if !sleep.Unless(ctx, p.gone, s.reserve(time.Now(), len(delta))) || !s.send(ctx, p, frameRepair, withID(id, delta)) {
			return
		}
		if delta, then, err = n.state.Delta(then, chunkSize); err != nil {
			n.logError("failed to parse this node's cursor", err)
			return
		}
	}
	s.send(ctx, p, frameEnd, answerEnd{id: id, parts: parts, ready: ready}.encode())
}

// send sends a part of an answer and tries again after a failure. It reports whether the part was
// sent.
func (s *server) send(ctx context.Context, p *peer, kind frameKind, body []byte) bool {
	pause := firstPause
	for range serveTries {
		if s.node.send(p, kind, body) == nil {
			return true
		}
		if !sleep.Unless(ctx, p.gone, jitter(pause)) {
			return false
		}
		pause *= 2
	}
	return false
}

func (s *server) takeSlot() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.slots >= maxServed {
		return false
	}
	s.slots++
	return true
}

func (s *server) giveSlot() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slots--
}

// reserve returns how long to wait before size bytes may be sent. The limiter takes no more than
// chunkSize at once.
func (s *server) reserve(now time.Time, size int) time.Duration {
	var wait time.Duration
	for ; size > 0; size -= chunkSize {
		wait = s.rate.ReserveN(now, min(size, chunkSize)).DelayFrom(now)
	}
	return wait
}
