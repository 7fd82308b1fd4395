package gossip

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"rollcall/internal/base/sleep"
)

// chunkSize is about the size of one delta. Above it memberlist's reliable send gets no
// faster.
const chunkSize = 64 << 10

// pushGap is the least time between two sends to a peer. The first change after a pause is sent
// at once. Those that follow within pushGap share a connection, because setting one up costs far
// more than what it carries. It grows with the peers, so that a node opens some thousand connections a second at most.
func pushGap(peers int) time.Duration { return time.Millisecond * time.Duration(max(1, peers-1)) }

// Pauses after a failed send, jittered. The first is short, because most failures happen only
// once.
const (
	firstPause = 50 * time.Millisecond
	lastPause  = 2 * time.Second
)

// peer is a live member other than this node, in one of its runs. One goroutine sends to it,
// another applies what it sent.
type peer struct {
	node   *memberlist.Node // a copy of this package, never changed
	author uint64
	wake   chan struct{} // one slot: there may be something to send
	gone   chan struct{} // closed when the peer is no live member any more
	inbox  *inbox
	clock  atomic.Pointer[shownClock] // nil before its first numbered message
	ready  atomic.Bool                // its latest answer said that its first sync is done

	// numbered: the peer reads numbered messages.
	numbered bool
	// relays: the peer reads frameRelay.
	relays bool
	// pushingSince is the time of the first attempt to send what waits for the peer, nil if nothing waits.
	pushingSince atomic.Pointer[time.Time]

	mu        sync.Mutex
	askedAt   time.Time     // when the latest request that was fully answered was made; when the peer came, before the first
	roundTrip time.Duration // from that request until all of the answer was applied; 0 before the first

	unanswered        int       // requests since the latest full answer, without those that got a busy one
	firstAsk, lastAsk time.Time // of these

	// Only the sending goroutine has what follows, once it has begun.
	cursor        []byte // the part of this node's changes that the peer has, if nothing was lost
	leaseMessages []byte // taken from the state, not sent yet
}

// peers is the peers by author, sorted by name.
type peers struct {
	mu     sync.RWMutex // held for the time of one operation on memory
	all    map[uint64]*peer
	sorted []*peer
}

// get returns the peer with an author id, nil if there is none.
func (ps *peers) get(author uint64) *peer {
	ps.mu.RLock()
	defer ps.mu.RUnlock()
	return ps.all[author]
}

// list returns all peers, sorted by name. The slice is not to be changed.
func (ps *peers) list() []*peer {
	ps.mu.RLock()
	defer ps.mu.RUnlock()
	return ps.sorted
}

// update replaces the peers by those of rows, and returns the new ones. Only one goroutine calls
// it.
func (ps *peers) update(rows []entry, own uint64, digest func() []byte) (fresh []*peer) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	all := make(map[uint64]*peer)
	sorted := make([]*peer, 0, len(rows))
	for _, row := range rows {
		if row.Self || row.Author == own || all[row.Author] != nil {
			continue
		}
		p := ps.all[row.Author]
		if p == nil || p.node.Address() != row.Addr || p.node.Name != row.Name {
			p = newPeer(row, digest())
			fresh = append(fresh, p)
		}
		all[row.Author] = p
		sorted = append(sorted, p)
	}
	for author, p := range ps.all {
		if all[author] != p {
			close(p.gone)
		}
	}
	ps.all, ps.sorted = all, sorted
	return fresh
}

func newPeer(row entry, digest []byte) *peer {
	return &peer{
		node:   &memberlist.Node{Name: row.Name, Addr: row.ip, Port: row.port},
		author: row.Author,
		wake:   make(chan struct{}, 1),
		gone:   make(chan struct{}),
		inbox:  newInbox(),

		numbered: row.numbered,
		relays:   row.relays,

		cursor: digest,

		askedAt: time.Now(),
	}
}

// exchanged notes that all of the peer's answer to a request was applied: this node has
// everything that the peer had when it was asked.
func (p *peer) exchanged(asked, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.askedAt, p.roundTrip, p.unanswered = asked, now.Sub(asked), 0
}

// asked notes a request to the peer.
func (p *peer) asked(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.unanswered++; p.unanswered == 1 {
		p.firstAsk = now
	}
	p.lastAsk = now
}

// wasBusy notes that the peer has put a request off.
func (p *peer) wasBusy() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unanswered = max(0, p.unanswered-1)
}

// stalledAfter is how many requests in a row must be without a full answer for a peer to count as stalled. The last may be under way.
const stalledAfter = 4

// stats returns how far this node may be behind the peer.
func (p *peer) stats(now time.Time) PeerStats {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := PeerStats{Name: p.node.Name, RoundTrip: p.roundTrip, Age: now.Sub(p.askedAt)}
	if p.unanswered >= stalledAfter {
		s.Stalled = p.lastAsk.Sub(p.firstAsk)
	}
	return s
}

// push sends to a peer whenever there is something to send, until the peer is gone or the context
// ends.
func (n *Node) push(ctx context.Context, p *peer) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.gone:
			return
		case <-p.wake:
		}
		if !n.drain(ctx, p) {
			return
		}
	}
}

// drain sends to a peer until there is nothing left. After a failure it waits and tries again. It
// reports false when the peer is gone or the context has ended.
func (n *Node) drain(ctx context.Context, p *peer) bool {
	pause, failed := firstPause, false
	for {
		now := time.Now()
		p.pushingSince.CompareAndSwap(nil, &now)
		sent, err := n.pushNext(p)
		if err == nil {
			p.pushingSince.Store(nil)
		}
		switch {
		case err != nil:
			failed = true
			if !sleep.Unless(ctx, p.gone, jitter(pause)) {
				return false
			}
			pause = min(2*pause, lastPause)
		case !sent:
			if failed {
				n.repair.want(p.author)
			}
			return true
		default:
			pause = firstPause
			if !sleep.Unless(ctx, p.gone, pushGap(len(n.peers.list()))) {
				return false
			}
		}
	}
}

// pushNext sends one message of each kind that there is.
func (n *Node) pushNext(p *peer) (sent bool, err error) {
	for _, send := range []func(*peer) (bool, error){n.pushLeaseMessages, n.pushOwn} {
		one, err := send(p)
		if err != nil {
			return sent, err
		}
		sent = sent || one
	}
	return sent, nil
}

func (n *Node) pushLeaseMessages(p *peer) (bool, error) {
	if p.leaseMessages == nil {
		p.leaseMessages = n.state.LeaseMessages(p.author, chunkSize)
	}
	if p.leaseMessages == nil {
		return false, nil
	}
	if err := n.send(p, frameLease, p.leaseMessages); err != nil {
		return false, err
	}
	p.leaseMessages = nil
	return true, nil
}

// pushOwn sends the next part of this node's changes. The cursor moves only if that succeeds.
func (n *Node) pushOwn(p *peer) (bool, error) {
	delta, then, err := n.state.OwnDelta(p.cursor, chunkSize)
	if err != nil {
		n.logError("failed to parse this node's cursor", err)
		p.cursor = n.state.Digest()
		return false, nil
	}
	if delta == nil {
		return false, nil
	}
	if err := n.send(p, framePush, delta); err != nil {
		return false, err
	}
	p.cursor = then
	return true, nil
}

// send sends one message to a peer and waits until it is written.
func (n *Node) send(p *peer, kind frameKind, body []byte) error {
	f := frame{kind: kind, author: n.author, body: body}
	if p.numbered {
		f.to, f.number, f.clock = p.author, n.number.Add(1), n.shownTime(time.Now()).UnixMicro()
		f.clusterID = n.joiner.peersFile.shownClusterID()
	}
	b := f.encode()
	if err := n.list.SendReliable(p.node, b); err != nil {
		n.counters.sendFailures.Add(1)
		return err
	}
	n.counters.sent.count(kind, len(b))
	return nil
}

// jitter returns a random duration from half of d to d.
func jitter(d time.Duration) time.Duration {
	return d/2 + rand.N(d/2+1)
}
