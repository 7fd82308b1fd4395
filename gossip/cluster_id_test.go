package gossip

import (
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"rollcall/gossip/gossiptest"
	"rollcall/internal/test/testenv"
)

// Two clusters with the same name do not become one when a node of one gets an address that the other
// remembers. A node without an id, and one that is to take everything from others, can join.
func TestClustersDoNotMerge(t *testing.T) {
	testenv.Long(t)
	inBubble(t, func(c *cluster) {
		dir := t.TempDir()
		kept := func(name string) func(*Config) {
			return func(cfg *Config) { cfg.Name, cfg.PeersFile = name, filepath.Join(dir, name) }
		}
		first := []*member{c.start(0, addrs(0, 3), kept("a")), c.start(1, addrs(0, 3), kept("b")), c.start(2, addrs(0, 3), kept("c"))}
		second := []*member{c.start(10, nil, kept("x")), c.start(11, addrs(10, 11), kept("b2"))}
		c.whole(10*time.Second, first)
		c.whole(10*time.Second, second)
		first[0].state.publish("production")
		second[0].state.publish("staging")
		time.Sleep(15 * time.Second)
		for _, nodes := range [][]*member{first, second} {
			for _, m := range nodes {
				if id := m.joiner.peersFile.shownClusterID(); id == 0 || id != nodes[0].joiner.peersFile.shownClusterID() {
					t.Fatalf("%s has cluster id %x", m.cfg.Name, id)
				}
			}
		}
		c.crash(first[2])
		second[1].stop()
		<-second[1].ended
		moved := c.start(2, addrs(10, 11), kept("b2"), func(cfg *Config) { cfg.Name = "b" }) // also a name of the first
		time.Sleep(time.Minute)
		if !have(append(first[:2:2], second[0], moved), 1) || first[0].table.count()[Alive] != 2 || second[0].table.count()[Alive] != 2 {
			t.Errorf("merged: %d records, members %v", first[0].state.total(), first[0].table.count())
		}
		fresh := c.start(20, addrs(0, 1), kept("new"))
		c.until(5*time.Second, "a node without an id joins", func() bool { return fresh.state.total() == 1 })
		moved.stop()
		<-moved.ended
		joined := c.start(2, addrs(0, 2), kept("b2"), func(cfg *Config) { cfg.NeedsPeer = true })
		c.until(10*time.Second, "a node joins another cluster on purpose", func() bool { return joined.Ready() == nil && joined.state.total() == 1 })
	})
}

// However the nodes of a cluster start, cut off and started again in the meantime, they agree on one id.
// A node that is alone for long is the only one that may be left without.
func TestOneClusterID(t *testing.T) {
	testenv.Long(t)
	for seed := range uint64(12) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			inBubble(t, func(c *cluster) {
				dir, random := t.TempDir(), rand.New(rand.NewPCG(seed, 1))
				c.net.SetFaults(gossiptest.Faults{MinDelay: time.Millisecond, MaxDelay: 50 * time.Millisecond, Loss: 0.05, DialLoss: 0.05})
				all := addrs(0, 3+random.IntN(3))
				nodes := make([]*member, len(all))
				start := func(i int) {
					nodes[i] = c.start(i, all, func(cfg *Config) { cfg.PeersFile = filepath.Join(dir, cfg.Name) })
				}
				for range 8 {
					switch i := random.IntN(len(all)); {
					case nodes[i] == nil:
						start(i)
					case random.IntN(3) == 0:
						c.crash(nodes[i])
						start(i)
					default:
						at := random.IntN(len(all))
						c.net.Partition(all[:at], all[at:])
					}
					time.Sleep(time.Duration(random.IntN(8)) * time.Second)
					if random.IntN(2) == 0 {
						c.net.HealAll()
					}
				}
				c.net.HealAll()
				for i := range nodes {
					if nodes[i] == nil {
						start(i)
					}
				}
				c.until(time.Minute, "all are one cluster with one id", func() bool {
					for _, m := range nodes {
						if id := m.joiner.peersFile.shownClusterID(); id == 0 || id != nodes[0].joiner.peersFile.shownClusterID() {
							return false
						}
					}
					return isWhole(nodes)
				})
			})
		})
	}
}

// The first node stops while the cluster makes its id, which is that node's author. The others must not choose two different ones.
func TestNodeStopsWhileIDIsMade(t *testing.T) {
	for stopAt := 2 * time.Second; stopAt < 4*time.Second; stopAt += 20 * time.Millisecond {
		t.Run(stopAt.String(), func(t *testing.T) {
			inBubble(t, func(c *cluster) {
				dir := t.TempDir()
				nodes := c.startAll(3, func(cfg *Config) { cfg.PeersFile = filepath.Join(dir, cfg.Name) })
				time.Sleep(stopAt)
				c.net.SetFaults(gossiptest.Faults{MinDelay: 50 * time.Millisecond, MaxDelay: 200 * time.Millisecond})
				nodes[0].stop()
				idOf := func(i int) uint64 { return nodes[i].joiner.peersFile.shownClusterID() }
				c.until(time.Minute, "the others have an id", func() bool { return idOf(1) != 0 && idOf(2) != 0 })
				if idOf(1) != idOf(2) {
					t.Errorf("the ids are %d and %d", idOf(1), idOf(2))
				}
			})
		})
	}
}

// A given id works without a disk, and every part of a cluster that starts during a partition has the same.
func TestGivenClusterID(t *testing.T) {
	inBubble(t, func(c *cluster) {
		id := func(text string) func(*Config) { return func(cfg *Config) { cfg.ClusterID = text } }
		c.net.Partition(addrs(0, 1), addrs(1, 2))
		one, two := c.start(0, addrs(0, 2), id("one")), c.start(1, addrs(0, 2), id("one"))
		other := c.start(2, addrs(0, 1), id("other"), func(cfg *Config) { cfg.AloneAfter = time.Second })
		c.net.Cut(addr(0), addr(2))
		c.net.Cut(addr(2), addr(0))
		time.Sleep(20 * time.Second)
		c.net.HealAll()
		c.until(30*time.Second, "the parts become one", func() bool { return isWhole([]*member{one, two}) })
		time.Sleep(20 * time.Second)
		if got := other.table.count()[Alive]; got != 1 || !isWhole([]*member{one, two}) {
			t.Errorf("the other cluster has %d members", got)
		}
	})
}
