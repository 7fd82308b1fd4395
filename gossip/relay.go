package gossip

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"rollcall/internal/base/sleep"
)

// relayInterval is how long a push may wait before a third node is asked to relay it, and how often
// that is repeated. Regular repair would take seconds, in which the previous owner of a lease that
// this node has taken over lets it expire.
const relayInterval = 250 * time.Millisecond

// relayStalled asks a random peer that is reachable to exchange digests with those that are not, until
// the context ends. That peer has this node's changes, so the others request them from it.
func (n *Node) relayStalled(ctx context.Context) {
	for sleep.For(ctx, relayInterval) {
		stalled, relays := splitStalled(n.peers.list(), time.Now())
		if via := pick(relays); via != nil && stalled != nil {
			n.tasks.run(func(context.Context) { _ = n.send(via, frameRelay, stalled) }) // the next round retries
		}
	}
}

// splitStalled returns the peers for which a push has waited for relayInterval, as the body of a
// frameRelay, and those of the others that read it.
func splitStalled(all []*peer, now time.Time) (stalled []byte, relays []*peer) {
	for _, p := range all {
		if since := p.pushingSince.Load(); since != nil && now.Sub(*since) >= relayInterval {
			stalled = binary.BigEndian.AppendUint64(stalled, p.author)
		} else if p.relays {
			relays = append(relays, p)
		}
	}
	return stalled, relays
}

// relay handles the body of a frameRelay, whose length was checked.
func (n *Node) relay(authors []byte) {
	for b := range slices.Chunk(authors, 8) {
		if p := n.peers.get(binary.BigEndian.Uint64(b)); p != nil {
			n.repair.want(p.author)
		}
	}
}
