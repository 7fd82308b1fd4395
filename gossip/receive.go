package gossip

import (
	"bytes"
	"time"
)

// receive handles a message from memberlist, on the goroutine of its stream. It copies what it
// keeps. It may wait for room in an inbox, which slows the sender down.
func (n *Node) receive(b []byte) {
	f, err := decodeFrame(b)
	if err != nil || f.author == n.author {
		n.counters.malformed.Add(1)
		return
	}
	if !n.tasks.isOpen() {
		n.counters.dropped.Add(1)
		return
	}
	p := n.peers.get(f.author)
	if !n.isNew(f, p) {
		n.counters.dropped.Add(1)
		return
	}
	n.counters.received.count(f.kind, len(b))
	n.counters.lastContact.Store(time.Now().UnixNano())
	f.body = bytes.Clone(f.body)
	if p != nil {
		n.incoming.setAlive(p.node.Name)
	}
	switch f.kind {
	case frameAsk, frameAskBack:
		if !n.server.take(f) {
			n.counters.dropped.Add(1)
		}
	case frameBusy:
		id, _ := f.id()
		n.repair.peerBusy(f.author, id)
	default:
		n.enqueue(p, f)
	}
}

// isNew reports whether a message is meant for this run of this node and has not arrived before. It
// cannot tell with a plain one, which changes something here only if a member of an earlier release
// sent it.
func (n *Node) isNew(f frame, p *peer) bool {
	if f.to == 0 {
		return p != nil && !p.numbered || f.kind == frameAsk
	}
	if f.to != n.author || n.incoming.acceptCluster(meta{clusterID: f.clusterID}) != nil {
		return false
	}
	isNew, isBack := n.replays.accept(f.author, f.number)
	if isBack {
		n.incoming.setBack()
	}
	if isNew && p != nil {
		p.clock.Store(&shownClock{clock: time.UnixMicro(f.clock), at: time.Now()})
	}
	return isNew
}

// enqueue puts a message into the inbox of its sender. If there is no room, the message is
// dropped and repair brings its content later.
func (n *Node) enqueue(p *peer, f frame) {
	box, stop := n.unknownSenders, (<-chan struct{})(nil)
	if p != nil {
		box, stop = p.inbox, p.gone
	}
	if box.put(f, stop) {
		return
	}
	n.counters.dropped.Add(1)
	n.repair.gap(f.author)
}

// handle applies a message, on the goroutine of its inbox.
func (n *Node) handle(f frame) {
	switch f.kind {
	case framePush:
		_ = n.apply(f.author, f.body) // logged and counted there
	case frameRepair:
		id, delta := f.id()
		n.repair.applied(f.author, id, n.apply(f.author, delta))
	case frameEnd:
		n.repair.ended(f.author, f.answerEnd())
	case frameRelay:
		n.relay(f.body)
	case frameLease:
		if err := n.state.HandleLeaseMessages(f.author, f.body); err != nil {
			n.counters.applyErrors.Add(1)
			n.logError("rejected lease messages from a peer", err)
		}
	default: // receive keeps the others
	}
}

// apply merges a delta into the state.
func (n *Node) apply(from uint64, delta []byte) error {
	_, gap, err := n.state.Apply(from, delta)
	if err != nil {
		n.counters.applyErrors.Add(1)
		n.logError("rejected a delta from a peer", err)
	}
	if gap {
		n.counters.gaps.Add(1)
		n.repair.gap(from)
	}
	return err
}
