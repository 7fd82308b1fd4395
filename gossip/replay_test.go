package gossip

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"rollcall/gossip/gossiptest"
)

// Messages that somebody recorded and sends again change nothing.
func TestReplayedMessages(t *testing.T) {
	inBubble(t, func(c *cluster) {
		c.net.SetFaults(gossiptest.Faults{MinDelay: time.Millisecond, MaxDelay: 2 * time.Millisecond, Replay: 1})
		nodes := c.startAll(3)
		c.whole(10*time.Second, nodes)
		for _, text := range []string{"1", "2", "3"} {
			nodes[0].state.sendMessage(nodes[1].author, text)
		}
		c.until(time.Second, "the messages arrive", func() bool { return len(nodes[1].state.handledMessages()) == 3 })
		time.Sleep(gossiptest.ReplayWithin)
		if got := nodes[1].state.handledMessages(); len(got) != 3 {
			t.Errorf("handled: %q", got)
		}
		if nodes[1].Stats().Dropped == 0 {
			t.Error("nothing was replayed")
		}
		c.net.SetFaults(gossiptest.Faults{})
	})
}

// A message is accepted once, and only by the run that it was sent to.
func TestReplayGuard(t *testing.T) {
	n := newNode(Config{Name: "a", State: newFake(5), Log: discard})
	n.incoming.known, _ = openPeersFile("", discard, time.Now())
	n.peers.all = map[uint64]*peer{6: {author: 6, numbered: true}, 7: {author: 7}}
	for name, c := range map[string]struct {
		f    frame
		want bool
	}{
		"to this run":                            {frame{author: 6, to: 5, number: 1}, true},
		"to an earlier run":                      {frame{author: 6, to: 4, number: 2}, false},
		"from a sender that is not known yet":    {frame{author: 8, to: 5, number: 1}, true},
		"plain from an earlier release":          {frame{author: 7, kind: framePush}, true},
		"plain from a node that numbers":         {frame{author: 6, kind: framePush}, false},
		"plain from a stranger":                  {frame{author: 9, kind: framePush}, false},
		"a plain request, which changes nothing": {frame{author: 9, kind: frameAsk}, true},
	} {
		if got := n.isNew(c.f, n.peers.get(c.f.author)); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
		if c.f.to != 0 && n.isNew(c.f, nil) {
			t.Errorf("%s: accepted again", name)
		}
	}

	g := newReplayGuard()
	for _, number := range []uint64{1000, 3, 2000, 7} { // not in order
		if isNew, _ := g.accept(1, number); !isNew {
			t.Errorf("number %d is refused", number)
		}
	}
	for number := uint64(3000); number < 3000+recentNumbers; number++ {
		g.accept(1, number)
	}
	for _, number := range []uint64{3, 2000, 5, 3001} {
		if isNew, _ := g.accept(1, number); isNew {
			t.Errorf("number %d is accepted again", number)
		}
	}
	for author := uint64(2); author < maxSenders+10; author++ {
		g.accept(author, 1)
	}
	g.setMembers([]*peer{{author: 1}})
	for _, author := range []uint64{1, 2, 3, maxSenders} {
		if isNew, _ := g.accept(author, 1); isNew {
			t.Errorf("author %d: accepted again", author)
		}
	}
	if isNew, _ := g.accept(1, 9000); !isNew || len(g.senders) > maxSenders {
		t.Errorf("new message of a member: %v; %d senders", isNew, len(g.senders))
	}
}

// A dead node whose recorded messages tell memberlist that it is back does not count as alive, so that
// its leases run out.
func TestReplayedMembershipRevivesNobody(t *testing.T) {
	inBubble(t, func(c *cluster) {
		nodes := c.startAll(3)
		c.whole(10*time.Second, nodes)
		dead := nodes[2]
		address := dead.list.LocalNode()
		revived := &memberlist.Node{Name: address.Name, Addr: address.Addr, Port: address.Port, Meta: dead.meta().encode(512)}
		c.crash(dead)
		lists := func() bool { return slices.Contains(nodes[0].state.aliveNow(), dead.author) }
		c.until(30*time.Second, "it is found dead", func() bool { return !lists() })
		nodes[0].incoming.NotifyJoin(revived)
		time.Sleep(5 * time.Second)
		if !slices.ContainsFunc(nodes[0].Members(), func(m Member) bool { return m.Author == dead.author && m.Status.isLive() }) {
			t.Fatal("memberlist's word does not count")
		}
		if lists() {
			t.Error("a dead node counts as alive")
		}
	})
}

// A node whose clock is more than a day off does not start to serve, says why, and is ready soon after
// the clock is set. An established node needs most of the others against it.
func TestWrongClock(t *testing.T) {
	for _, off := range []time.Duration{-48 * time.Hour, 800 * 24 * time.Hour} {
		t.Run(off.String(), func(t *testing.T) {
			inBubble(t, func(c *cluster) {
				var offsets [4]atomic.Int64
				clock := func(i int) func(*Config) {
					return func(cfg *Config) { cfg.ClockSkew = func() time.Duration { return time.Duration(offsets[i].Load()) } }
				}
				a, b := c.start(0, addrs(0, 3), clock(0)), c.start(1, addrs(0, 3), clock(1))
				c.whole(15*time.Second, []*member{a, b})
				offsets[1].Store(int64(off))
				time.Sleep(10 * time.Second)
				for _, m := range []*member{a, b} {
					if err := m.Clock(); err != nil {
						t.Errorf("with two nodes nobody knows who is right: %v", err)
					}
				}
				offsets[1].Store(0)
				offsets[2].Store(int64(off))
				third := c.start(2, addrs(0, 3), clock(2))
				time.Sleep(15 * time.Second)
				if err := third.Ready(); err == nil || !strings.Contains(err.Error(), "clock skew: this machine's clock is") {
					t.Errorf("a node with a wrong clock starts: %v", err)
				}
				offsets[2].Store(0)
				c.until(10*time.Second, "it is ready after the correction", func() bool { return third.Ready() == nil })
				offsets[2].Store(int64(off))
				c.until(10*time.Second, "it finds its clock wrong", func() bool { return third.Clock() != nil })
				if a.Clock() != nil || b.Clock() != nil || third.Ready() != nil {
					t.Errorf("%v, %v, %v", a.Clock(), b.Clock(), third.Ready())
				}
				offsets[2].Store(0)
				if err := third.Clock(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
