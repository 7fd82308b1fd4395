package registry

import (
	"testing"
	"time"

	"rollcall/internal/test/testenv"
)

// These tests follow the table of situations in the design, one row each.

// A heartbeat at the owner is not sent to other nodes and wakes no watch.
func TestLeaseHeartbeatAtOwner(t *testing.T) {
	inBubbleTrio(t, 3, Options{}, func(c *trio) {
		first := c.heartbeat(0, "/f/a")
		c.exchange(0, 1, 2)
		watch, err := c.stores[1].Watch("/f", WatchOptions{Recursive: true, Stream: true})
		if err != nil {
			t.Fatal(err)
		}
		defer watch.Close()
		before := c.stores[0].self.have
		last := first.Index()
		for range 20 {
			time.Sleep(3 * time.Second)
			e := c.heartbeat(0, "/f/a")
			if e.Index() <= last || e.Prev == nil {
				t.Errorf("the answer shows index %d after %d, prevNode %v", e.Index(), last, e.Prev)
			}
			last = e.Index()
		}
		if c.stores[0].self.have != before || c.stores[0].LeaseMessages(2, 1<<20) != nil {
			t.Error("a heartbeat has something to send")
		}
		if len(watch.queue) > 0 {
			t.Error("a watch was woken")
		}
		c.wantEverywhere(true, "/f/a", 0, 1, 2)
	})
}

// A lease that runs out at its owner ends exactly that version. A takeover that the owner has not
// received stands, whichever of the two arrives first.
func TestLeaseExpiryAgainstTakeover(t *testing.T) {
	for name, order := range map[string][]int{
		"expiry first": {0, 1}, "takeover first": {1, 0}, "expiry twice": {0, 1, 0}, "takeover twice": {1, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inBubbleTrio(t, 3, Options{}, func(c *trio) {
				c.heartbeat(0, "/f/a")
				c.exchange(0, 1, 2)
				time.Sleep(testTTL - time.Second)
				c.stores[1].SetAlive([]uint64{2, 3}) // node 1 takes node 0 for dead
				c.heartbeat(1, "/f/a")
				time.Sleep(time.Second + time.Millisecond)
				c.wantEverywhere(false, "/f/a", 0) // it has run out there
				c.stores[1].SetAlive([]uint64{1, 2, 3})
				for _, from := range order {
					c.send(from, 2)
				}
				c.wantEverywhere(true, "/f/a", 1, 2)
				c.exchange(0, 1, 2)
				c.wantEverywhere(true, "/f/a", 0, 1, 2)
			})
		})
	}
}

// A heartbeat at another node reaches the owner. The third in a row through one node makes that
// node the owner. Hosts that change nodes each time never change the owner.
func TestLeaseHeartbeatElsewhere(t *testing.T) {
	testenv.Long(t)
	inBubbleTrio(t, 3, Options{}, func(c *trio) {
		begin := time.Now()
		c.heartbeat(0, "/f/a")
		c.exchange(0, 1, 2)
		for i := range 200 { // ten minutes behind a balancer
			c.pass(3*time.Second, 0, 1, 2)
			c.heartbeat(i%3, "/f/a")
			c.exchange(0, 1, 2)
			if owner := c.owner(i % 3); owner != 1 {
				t.Fatalf("the owner is %d after %d heartbeats", owner, i)
			}
			c.wantEverywhere(true, "/f/a", 0, 1, 2)
		}
		for range 3 {
			c.pass(3*time.Second, 0, 1, 2)
			c.heartbeat(2, "/f/a")
		}
		c.exchange(0, 1, 2)
		if owner := c.owner(0); owner != 3 {
			t.Errorf("after three heartbeats in a row at node 2 the owner is %d", owner)
		}
		for i, store := range c.stores {
			if found, err := store.Get("/f/a", GetOptions{}); err != nil || found.Since().Sub(begin).Abs() > time.Second {
				t.Errorf("node %d: has its value since %v, want %v (%v)", i, found.Since(), begin, err)
			}
		}
		c.pass(testTTL+time.Second, 0, 1, 2)
		c.wantEverywhere(false, "/f/a", 0, 1, 2)
	})
}

// An owner that does not answer a heartbeat within a quarter of the TTL loses the lease.
func TestLeaseOwnerSilent(t *testing.T) {
	inBubbleTrio(t, 3, Options{}, func(c *trio) {
		c.heartbeat(0, "/f/a")
		c.exchange(0, 1, 2)
		c.heartbeat(1, "/f/a")
		c.pass(testTTL/4-300*time.Millisecond, 1, 2)
		if owner := c.owner(1); owner != 1 {
			t.Errorf("taken over early, by %d", owner)
		}
		c.pass(time.Second, 1, 2)
		if owner := c.owner(2); owner != 2 {
			t.Errorf("the owner is %d", owner)
		}
	})
}

// The entries of an owner that is gone stay for one TTL on each node. A heartbeat at any node
// takes them over. A node that joins late gets the time that is left.
func TestLeaseOrphans(t *testing.T) {
	inBubbleTrio(t, 4, Options{}, func(c *trio) {
		c.alive(0, 1, 2)
		c.heartbeat(0, "/f/dead")
		c.heartbeat(0, "/f/moves")
		c.exchange(0, 1, 2)
		time.Sleep(testTTL / 2)
		c.alive(1, 2)
		c.pass(testTTL-2*time.Second, 1, 2)
		c.wantEverywhere(true, "/f/dead", 1, 2)
		if got := c.stores[1].Stats().Replication.Orphans; got != 2 {
			t.Errorf("%d orphans", got)
		}
		c.heartbeat(2, "/f/moves")
		c.alive(1, 2, 3) // a late joiner
		c.exchange(1, 2, 3)
		c.wantEverywhere(true, "/f/dead", 3)
		c.pass(2*time.Second+100*time.Millisecond, 1, 2, 3)
		c.wantEverywhere(false, "/f/dead", 1, 2, 3)
		c.wantEverywhere(true, "/f/moves", 1, 2, 3)
	})
}

// An owner that comes back in time still has its leases. One that comes back late brings back the
// entries that it holds and the others have expired.
func TestLeaseOwnerReturns(t *testing.T) {
	inBubbleTrio(t, 3, Options{}, func(c *trio) {
		c.heartbeat(0, "/f/a")
		c.exchange(0, 1, 2)
		away := func(d time.Duration) {
			c.alive(1, 2)
			c.stores[0].SetAlive([]uint64{1})
			for end := time.Now().Add(d); time.Now().Before(end); {
				c.pass(3*time.Second, 1, 2)
				c.heartbeat(0, "/f/a")
			}
		}
		away(testTTL / 2)
		c.alive(0, 1, 2)
		c.pass(2*testTTL-time.Second, 0, 1, 2)
		c.wantEverywhere(false, "/f/a", 0, 1, 2) // no heartbeat for longer than the TTL
		c.heartbeat(0, "/f/a")
		c.exchange(0, 1, 2)
		away(2 * testTTL)
		c.wantEverywhere(false, "/f/a", 1, 2)
		c.alive(0, 1, 2)
		c.send(0, 1) // The first repair has it. A second one would also notice that the entries differ.
		c.wantEverywhere(true, "/f/a", 1)
		c.exchange(0, 1, 2)
		c.wantEverywhere(true, "/f/a", 0, 1, 2)
	})
}

// A restarted node leaves the leases of its earlier run in grace.
func TestLeaseOwnerNewBoot(t *testing.T) {
	inBubbleTrio(t, 4, Options{}, func(c *trio) {
		c.alive(0, 1, 2)
		c.heartbeat(0, "/f/a")
		c.exchange(0, 1, 2)
		c.alive(3, 1, 2) // node 3 is the new boot of node 0
		c.exchange(3, 1, 2)
		c.wantEverywhere(true, "/f/a", 3, 1, 2)
		c.pass(testTTL/2, 3, 1, 2)
		c.heartbeat(3, "/f/a")
		c.pass(testTTL-time.Second, 3, 1, 2)
		c.wantEverywhere(true, "/f/a", 3, 1, 2)
		c.pass(2*time.Second, 3, 1, 2)
		c.wantEverywhere(false, "/f/a", 3, 1, 2)
	})
}

// After a pause of the process all leases get the time of the pause back.
func TestLeasePause(t *testing.T) {
	inBubbleTrio(t, 1, Options{}, func(c *trio) {
		c.heartbeat(0, "/f/a")
		time.Sleep(time.Second)
		s := c.stores[0]
		s.update(func(now time.Time) { s.lastTick = now.Add(-30 * time.Second) }) // as if Run had last been awake then
		s.upkeep()
		time.Sleep(testTTL + 20*time.Second)
		c.wantEverywhere(true, "/f/a", 0)
		time.Sleep(10 * time.Second)
		c.wantEverywhere(false, "/f/a", 0)
		if s.Stats().Replication.Pauses != 1 {
			t.Error("the pause is not counted")
		}
	})
}

// Mass loss is no special case: leases that are due expire on time.
func TestLeaseMassLoss(t *testing.T) {
	inBubbleTrio(t, 2, Options{}, func(c *trio) {
		for i := range 1000 {
			c.heartbeat(0, Key("/f/"+string(rune('a'+i%26))).Child(string(rune('a'+i/26))))
		}
		c.exchange(0, 1)
		c.pass(testTTL+200*time.Millisecond, 0, 1)
		if st := c.stores[1].Stats(); st.Files != 0 {
			t.Errorf("%d entries are left", st.Files)
		}
	})
}

// At other nodes than its owner a lease shows its whole TTL. It counts down once the owner is
// gone.
func TestLeaseReading(t *testing.T) {
	inBubbleTrio(t, 2, Options{}, func(c *trio) {
		c.heartbeat(0, "/f/a")
		c.exchange(0, 1)
		ttl := func(i int) int64 {
			r, err := c.stores[i].Get("/f/a", GetOptions{})
			if err != nil {
				t.Fatal(err)
			}
			return r.TTLSeconds(time.Now())
		}
		time.Sleep(4 * time.Second)
		if own, other := ttl(0), ttl(1); own != 6 || other != 10 {
			t.Errorf("ttl is %d at the owner and %d elsewhere", own, other)
		}
		c.alive(1)
		time.Sleep(4 * time.Second)
		if other := ttl(1); other != 6 {
			t.Errorf("ttl of an orphan is %d", other)
		}
	})
}

// A node that was cut off takes a lease over by one heartbeat. The host goes on at the old owner, so the lease runs out there, and not
// here. The expiry removes the entry nowhere, because its owner objects.
func TestLeaseExpiryIsDisputed(t *testing.T) {
	inBubbleTrio(t, 3, Options{}, func(c *trio) {
		c.heartbeat(0, "/f/a")
		c.exchange(0, 1, 2)
		c.alive(0, 2)
		c.stores[1].SetAlive([]uint64{2})
		c.heartbeat(1, "/f/a")
		for range 5 {
			c.pass(3*time.Second, 0, 2)
			c.heartbeat(0, "/f/a")
		}
		c.wantEverywhere(false, "/f/a", 1)
		c.alive(0, 1, 2)
		c.send(1, 2)
		c.wantEverywhere(true, "/f/a", 2)
		c.send(1, 0)
		c.wantEverywhere(true, "/f/a", 0)
		for range 5 {
			c.pass(2*time.Second, 0, 1, 2)
			c.heartbeat(0, "/f/a")
			c.wantEverywhere(true, "/f/a", 0, 1, 2)
		}
	})
}

// A node takes a lease over whose owner does not answer. The value is as old as the heartbeat that it got: one that was written
// elsewhere since then stays.
func TestLeaseTakeoverKeepsNewerValue(t *testing.T) {
	inBubbleTrio(t, 3, Options{}, func(c *trio) {
		c.heartbeat(0, "/f/a")
		c.exchange(0, 1, 2)
		c.heartbeat(1, "/f/a")
		time.Sleep(time.Second)
		if _, err := c.stores[2].Put("/f/a", PutOptions{Value: "new", TTL: testTTL}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(testTTL / 2)
		if c.owner(1) != 2 {
			t.Fatalf("node 1 has not taken the lease over: the owner is %d", c.owner(1))
		}
		c.exchange(1, 2)
		for _, i := range []int{1, 2} {
			if r, err := c.stores[i].Get("/f/a", GetOptions{}); err != nil || r.Value != "new" {
				t.Errorf("node %d has %q, %v", i, r.Value, err)
			}
		}
	})
}

// Two owners of an entry are gone. One node has the first one's expiry, and the other has ended the second one's lease by itself.
// Both agree that the entry is gone, so they have nothing more to send each other.
func TestLeaseDifferentExpiriesNeedNoRepair(t *testing.T) {
	inBubbleTrio(t, 4, Options{}, func(c *trio) {
		c.heartbeat(2, "/a")
		c.exchange(0, 1, 2, 3)
		c.alive(0, 2)
		c.alive(1, 3)
		c.heartbeat(3, "/a")
		c.exchange(1, 3)
		c.alive(1)
		c.pass(testTTL+time.Second, 0, 2)
		c.alive(0, 1)
		c.exchange(0, 1)
		wantNoRepair := func(when string) {
			for from := range 2 {
				if delta, _, err := c.stores[from].Delta(c.stores[1-from].Digest(), 1<<10); delta != nil || err != nil {
					t.Errorf("%s, node %d still sends %d bytes (%v)", when, from, len(delta), err)
				}
			}
		}
		c.wantEverywhere(false, "/a", 0, 1)
		wantNoRepair("after the partition")
		c.heartbeat(0, "/a")
		c.exchange(0, 1)
		wantNoRepair("after the host's return")
	})
}
