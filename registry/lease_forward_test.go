package registry

import (
	"testing"
	"testing/synctest"
	"time"
)

// A heartbeat that a node has answered counts for exactly one TTL, whatever happens while it waits for the owner's reply.
// Node 0 is the owner. The host's last two heartbeats come two seconds apart, the second at node 2.
func TestLeaseKeepsForwardedHeartbeat(t *testing.T) {
	for name, tt := range map[string]struct {
		first     int // the node of the first heartbeat
		meanwhile func(*trio)
		connected []int // afterwards
	}{
		"another node takes over": {1, func(*trio) {}, []int{1, 2}},
		"the reply comes before the new owner's record": {1, func(c *trio) {
			time.Sleep(time.Second)
			c.send(1, 0)
			c.deliverMessages(2, 0)
			c.deliverMessages(0, 2)
		}, []int{0, 1, 2}},
		"the reply is for the previous heartbeat": {2, func(*trio) {}, []int{0, 1, 2}},
		"the node pauses":                         {1, func(c *trio) { c.pause(2, 2*time.Second) }, []int{1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubbleTrio(t, 3, Options{}, func(c *trio) {
				c.heartbeat(0, "/f/a")
				c.exchange(0, 1, 2)
				c.heartbeat(tt.first, "/f/a")
				c.deliverMessages(tt.first, 0)
				time.Sleep(2 * time.Second)
				c.heartbeat(2, "/f/a")
				end := time.Now().Add(testTTL)
				tt.meanwhile(c)
				c.pass(time.Until(end)-200*time.Millisecond, tt.connected...)
				c.wantEverywhere(true, "/f/a", tt.connected...)
				c.pass(400*time.Millisecond, tt.connected...)
				c.wantEverywhere(false, "/f/a", tt.connected...)
			})
		})
	}
}

// A forwarded heartbeat does not undo a removal or another value, even if the owner's reply comes long before its record.
func TestLeaseChangeBeatsForwardedHeartbeat(t *testing.T) {
	inBubbleTrio(t, 2, Options{}, func(c *trio) {
		c.heartbeat(0, "/f/removed")
		c.heartbeat(0, "/f/changed")
		c.exchange(0, 1)
		_, errDelete := c.stores[0].Delete("/f/removed", DeleteOptions{})
		_, errPut := c.stores[0].Put("/f/changed", PutOptions{Value: "new", TTL: testTTL})
		if errDelete != nil || errPut != nil {
			t.Fatal(errDelete, errPut)
		}
		time.Sleep(time.Second) // A takeover would now be newer than both changes.
		for range 2 {
			c.heartbeat(1, "/f/removed")
			c.heartbeat(1, "/f/changed")
			c.deliverMessages(1, 0)
			c.deliverMessages(0, 1)
			time.Sleep(testTTL / 3)
		}
		c.exchange(0, 1)
		c.wantEverywhere(false, "/f/removed", 0, 1)
		c.wantValue("new", "/f/changed", 0, 1)
		c.pass(testTTL/2, 0, 1)
		c.wantEverywhere(false, "/f/changed", 0, 1)
		if n := c.stores[1].Stats().Replication.Pending; n != 0 {
			t.Errorf("%d heartbeats are still pending, which may fire an alert", n)
		}
	})
}

// A heartbeat that has gone on to a new owner does not undo a later removal, although that owner's clock is ahead.
func TestLeaseRemovalBeatsHeartbeatForNewOwner(t *testing.T) {
	inBubbleTrio(t, 3, Options{}, func(c *trio) {
		c.heartbeat(0, "/f/a")
		c.exchange(0, 1, 2)
		c.skew(1, 5*time.Second)
		c.heartbeat(1, "/f/a")
		time.Sleep(2 * time.Second)
		c.heartbeat(2, "/f/a")
		time.Sleep(time.Second)
		c.send(1, 0)
		c.send(1, 2)
		if _, err := c.stores[0].Delete("/f/a", DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		c.pass(testTTL/3, 0, 1)
		c.exchange(0, 1, 2)
		c.wantEverywhere(false, "/f/a", 0, 1, 2)
	})
}

// A heartbeat from before a pause takes no lease over: the host has probably moved on, and the lease would be about to end.
func TestLeaseNoTakeoverAfterPause(t *testing.T) {
	for name, connected := range map[string][]int{"the owner offers the lease": {0, 1}, "no reply": nil} {
		t.Run(name, func(t *testing.T) {
			inBubbleTrio(t, 2, Options{}, func(c *trio) {
				c.heartbeat(0, "/f/a")
				for range takeOverAfter {
					c.exchange(0, 1)
					c.heartbeat(1, "/f/a")
				}
				c.deliverMessages(1, 0)
				c.pause(1, testTTL/2)
				c.exchange(connected...)
				time.Sleep(testTTL / 3)
				if owner := c.owner(1); owner != 1 {
					t.Errorf("the owner is %d", owner)
				}
			})
		})
	}
}

// A heartbeat after a pause does not wait for the reply to one from before it.
func TestLeaseHeartbeatAfterPause(t *testing.T) {
	inBubbleTrio(t, 2, Options{}, func(c *trio) {
		c.heartbeat(0, "/f/a")
		c.exchange(0, 1)
		c.heartbeat(1, "/f/a")
		c.deliverMessages(1, 0)
		c.alive(0) // This drops the reply.
		c.pause(1, testTTL-time.Second)
		c.alive(0, 1)
		c.heartbeat(1, "/f/a")
		c.exchange(0, 1)
		time.Sleep(2 * time.Second)
		c.wantEverywhere(true, "/f/a", 0, 1)
	})
}

// pause stops a node for some time. Afterwards, it has not noticed that yet.
func (c *trio) pause(i int, d time.Duration) {
	c.runs[i]()
	synctest.Wait()
	time.Sleep(d)
	c.run(i)
	s := c.stores[i]
	s.update(func(now time.Time) { s.lastTick = now.Add(-d) })
}
