package gossip

import (
	"slices"
	"testing"
	"time"

	"rollcall/gossip/gossiptest"
)

func peerStats(m *member) map[string]PeerStats {
	all := map[string]PeerStats{}
	for _, p := range m.Stats().Peers {
		all[p.Name] = p
	}
	return all
}

// The round trip to a peer is that of the network to it, in both directions, and of no other.
func TestRoundTripByPeer(t *testing.T) {
	inBubble(t, func(c *cluster) {
		const slow = 200 * time.Millisecond
		for _, other := range addrs(0, 2) {
			c.net.SetLink(addr(2), other, gossiptest.Faults{MinDelay: slow, MaxDelay: slow})
		}
		nodes := c.startAll(3)
		c.whole(2*time.Minute, nodes)
		c.until(2*time.Minute, "all have met all", func() bool {
			for _, m := range nodes {
				for _, p := range m.Stats().Peers {
					if p.RoundTrip == 0 {
						return false
					}
				}
			}
			return true
		})
		time.Sleep(2 * time.Minute) // what was measured while they joined is over
		from := peerStats(nodes[0])
		if len(from) != 2 {
			t.Fatalf("peers %v, want two", from)
		}
		if near, far := from["node001"].RoundTrip, from["node002"].RoundTrip; near <= 0 || near >= slow || far < slow || far > 6*slow {
			t.Errorf("round trips of %v to the near node and %v to the far one", near, far)
		}
	})
}

// While nothing passes between two nodes the age of what one knows of the other grows, whatever a third says of it;
// afterwards it is small again. A peer that is gone has no figures.
func TestAgeByPeer(t *testing.T) {
	inBubble(t, func(c *cluster) {
		nodes := c.startAll(3)
		c.whole(time.Minute, nodes)
		age := func(name string) time.Duration { return peerStats(nodes[0])[name].Age }
		small := func(name string) func() bool {
			return func() bool { return age(name) < 10*DefaultDigestInterval }
		}
		time.Sleep(time.Minute)
		if !small("node001")() || !small("node002")() {
			t.Errorf("ages of %v and %v although all is well", age("node001"), age("node002"))
		}
		c.net.Cut(addr(0), addr(1))
		c.net.Cut(addr(1), addr(0))
		time.Sleep(2 * time.Minute)
		if age("node001") < 90*time.Second || !small("node002")() {
			t.Errorf("ages of %v for the node that is cut off and %v for the other", age("node001"), age("node002"))
		}
		c.net.HealAll()
		c.until(time.Minute, "the age is small again", small("node001"))
		c.crash(nodes[1])
		c.until(5*time.Minute, "the peer is gone", func() bool { return len(peerStats(nodes[0])) == 1 })
	})
}

func TestPeerNotesItsExchanges(t *testing.T) {
	now := time.Now()
	p := newPeer(entry{Name: "a"}, nil)
	if s := p.stats(p.askedAt.Add(time.Minute)); s != (PeerStats{Name: "a", Age: time.Minute}) {
		t.Errorf("before the first exchange: %+v", s)
	}
	p.exchanged(now, now.Add(30*time.Millisecond))
	if s := p.stats(now.Add(time.Second)); s != (PeerStats{Name: "a", RoundTrip: 30 * time.Millisecond, Age: time.Second}) {
		t.Errorf("after it: %+v", s)
	}
}

// A peer that answers probes, and whose streams vanish, counts as stalled until it answers again.
func TestStalledByPeer(t *testing.T) {
	inBubble(t, func(c *cluster) {
		nodes := c.startAll(3)
		c.whole(time.Minute, nodes)
		stalled := func(name string) time.Duration { return peerStats(nodes[0])[name].Stalled }
		c.net.SetLink(addr(1), addr(0), gossiptest.Faults{StreamLoss: 1})
		c.until(time.Minute, "the peer is stalled", func() bool { return stalled("node001") > 20*time.Second })
		if d := stalled("node002"); d != 0 {
			t.Errorf("the healthy peer is stalled for %v", d)
		}
		c.net.SetLink(addr(1), addr(0), gossiptest.Faults{})
		c.until(10*time.Second, "the stall is over", func() bool { return stalled("node001") == 0 })
	})
}

// In a large cluster a peer is asked rarely. Neither one lost answer nor busy ones make it stalled.
func TestRarelyAskedPeerIsNotStalled(t *testing.T) {
	now := time.Now()
	p := newPeer(entry{}, nil)
	p.asked(now)
	for range 10 {
		now = now.Add(time.Hour)
		p.asked(now)
		if d := p.stats(now).Stalled; d != 0 {
			t.Fatalf("stalled for %v", d)
		}
		p.wasBusy()
	}
}

// A lost answer does not postpone repair by a whole interval.
func TestOverdueRepairAsksAnotherPeer(t *testing.T) {
	inBubble(t, func(c *cluster) {
		nodes := c.startAll(3)
		c.whole(time.Minute, nodes)
		c.net.SetLink(addr(1), addr(0), gossiptest.Faults{StreamLoss: 1})
		for range 1200 {
			time.Sleep(100 * time.Millisecond)
			peers := peerStats(nodes[0])
			if age := min(peers["node001"].Age, peers["node002"].Age); age > 3200*time.Millisecond {
				t.Fatalf("no repair for %v", age)
			}
		}
	})
}

// Slow answers cause no further requests, and missing ones cause a bounded number.
func TestRepairRequestRate(t *testing.T) {
	for name, tt := range map[string]struct {
		faults    gossiptest.Faults
		perMinute uint64
	}{
		"slow": {gossiptest.Faults{MinDelay: 400 * time.Millisecond, MaxDelay: 400 * time.Millisecond}, 50},
		"lost": {gossiptest.Faults{StreamLoss: 1}, 240},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(c *cluster) {
				nodes := c.startAll(2)
				c.whole(time.Minute, nodes)
				c.net.SetLink(addr(1), addr(0), tt.faults)
				before := nodes[0].Stats().Sent.Messages["ask"]
				time.Sleep(time.Minute)
				if got := nodes[0].Stats().Sent.Messages["ask"] - before; got > tt.perMinute {
					t.Errorf("%d requests in a minute, want at most %d", got, tt.perMinute)
				}
			})
		})
	}
}

// A node may miss that a member has refuted its death. The member's requests show that it lives.
func TestRequestOfDeadMemberCausesJoin(t *testing.T) {
	inBubble(t, func(c *cluster) {
		nodes := c.startAll(2, func(cfg *Config) { cfg.RejoinInterval, cfg.ClusterID = time.Hour, "one" })
		c.whole(time.Minute, nodes)
		time.Sleep(time.Minute)
		first := nodes[1].peers.list()[0]
		c.net.Partition(addrs(0, 1), addrs(1, 2))
		time.Sleep(2 * time.Minute)
		c.net.HealAll()
		recorded := frame{kind: frameAsk, author: nodes[1].author, body: withID(1, nodes[1].state.Digest())}
		nodes[0].receive(recorded.encode())
		time.Sleep(2 * time.Second)
		if isWhole(nodes) {
			t.Error("a plain request has caused a join")
		}
		nodes[1].repair.ask(first, frameAsk)
		c.whole(2*time.Second, nodes)
	})
}

// Without UDP, a suspect does not hear of the suspicion, so one late probe ends in its death. Its leases must not run out meanwhile.
func TestFalseDeathWithoutUDPEndsImmediately(t *testing.T) {
	for pause := time.Second; pause <= 3*time.Second; pause += 100 * time.Millisecond {
		inBubble(t, func(c *cluster) {
			nodes := c.startAll(3)
			c.whole(time.Minute, nodes)
			for _, from := range addrs(0, 3) {
				for _, to := range addrs(0, 3) {
					c.net.CutPackets(from, to)
				}
			}
			time.Sleep(10 * time.Second)
			c.net.Pause(addr(1))
			time.Sleep(pause)
			c.net.Resume(addr(1))
			for range 600 {
				time.Sleep(100 * time.Millisecond)
				c.until(500*time.Millisecond, "each node has both peers", func() bool {
					return !slices.ContainsFunc(nodes, func(m *member) bool { return len(m.peers.list()) < 2 })
				})
			}
			c.whole(time.Second, nodes)
		})
	}
}
