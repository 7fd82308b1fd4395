package gossip

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"
)

// relaysSent returns how many relays the nodes have requested.
func relaysSent(nodes []*member) (count uint64) {
	for _, m := range nodes {
		count += m.Stats().Sent.Messages["relay"]
	}
	return count
}

func TestRelayOnlyWhileLinkIsCut(t *testing.T) {
	inBubble(t, func(c *cluster) {
		nodes := c.startAll(4, func(cfg *Config) { cfg.DigestInterval = time.Hour })
		c.whole(5*time.Second, nodes)
		total := 0
		publish := func() (relays uint64) {
			before := relaysSent(nodes)
			for range 10 {
				nodes[0].state.publish("a")
				total++
				c.until(time.Second, "all have it", func() bool { return have(nodes, total) })
				time.Sleep(700 * time.Millisecond)
			}
			return relaysSent(nodes) - before
		}
		if got := publish(); got != 0 {
			t.Errorf("%d relays before the cut", got)
		}
		c.net.Partition(addrs(0, 1), addrs(1, 2))
		begin := time.Now()
		if got, most := publish(), uint64(time.Since(begin)/relayInterval)+1; got > most {
			t.Errorf("%d relays during the cut, want at most %d", got, most)
		}
		c.net.HealAll()
		time.Sleep(lastPause + relayInterval)
		if got := publish(); got != 0 {
			t.Errorf("%d relays after the cut", got)
		}
	})
}

// A node of an earlier release would count the request as malformed.
func TestRelayNeedsReachablePeerThatReadsIt(t *testing.T) {
	now := time.Now()
	stalled, old, current := &peer{author: 1, relays: true}, &peer{author: 2}, &peer{author: 3, relays: true}
	stalled.pushingSince.Store(new(now.Add(-relayInterval)))
	current.pushingSince.Store(&now)
	authors, relays := splitStalled([]*peer{stalled, old, current}, now)
	if !slices.Equal(authors, binary.BigEndian.AppendUint64(nil, 1)) || !slices.Equal(relays, []*peer{current}) {
		t.Errorf("stalled %x, relays %v", authors, relays)
	}
}
